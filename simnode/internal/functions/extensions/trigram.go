package extensions

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

const similarityThreshold = "pg_trgm.similarity_threshold"

// similarities is pg_trgm: three measures, each with its threshold and its operators.
func similarities() table {
	code := table{"show_trgm": builtin.Unary(showTrigrams), "show_limit": {Fn: showLimit}, "set_limit": {Fn: setLimit}}
	for _, m := range []struct {
		name  string
		usual float64
		of    func(a, b string) float32
	}{
		{"similarity", usualSimilarity, similarity},
		{"word_similarity", 0.6, func(a, b string) float32 { return wordSimilarity(a, b, false) }},
		{"strict_word_similarity", 0.5, func(a, b string) float32 { return wordSimilarity(a, b, true) }},
	} {
		setting := "pg_trgm." + m.name + "_threshold"
		near := builtin.Code{Two: func(c *builtin.Context, a, b types.Datum) (types.Datum, error) {
			least, err := threshold(c, setting, m.usual)
			return float64(m.of(a.(string), b.(string))) >= least, err
		}}
		distance := builtin.Binary(func(a, b string) float32 { return 1 - m.of(a, b) })
		code[m.name], code[m.name+"_op"], code[m.name+"_commutator_op"] = builtin.Binary(m.of), near, builtin.Swapped(near)
		code[m.name+"_dist_op"], code[m.name+"_dist_commutator_op"] = distance, builtin.Swapped(distance)
	}
	code["similarity_dist"] = code["similarity_dist_op"]
	return code
}

// usualSimilarity is PostgreSQL's default.
const usualSimilarity = 0.3

func threshold(c *builtin.Context, setting string, usual float64) (float64, error) {
	if c.Setting != nil {
		if text, _ := c.Setting(setting); text != "" {
			return parseThreshold(setting, text)
		}
	}
	return usual, nil
}

func parseThreshold(setting, text string) (float64, error) {
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(v) || v < 0 || v > 1 {
		return 0, sqlerr.New("22023", "%s is outside the valid range for parameter \"%s\" (0 .. 1)", text, setting)
	}
	return v, nil
}

func showLimit(c *builtin.Context, _ []types.Datum) (types.Datum, error) {
	v, err := threshold(c, similarityThreshold, usualSimilarity)
	return float32(v), err
}

func setLimit(c *builtin.Context, args []types.Datum) (types.Datum, error) {
	text := types.FormatText(types.Float4, args[0], nil)
	if _, err := parseThreshold(similarityThreshold, text); err != nil {
		return nil, err
	}
	if c.SetSetting == nil {
		return nil, sqlerr.Unsupported("function set_limit here")
	}
	_, err := c.SetSetting(similarityThreshold, text, false)
	return args[0], err
}

// trigram is three characters of a word that has two spaces before it and one behind it.
type trigram [3]rune

func (t trigram) beginsWord() bool { return t[1] == ' ' }

func (t trigram) endsWord() bool { return t[2] == ' ' }

// trigrams gives those of a text in their order.
func trigrams(s string) []trigram {
	var out []trigram
	for _, word := range strings.FieldsFunc(strings.ToLower(s), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		chars := []rune("  " + word + " ")
		for i := range len(chars) - 2 {
			out = append(out, trigram(chars[i:]))
		}
	}
	return out
}

func trigramSet(s string) map[trigram]bool {
	out := map[trigram]bool{}
	for _, t := range trigrams(s) {
		out[t] = true
	}
	return out
}

// overlap counts the different trigrams of a text: those that another text has too, and the rest.
type overlap struct{ common, other int }

func (o *overlap) add(common bool) {
	if common {
		o.common++
	} else {
		o.other++
	}
}

func (o *overlap) share(wanted int) float32 {
	return float32(o.common) / float32(max(wanted+o.other, 1))
}

// similarity is the share of the trigrams of two texts that they have in common.
func similarity(a, b string) float32 {
	wanted, o := trigramSet(a), overlap{}
	for t := range trigramSet(b) {
		o.add(wanted[t])
	}
	return o.share(len(wanted))
}

// wordSimilarity is the best similarity of a to a stretch of b, of whole words if strict. As in
// PostgreSQL the beginning of the stretch only moves forward.
func wordSimilarity(a, b string, strict bool) (best float32) {
	wanted, all := trigramSet(a), trigrams(b)
	from := 0
	for end, t := range all {
		if strict && !t.endsWord() || !strict && !wanted[t] {
			continue
		}
		seen, o, here := map[trigram]bool{}, overlap{}, float32(0)
		for i, first := end, from; i >= first; i-- {
			if !seen[all[i]] {
				seen[all[i]] = true
				o.add(wanted[all[i]])
			}
			if share := o.share(len(wanted)); share >= here && (!strict || all[i].beginsWord()) {
				here, from = share, i
			}
		}
		best = max(best, here)
	}
	return best
}

// packed is the three bytes that PostgreSQL keeps: beyond ASCII a part of a checksum.
func (t trigram) packed() []byte {
	b := []byte(string(t[:]))
	if len(b) == len(t) {
		return b
	}
	sum := uint32(math.MaxUint32)
	for _, c := range b {
		sum = crc32.IEEETable[byte(sum>>24)^c] ^ sum<<8
	}
	return binary.LittleEndian.AppendUint32(nil, ^sum)[:3]
}

func showTrigrams(s string) *types.Array {
	var all [][]byte
	for t := range trigramSet(s) {
		all = append(all, t.packed())
	}
	signed := func(a, b byte) int { return cmp.Compare(int8(a), int8(b)) }
	slices.SortFunc(all, func(a, b []byte) int { return slices.CompareFunc(a, b, signed) })
	odd := func(c byte) bool { return c != ' ' && !isLetter(c) && (c < '0' || c > '9') }
	items := make([]types.Datum, len(all))
	for i, b := range all {
		if items[i] = string(b); slices.ContainsFunc(b, odd) {
			items[i] = "0x" + hex.EncodeToString(b)
		}
	}
	return types.NewArray(types.Text, items)
}
