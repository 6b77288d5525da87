package core

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Remover is an Accumulator that can follow a window frame whose start moves. Sums of floats
// are not: subtracting would change their rounding.
type Remover interface {
	// Remove takes back the oldest Add, which had the same arguments. After false the
	// accumulator is unusable, and the caller starts a new one.
	Remove(args []types.Datum) bool
}

func (a *count) Remove(args []types.Datum) bool {
	if a.all || args[0] != nil {
		a.n--
	}
	return true
}

func (a *sumInts) Remove(args []types.Datum) bool {
	if args[0] != nil {
		a.n--
		a.sum -= toInt64(args[0])
	}
	return true
}

func (a *sumNumeric) Remove(args []types.Datum) bool {
	if args[0] == nil {
		return true
	}
	v := asNumeric(args[0])
	if !a.widest.remove(v) {
		return false
	}
	a.n--
	a.sum.Set(plus(&a.sum, negate(v)))
	return true
}

func (a *spread) Remove(args []types.Datum) bool {
	ok := a.sumNumeric.Remove(args)
	if ok && args[0] != nil {
		v := asNumeric(args[0])
		a.squares.Set(plus(&a.squares, negate(times(v, v))))
	}
	return ok
}

func (a *sumInterval) Remove(args []types.Datum) bool {
	var err error
	if args[0] != nil {
		a.n--
		a.sum, err = a.sum.Sub(args[0].(interval.Interval))
	}
	return err == nil
}

func (a *logic) Remove(args []types.Datum) bool {
	a.count(args[0], -1)
	return true
}

// asNumeric gives an integer or a numeric as a numeric.
func asNumeric(d types.Datum) *apd.Decimal {
	if v, ok := d.(*apd.Decimal); ok {
		return v
	}
	return types.DecimalFromInt(toInt64(d))
}

// widest is the largest scale among the terms of a sum, and how many have it.
type widest struct {
	scale int32
	n     int64
}

func (w *widest) add(v *apd.Decimal) {
	if scale := types.Scale(v); scale > w.scale {
		*w = widest{scale, 1}
	} else if scale == w.scale {
		w.n++
	}
}

// remove reports whether a term can be subtracted: it is finite, and the sum keeps its scale.
func (w *widest) remove(v *apd.Decimal) bool {
	if v.Form != apd.Finite {
		return false
	}
	if types.Scale(v) == w.scale {
		w.n--
	}
	return w.n > 0 || w.scale == 0
}
