package ranges

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Set makes a multirange of ranges in any order, joining those that touch.
func (k *Kind) Set(parts []*Range) *Multi {
	out := &Multi{Kind: k}
	sorted := slices.DeleteFunc(slices.Clone(parts), func(r *Range) bool { return r.Empty })
	slices.SortFunc(sorted, func(a, b *Range) int { return a.Compare(b) })
	for _, r := range sorted {
		last := len(out.Ranges) - 1
		if last < 0 || k.gap(out.Ranges[last].Upper, r.Lower) < 0 {
			out.Ranges = append(out.Ranges, r)
			continue
		}
		joined := *out.Ranges[last]
		if k.uppers(joined.Upper, r.Upper) < 0 {
			joined.Upper = r.Upper
		}
		out.Ranges[last] = &joined
	}
	return out
}

// SetOf gives a range as a set.
func SetOf(r *Range) *Multi { return r.Kind.Set([]*Range{r}) }

// Span gives the smallest range that has all of a set.
func (m *Multi) Span() *Range {
	if len(m.Ranges) == 0 {
		return m.Kind.None()
	}
	return m.Kind.between(m.Ranges[0].Lower, m.Ranges[len(m.Ranges)-1].Upper)
}

// Has reports whether a value is in the set.
func (m *Multi) Has(v any) bool {
	return slices.ContainsFunc(m.Ranges, func(r *Range) bool { return r.Has(v) })
}

// Union, Intersect and Minus are the operations on sets.
func (m *Multi) Union(o *Multi) *Multi { return m.Kind.Set(slices.Concat(m.Ranges, o.Ranges)) }

// Intersect gives what is in both sets.
func (m *Multi) Intersect(o *Multi) *Multi {
	var parts []*Range
	for _, a := range m.Ranges {
		for _, b := range o.Ranges {
			parts = append(parts, a.meet(b))
		}
	}
	return m.Kind.Set(parts)
}

// meet gives what is in two ranges that aren't empty.
func (r *Range) meet(o *Range) *Range {
	lower, upper := r.Lower, r.Upper
	if r.Kind.lowers(lower, o.Lower) < 0 {
		lower = o.Lower
	}
	if r.Kind.uppers(upper, o.Upper) > 0 {
		upper = o.Upper
	}
	return r.Kind.between(lower, upper)
}

// Minus gives what is in m and not in o.
func (m *Multi) Minus(o *Multi) *Multi {
	rest := m.Ranges
	for _, cut := range o.Ranges {
		var next []*Range
		for _, r := range rest {
			if cut.Lower.Value != nil {
				next = append(next, r.meetAll(Bound{}, Bound{cut.Lower.Value, !cut.Lower.Inclusive}))
			}
			if cut.Upper.Value != nil {
				next = append(next, r.meetAll(Bound{cut.Upper.Value, !cut.Upper.Inclusive}, Bound{}))
			}
		}
		rest = slices.DeleteFunc(next, func(r *Range) bool { return r.Empty })
	}
	return m.Kind.Set(rest)
}

func (r *Range) meetAll(lower, upper Bound) *Range {
	return r.meet(&Range{Kind: r.Kind, Lower: lower, Upper: upper})
}

// Contains reports whether all of o is in m.
func (m *Multi) Contains(o *Multi) bool { return len(o.Minus(m).Ranges) == 0 }

// Overlaps reports whether something is in both sets.
func (m *Multi) Overlaps(o *Multi) bool { return len(m.Intersect(o).Ranges) > 0 }

// Before reports whether all of m is before o, neither of them empty.
func (m *Multi) Before(o *Multi) bool {
	return len(m.Ranges) > 0 && len(o.Ranges) > 0 && m.Kind.gap(m.Span().Upper, o.Span().Lower) <= 0
}

// EndsWithin reports whether m ends no later than o, and BeginsWithin whether it begins no
// earlier.
func (m *Multi) EndsWithin(o *Multi) bool {
	return len(m.Ranges) > 0 && len(o.Ranges) > 0 && m.Kind.uppers(m.Span().Upper, o.Span().Upper) <= 0
}

// BeginsWithin reports whether m begins no earlier than o.
func (m *Multi) BeginsWithin(o *Multi) bool {
	return len(m.Ranges) > 0 && len(o.Ranges) > 0 && m.Kind.lowers(m.Span().Lower, o.Span().Lower) >= 0
}

// Adjacent reports whether one begins where the other ends.
func (m *Multi) Adjacent(o *Multi) bool {
	if len(m.Ranges) == 0 || len(o.Ranges) == 0 {
		return false
	}
	a, b := m.Span(), o.Span()
	return m.Kind.gap(a.Upper, b.Lower) == 0 || m.Kind.gap(b.Upper, a.Lower) == 0
}

// Single gives a set as one range: 22000 if it has gaps, naming the operation.
func (m *Multi) Single(operation string) (*Range, error) {
	if len(m.Ranges) > 1 {
		return nil, sqlerr.New("22000", "result of range %s would not be contiguous", operation)
	}
	return m.Span(), nil
}
