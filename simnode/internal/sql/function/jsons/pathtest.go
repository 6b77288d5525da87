package jsons

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// truth is what a predicate gives.
type truth uint8

const (
	unknown truth = iota
	isFalse
	isTrue
)

func truthOf(b bool) truth {
	if b {
		return isTrue
	}
	return isFalse
}

// value is null for unknown.
func (t truth) value() *jsonb.Value {
	if t == unknown {
		return &jsonb.Value{}
	}
	return jsonb.NewBool(t == isTrue)
}

// test computes a predicate. Soft errors make it unknown; any other comes out.
func (r *pathRun) test(n *jsonpath.Node, v *jsonb.Value) (truth, error) {
	switch n.Op {
	case jsonpath.And, jsonpath.Or:
		decides := truthOf(n.Op == jsonpath.Or)
		left, err := r.test(n.Left, v)
		if err != nil || left == decides {
			return left, err
		}
		right, err := r.test(n.Right, v)
		if right == isTrue+isFalse-decides {
			return left, err
		}
		return right, err
	case jsonpath.Not:
		t, err := r.test(n.Left, v)
		if t != unknown {
			t = isTrue + isFalse - t
		}
		return t, err
	case jsonpath.IsUnknown:
		t, err := r.test(n.Left, v)
		return truthOf(t == unknown), err
	case jsonpath.Exists:
		return r.exists(n.Left, v)
	case jsonpath.LikeRegex:
		re, err := n.Regexp()
		if err != nil {
			return unknown, err
		}
		return r.pairs(n, v, func(left, _ *jsonb.Value) (truth, error) {
			if left.Kind != jsonb.String || r.times[left] != nil {
				return unknown, nil
			}
			return truthOf(re.MatchString(left.Str)), nil
		})
	case jsonpath.StartsWith:
		return r.pairs(n, v, func(left, right *jsonb.Value) (truth, error) {
			if left.Kind != jsonb.String || right.Kind != jsonb.String {
				return unknown, nil
			}
			return truthOf(strings.HasPrefix(left.Str, right.Str)), nil
		})
	}
	return r.pairs(n, v, func(left, right *jsonb.Value) (truth, error) { return r.compare(n.Op, left, right) })
}

func (r *pathRun) exists(n *jsonpath.Node, v *jsonb.Value) (truth, error) {
	found := false
	err := r.each(n, v, r.lax, func(*jsonb.Value) error {
		found = true
		if r.lax {
			return errStop
		}
		return nil
	})
	if isSoft(err) {
		return unknown, nil
	}
	return truthOf(found), ended(err)
}

// pairs applies a test to each pair of items of both sides. A lax path is content with one
// that is true; in a strict one any unknown spoils the result.
func (r *pathRun) pairs(n *jsonpath.Node, v *jsonb.Value, ok func(left, right *jsonb.Value) (truth, error)) (truth, error) {
	left, err := r.collect(n.Left, v, true)
	right := []*jsonb.Value{nil}
	if err == nil && n.Right != nil {
		right, err = r.collect(n.Right, v, n.Op != jsonpath.StartsWith)
	}
	if isSoft(err) {
		return unknown, nil
	}
	if err != nil {
		return unknown, err
	}
	result := isFalse
	for _, a := range left {
		if err := r.effort.Spend(r.c, len(right)); err != nil {
			return unknown, err
		}
		for _, b := range right {
			t, err := ok(a, b)
			switch {
			case err != nil:
				return unknown, err
			case t == unknown && !r.lax:
				return unknown, nil
			case t == isTrue && r.lax:
				return isTrue, nil
			case t == unknown, t == isTrue:
				result = t
			}
		}
	}
	return result, nil
}

func (r *pathRun) compare(op jsonpath.Op, a, b *jsonb.Value) (truth, error) {
	order := 0
	switch {
	case r.times[a] != nil && r.times[b] != nil:
		var err error
		var comparable bool
		if order, comparable, err = r.compareTimes(r.times[a], r.times[b]); err != nil || !comparable {
			return unknown, err
		}
	case a.Kind == jsonb.Null && b.Kind == jsonb.Null:
	case a.Kind == jsonb.Null || b.Kind == jsonb.Null: // null differs from everything else
		return truthOf(op == jsonpath.NotEqual), nil
	case a.Kind != b.Kind || !a.IsScalar() || r.times[a] != nil || r.times[b] != nil:
		return unknown, nil
	case a.Kind == jsonb.Number:
		order = decimal.Compare(a.Num, b.Num)
	default:
		order = a.Compare(b)
	}
	switch op {
	case jsonpath.Equal:
		return truthOf(order == 0), nil
	case jsonpath.NotEqual:
		return truthOf(order != 0), nil
	case jsonpath.Less:
		return truthOf(order < 0), nil
	case jsonpath.LessEqual:
		return truthOf(order <= 0), nil
	case jsonpath.Greater:
		return truthOf(order > 0), nil
	}
	return truthOf(order >= 0), nil
}

// compareTimes compares values of two types if one can become the other.
func (r *pathRun) compareTimes(a, b types.Datum) (order int, comparable bool, err error) {
	from, to := types.TypeOf(a), types.TypeOf(b)
	if from == to {
		return types.Compare(a, b, to), true, nil
	}
	rank := func(t types.OID) int {
		return map[types.OID]int{types.DateOID: 1, types.TimestampOID: 2, types.Timestamptz: 3, types.Time: 11, types.Timetz: 12}[t]
	}
	if rank(from) > rank(to) {
		order, comparable, err = r.compareTimes(b, a)
		return -order, comparable, err
	}
	if rank(to)-rank(from) > 2 {
		return 0, false, nil
	}
	if (to == types.Timestamptz || to == types.Timetz) && !r.zones {
		return 0, false, zoneNeeded(from, to)
	}
	a, err = types.Cast(a, from, to, types.NoTypmod, types.Explicit, r.c.Values)
	if err != nil {
		return 0, false, err
	}
	return types.Compare(a, b, to), true, nil
}
