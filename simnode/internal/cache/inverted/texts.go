package inverted

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/value/regex"
	"github.com/anywriter/anywriter/simnode/internal/value/trigram"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// texts is the form of the operator classes of pg_trgm: a term for each trigram.
type texts struct{}

// measures has the operators that ask whether the key is similar to a value.
var measures = map[string]func() trigram.Measure{
	"%": trigram.Similarity, "%>": trigram.WordSimilarity, "%>>": trigram.StrictWordSimilarity,
}

func (k key) trigrams(to []string, all []trigram.Trigram) []string {
	for _, t := range all {
		to = append(to, k.plain(string(t[:])))
	}
	return to
}

func (texts) terms(k key, to []string, d types.Datum) []string {
	return k.trigrams(to, trigram.Of(d.(string)))
}

func (texts) serves(op string, _, value types.OID) bool {
	return types.IsString(value) && (measures[op] != nil || op == "=" || op == "~~" || op == "~~*" || op == "~" || op == "~*")
}

func (texts) search(k key, op string, value types.Datum, s Settings) Search {
	terms := k.trigrams(nil, required(op, value.(string)))
	slices.Sort(terms)
	out := allOf(each(slices.Compact(terms))...)
	if measure := measures[op]; measure != nil {
		threshold, err := measure().Threshold(s)
		if err != nil {
			return Search{} // the condition raises it
		}
		// A similarity is computed in single precision, and may be rounded up to the threshold.
		out.Least = int(math.Ceil(threshold * (1 - 1e-6) * float64(len(out.Parts))))
	}
	return out
}

// required gives the trigrams that a text has if it matches a value or a pattern.
func required(op, value string) (out []trigram.Trigram) {
	switch op {
	case "~~", "~~*":
		parts := LikeLiterals(value)
		for i, part := range parts {
			out = append(out, trigram.OfPart(part, i == 0, i == len(parts)-1)...)
		}
	case "~", "~*":
		for _, part := range regex.Literals(value) {
			// Beyond ASCII, letters that match without regard to case can have different lower cases.
			for piece := range strings.FieldsFuncSeq(part, func(r rune) bool { return op == "~*" && r >= utf8.RuneSelf }) {
				out = append(out, trigram.OfPart(piece, false, false)...)
			}
		}
	default:
		out = trigram.Of(value)
	}
	return out
}

// LikeLiterals gives what stands before, between and behind the wildcards of a pattern of LIKE. For
// an invalid pattern it gives one empty text.
func LikeLiterals(pattern string) (out []string) {
	var part strings.Builder
	for i := 0; i < len(pattern); i++ {
		switch pattern[i] {
		case '%', '_':
			out = append(out, part.String())
			part.Reset()
			continue
		case '\\':
			if i++; i == len(pattern) {
				return []string{""} // the condition raises the error
			}
		}
		part.WriteByte(pattern[i])
	}
	return append(out, part.String())
}
