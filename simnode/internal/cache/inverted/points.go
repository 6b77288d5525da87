package inverted

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// points is the form of point: one term for the square of a grid that it lies in.
type points struct{}

const (
	// pointMargin is twice the tolerance of ~=, which leaves room for rounding.
	pointMargin = 2e-6
	// gridStep is wider than the margins on both sides together, so a search meets four squares at most.
	gridStep = 1.0 / (1 << 16)
)

func (k key) square(x, y float64) string {
	column := index.AppendDatum(nil, types.Float8, math.Floor(x/gridStep))
	return k.hashed(index.AppendDatum(column, types.Float8, math.Floor(y/gridStep)))
}

func (points) terms(k key, to []string, d types.Datum) []string {
	p := d.(types.Point)
	return append(to, k.square(p.X, p.Y))
}

func (points) serves(op string, key, value types.OID) bool { return op == "~=" && value == key }

func (points) search(k key, _ string, value types.Datum, _ Settings) Search {
	p := value.(types.Point)
	left, right, low, high := p.X-pointMargin, p.X+pointMargin, p.Y-pointMargin, p.Y+pointMargin
	corners := []string{k.square(left, low), k.square(left, high), k.square(right, low), k.square(right, high)}
	slices.Sort(corners)
	return anyOf(each(slices.Compact(corners))...)
}
