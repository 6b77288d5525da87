package extensions

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/trigram"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// similarities is pg_trgm: three measures, each with its threshold and its operators.
func similarities() table {
	code := table{"show_trgm": core.Unary(showTrigrams), "show_limit": {Fn: showLimit}, "set_limit": {Fn: setLimit}}
	for _, m := range []trigram.Measure{trigram.Similarity(), trigram.WordSimilarity(), trigram.StrictWordSimilarity()} {
		near := core.Code{Two: func(c *core.Context, a, b types.Datum) (types.Datum, error) {
			least, err := m.Threshold(c.Setting)
			return float64(m.Of(a.(string), b.(string))) >= least, err
		}}
		distance := core.Binary(func(a, b string) float32 { return 1 - m.Of(a, b) })
		code[m.Name], code[m.Name+"_op"], code[m.Name+"_commutator_op"] = core.Binary(m.Of), near, core.Swapped(near)
		code[m.Name+"_dist_op"], code[m.Name+"_dist_commutator_op"] = distance, core.Swapped(distance)
	}
	code["similarity_dist"] = code["similarity_dist_op"]
	return code
}

func showLimit(c *core.Context, _ []types.Datum) (types.Datum, error) {
	v, err := trigram.Similarity().Threshold(c.Setting)
	return float32(v), err
}

func setLimit(c *core.Context, args []types.Datum) (types.Datum, error) {
	m, text := trigram.Similarity(), types.FormatText(types.Float4, args[0], nil)
	if _, err := m.ParseThreshold(text); err != nil {
		return nil, err
	}
	if c.SetSetting == nil {
		return nil, sqlerr.Unsupported("function set_limit here")
	}
	_, err := c.SetSetting(m.Setting(), text, false)
	return args[0], err
}

// packed is the three bytes that PostgreSQL keeps: beyond ASCII a part of a checksum.
func packed(t trigram.Trigram) []byte {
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
	for t := range trigram.Set(s) {
		all = append(all, packed(t))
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
