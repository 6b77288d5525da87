package scalars

import (
	"cmp"
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type point = types.Point

// epsilon is how far apart coordinates may be that PostgreSQL takes for equal.
const epsilon = 1e-6

func near(a, b float64) bool { return a == b || math.Abs(a-b) <= epsilon }

func samePoint(a, b point) bool {
	if slices.ContainsFunc([]float64{a.X, a.Y, b.X, b.Y}, math.IsNaN) {
		return cmp.Compare(a.X, b.X) == 0 && cmp.Compare(a.Y, b.Y) == 0
	}
	return near(a.X, b.X) && near(a.Y, b.Y)
}

// points are the functions among points. They multiply and divide as complex numbers.
func points() map[string]core.Code {
	left := core.Binary(func(a, b point) bool { return a.X+epsilon < b.X })
	below := core.Binary(func(a, b point) bool { return a.Y+epsilon < b.Y })
	return map[string]core.Code{
		"point_left": left, "point_right": core.Swapped(left), "point_below": below, "point_above": core.Swapped(below),

		"construct_point": core.Binary(func(x, y float64) point { return point{X: x, Y: y} }),
		"point_eq":        core.Binary(samePoint),
		"point_ne":        core.Binary(func(a, b point) bool { return !samePoint(a, b) }),
		"point_vert":      core.Binary(func(a, b point) bool { return near(a.X, b.X) }),
		"point_horiz":     core.Binary(func(a, b point) bool { return near(a.Y, b.Y) }),
		"point_distance": ofPoints(func(f *floats, a, b point) any {
			x, y := f.add(a.X, -b.X), f.add(a.Y, -b.Y)
			return f.check(math.Hypot(x, y), x, y)
		}),
		"point_add": ofPoints(func(f *floats, a, b point) any { return point{X: f.add(a.X, b.X), Y: f.add(a.Y, b.Y)} }),
		"point_sub": ofPoints(func(f *floats, a, b point) any { return point{X: f.add(a.X, -b.X), Y: f.add(a.Y, -b.Y)} }),
		"point_mul": ofPoints(func(f *floats, a, b point) any { return f.product(a, b) }),
		"point_div": ofPoints(func(f *floats, a, b point) any {
			size, p := f.add(f.mul(b.X, b.X), f.mul(b.Y, b.Y)), f.product(a, point{X: b.X, Y: -b.Y})
			if size == 0 && !math.IsNaN(p.X) {
				f.err = cmp.Or(f.err, divisionByZero())
			}
			return point{X: f.check(p.X/size, p.X, size), Y: f.check(p.Y/size, p.Y, size)}
		}),
	}
}

func ofPoints(compute func(f *floats, a, b point) any) core.Code {
	return two(func(a, b point) (types.Datum, error) {
		var f floats
		d := compute(&f, a, b)
		return datum(d, f.err)
	})
}

// floats computes, and keeps the first overflow.
type floats struct{ err error }

func (f *floats) check(result, a, b float64) float64 {
	if math.IsInf(result, 0) && !math.IsInf(a, 0) && !math.IsInf(b, 0) {
		f.err = cmp.Or(f.err, types.OutOfRange(types.Float8))
	}
	return result
}

func (f *floats) add(a, b float64) float64 { return f.check(a+b, a, b) }

func (f *floats) mul(a, b float64) float64 { return f.check(float64(a*b), a, b) }

func (f *floats) product(a, b point) point {
	return point{X: f.add(f.mul(a.X, b.X), -f.mul(a.Y, b.Y)), Y: f.add(f.mul(a.X, b.Y), f.mul(a.Y, b.X))}
}
