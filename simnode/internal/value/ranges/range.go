package ranges

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Kind is a range type with its multirange type and the functions of the values between
// bounds. It is immutable.
type Kind struct {
	OID, Multi uint32
	Elem       uint32 // the type of the bounds
	Compare    func(a, b any) int
	// Next gives the value after v, nil after an infinite one. It is nil for types in which
	// values have no next one.
	Next func(v any) (any, error)
	// Parse, Text, Decode and Binary are the values' forms.
	Parse  func(s string, env any) (any, error)
	Text   func(v any, loc *time.Location) string
	Decode func(b []byte) (any, error)
	Binary func(v any) []byte
}

// Bound is an end of a range. A nil Value means that there is none.
type Bound struct {
	Value     any
	Inclusive bool
}

// Range is a value of a range type. It is never changed once made; New makes it.
type Range struct {
	Kind         *Kind
	Empty        bool
	Lower, Upper Bound
}

// New makes a range in its canonical form: that of a type with a next value includes its
// lower bound and excludes its upper one. 22000 if the bounds are in the wrong order.
func (k *Kind) New(lower, upper Bound) (*Range, error) {
	r, err := k.make(lower, upper)
	if err != nil || r.Empty || k.Next == nil {
		return r, err
	}
	if !r.Lower.Inclusive {
		if lower, err = k.step(r.Lower); err != nil {
			return nil, err
		}
	}
	if r.Upper.Inclusive {
		if upper, err = k.step(r.Upper); err != nil {
			return nil, err
		}
	}
	return k.make(lower, upper)
}

// step says a bound by the next value, if there is one.
func (k *Kind) step(b Bound) (Bound, error) {
	if b.Value == nil {
		return b, nil
	}
	next, err := k.Next(b.Value)
	if next == nil || err != nil {
		return b, err
	}
	return Bound{Value: next, Inclusive: !b.Inclusive}, nil
}

func (k *Kind) make(lower, upper Bound) (*Range, error) {
	lower.Inclusive, upper.Inclusive = lower.Inclusive && lower.Value != nil, upper.Inclusive && upper.Value != nil
	r := &Range{Kind: k, Lower: lower, Upper: upper}
	if lower.Value == nil || upper.Value == nil {
		return r, nil
	}
	n := k.Compare(lower.Value, upper.Value)
	if n > 0 {
		return nil, sqlerr.New("22000", "range lower bound must be less than or equal to range upper bound")
	}
	if n == 0 && !(lower.Inclusive && upper.Inclusive) {
		return k.None(), nil
	}
	return r, nil
}

// None gives the empty range.
func (k *Kind) None() *Range { return &Range{Kind: k, Empty: true} }

// between gives the range of two bounds, which is empty if they are in the wrong order.
func (k *Kind) between(lower, upper Bound) *Range {
	r, err := k.make(lower, upper)
	if err != nil {
		return k.None()
	}
	return r
}

// lowers orders two lower bounds, and uppers two upper ones.
func (k *Kind) lowers(a, b Bound) int {
	switch {
	case a.Value == nil && b.Value == nil:
		return 0
	case a.Value == nil:
		return -1
	case b.Value == nil:
		return 1
	}
	return cmp.Or(k.Compare(a.Value, b.Value), cmp.Compare(number(b.Inclusive), number(a.Inclusive)))
}

func (k *Kind) uppers(a, b Bound) int {
	switch {
	case a.Value == nil && b.Value == nil:
		return 0
	case a.Value == nil:
		return 1
	case b.Value == nil:
		return -1
	}
	return cmp.Or(k.Compare(a.Value, b.Value), cmp.Compare(number(a.Inclusive), number(b.Inclusive)))
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// gap says how an upper bound stands to a lower one: negative with something between them,
// 0 if the one begins where the other ends, positive if they share a value.
func (k *Kind) gap(upper, lower Bound) int {
	if upper.Value == nil || lower.Value == nil {
		return 1
	}
	n := k.Compare(upper.Value, lower.Value)
	switch {
	case n != 0:
		if n < 0 && k.Next != nil && upper.Inclusive && lower.Inclusive {
			if next, err := k.Next(upper.Value); err == nil && next != nil && k.Compare(next, lower.Value) == 0 {
				return 0
			}
		}
		return n
	case upper.Inclusive && lower.Inclusive:
		return 1
	case upper.Inclusive || lower.Inclusive:
		return 0
	}
	return -1
}

// Type implements types.Value.
func (r *Range) Type() uint32 { return r.Kind.OID }

// AppendKey implements types.Value. Package index doesn't use it: it knows the keys of the
// bounds, which puts ranges in their order.
func (r *Range) AppendKey(buf []byte) []byte { return r.AppendBinary(buf) }

// AppendKey implements types.Value, as that of Range.
func (m *Multi) AppendKey(buf []byte) []byte { return m.AppendBinary(buf) }

// Compare implements types.Value: the empty range comes first, then they go by their lower
// and their upper bounds.
func (r *Range) Compare(other any) int {
	o := other.(*Range)
	if r.Empty || o.Empty {
		return cmp.Compare(number(o.Empty), number(r.Empty))
	}
	return cmp.Or(r.Kind.lowers(r.Lower, o.Lower), r.Kind.uppers(r.Upper, o.Upper))
}

// Has reports whether a value is in the range.
func (r *Range) Has(v any) bool {
	k := r.Kind
	at := Bound{Value: v, Inclusive: true}
	return !r.Empty && k.lowers(r.Lower, at) <= 0 && k.uppers(at, r.Upper) <= 0
}

// Multi is a value of a multirange type: ranges in their order, none of them empty, with
// something between each two. Set makes it.
type Multi struct {
	Kind   *Kind
	Ranges []*Range
}

// Type implements types.Value.
func (m *Multi) Type() uint32 { return m.Kind.Multi }

// Compare implements types.Value.
func (m *Multi) Compare(other any) int {
	o := other.(*Multi)
	for i := range min(len(m.Ranges), len(o.Ranges)) {
		if n := m.Ranges[i].Compare(o.Ranges[i]); n != 0 {
			return n
		}
	}
	return cmp.Compare(len(m.Ranges), len(o.Ranges))
}
