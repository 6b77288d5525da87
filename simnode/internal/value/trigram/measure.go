package trigram

import (
	"math"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Measure says how similar a text is to another, from 0 to 1. That is never more than the share of
// the first text's trigrams that the second has too.
type Measure struct {
	Name  string // of its SQL function
	Of    func(a, b string) float32
	usual float64 // PostgreSQL's default threshold
}

// Similarity compares whole texts.
func Similarity() Measure { return Measure{"similarity", similarity, 0.3} }

// WordSimilarity compares a text with the best stretch of another.
func WordSimilarity() Measure {
	return Measure{"word_similarity", func(a, b string) float32 { return wordSimilarity(a, b, false) }, 0.6}
}

// StrictWordSimilarity is WordSimilarity for stretches of whole words.
func StrictWordSimilarity() Measure {
	return Measure{"strict_word_similarity", func(a, b string) float32 { return wordSimilarity(a, b, true) }, 0.5}
}

// Setting is the name of the setting that has the measure's threshold.
func (m Measure) Setting() string { return "pg_trgm." + m.Name + "_threshold" }

// Threshold is the least value at which two texts are similar in a session. settings may be nil.
func (m Measure) Threshold(settings func(name string) (string, bool)) (float64, error) {
	if settings != nil {
		if text, _ := settings(m.Setting()); text != "" {
			return m.ParseThreshold(text)
		}
	}
	return m.usual, nil
}

// ParseThreshold reads a value of the setting: 22023 unless it is from 0 to 1.
func (m Measure) ParseThreshold(text string) (float64, error) {
	v, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(v) || v < 0 || v > 1 {
		return 0, sqlerr.New("22023", "%s is outside the valid range for parameter \"%s\" (0 .. 1)", text, m.Setting())
	}
	return v, nil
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
	wanted, o := Set(a), overlap{}
	for t := range Set(b) {
		o.add(wanted[t])
	}
	return o.share(len(wanted))
}

// wordSimilarity is the best similarity of a to a stretch of b, of whole words if strict. As in
// PostgreSQL the beginning of the stretch only moves forward.
func wordSimilarity(a, b string, strict bool) (best float32) {
	wanted, all := Set(a), Of(b)
	from := 0
	for end, t := range all {
		if strict && !t.endsWord() || !strict && !wanted[t] {
			continue
		}
		seen, o, here := map[Trigram]bool{}, overlap{}, float32(0)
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
