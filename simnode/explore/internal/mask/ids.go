package mask

import (
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The IDs of a moved sequence are recognized by their values. A random number, such as a one-time
// code, can fall into a sequence's range too. So the masks learn which slots hold random values, and
// look for no IDs there.

// Range is the values that one sequence gives out after it was moved.
type Range struct {
	First, Last int64
	// Offset is by how much it was moved.
	Offset int64
}

// slot is where a token stands in the values of a column: so many tokens after the last word without
// a digit, such as a JSON key. Unlike a place, a slot doesn't depend on what the masks hide.
type slot struct {
	column, label string
	distance      int
}

// slots yields the tokens of a value, each with its slot.
func slots(column, value string) iter.Seq2[slot, token] {
	return func(yield func(slot, token) bool) {
		at := slot{column: column}
		for _, t := range scan(withoutPorts(value)) {
			if !yield(at, t) {
				return
			}
			switch {
			case t.kind == word && !hasDigit(t.text):
				at.label, at.distance = t.text, 0
			case t.kind != other:
				at.distance++
			}
		}
	}
}

// tokens splits a value of a column into tokens, including IDs.
func (m *Masks) tokens(column, value string) (tokens []token) {
	for at, t := range slots(column, value) {
		if !mayHoldID(t) || m.randomSlots[at] {
			tokens = append(tokens, t)
		} else {
			tokens = append(tokens, splitID(t, m.Ranges)...)
		}
	}
	return tokens
}

// slotContent is what one run has written into a slot. Each list is sorted.
type slotContent struct {
	ids       []string // the tokens that lie in a range
	sequences []int    // the numbers of those ranges
	others    []string // the remaining words and numbers
}

// learnSlots compares the values that two runs of one plan have written into a column. A slot holds
// IDs if both runs have the same IDs there, or if only IDs of the same sequences differ.
func (m *Masks) learnSlots(column string, a, b []string) {
	if len(m.Ranges) == 0 {
		return
	}
	second := m.slotContents(column, b)
	for at, x := range m.slotContents(column, a) {
		switch y := second[at]; {
		case y == nil:
		case len(x.ids) > 0 && slices.Equal(x.ids, y.ids):
			delete(m.randomSlots, at)
		case !slices.Equal(x.others, y.others), !slices.Equal(x.sequences, y.sequences):
			m.randomSlots[at] = true
		}
	}
}

func (m *Masks) slotContents(column string, values []string) map[slot]*slotContent {
	contents := map[slot]*slotContent{}
	for _, value := range values {
		for at, t := range slots(column, value) {
			if t.kind != word && t.kind != number {
				continue
			}
			if contents[at] == nil {
				contents[at] = &slotContent{}
			}
			c, parts := contents[at], splitID(t, m.Ranges)
			if i := slices.IndexFunc(parts, func(part token) bool { return part.kind == id }); i >= 0 {
				c.ids, c.sequences = append(c.ids, t.text), append(c.sequences, parts[i].sequence)
			} else {
				c.others = append(c.others, t.text)
			}
		}
	}
	for _, c := range contents {
		slices.Sort(c.ids)
		slices.Sort(c.sequences)
		slices.Sort(c.others)
	}
	return contents
}

// minIDDigits is the length of the shortest ID of a moved sequence.
const minIDDigits = 5

func mayHoldID(t token) bool {
	return (t.kind == word || t.kind == number) && len(t.text) >= minIDDigits
}

var wordWithNumber = regexp.MustCompile(`^(\D*)(\d+)(\D*)$`)

// splitID returns the parts of a token if one of them lies in a range, as in PO613008. Otherwise it
// returns the token.
func splitID(t token, ranges []Range) []token {
	if len(ranges) == 0 || !mayHoldID(t) {
		return []token{t}
	}
	m := wordWithNumber.FindStringSubmatch(t.text)
	if m == nil {
		return []token{t}
	}
	value, _ := strconv.ParseInt(m[2], 10, 64) // too large a number is in no range
	i := slices.IndexFunc(ranges, func(r Range) bool { return value >= r.First && value <= r.Last })
	if i < 0 {
		return []token{t}
	}
	parts := []token{{kind: word, text: m[1]}, {id, m[2], i + 1}, {kind: word, text: m[3]}}
	return slices.DeleteFunc(parts, func(part token) bool { return part.text == "" })
}

// MoveBack returns a text with the ids that it would have if no sequence had been moved.
func MoveBack(text string, ranges []Range) string {
	if len(ranges) == 0 {
		return text
	}
	var b strings.Builder
	var tokens []token
	for _, t := range scan(text) {
		tokens = append(tokens, splitID(t, ranges)...)
	}
	for _, t := range tokens {
		if t.kind != id {
			b.WriteString(t.text)
			continue
		}
		value, _ := strconv.ParseInt(t.text, 10, 64) // it is in a range
		width := 0
		if t.text[0] == '0' {
			width = len(t.text)
		}
		fmt.Fprintf(&b, "%0*d", width, value-ranges[t.sequence-1].Offset)
	}
	return b.String()
}
