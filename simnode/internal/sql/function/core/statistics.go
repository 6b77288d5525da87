package core

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func addStatistics(r *Registry) {
	for _, kind := range []struct {
		name           string
		sample, square bool // square: the variance, not its root
	}{
		{"variance", true, true},
		{"var_samp", true, true},
		{"var_pop", false, true},
		{"stddev", true, false},
		{"stddev_samp", true, false},
		{"stddev_pop", false, false},
	} {
		for _, oid := range []types.OID{types.Int2, types.Int4, types.Int8, types.Numeric} {
			r.aggregate(kind.name, oid, func() Accumulator { return &spread{sample: kind.sample, square: kind.square} })
		}
		for _, oid := range []types.OID{types.Float4, types.Float8} {
			r.aggregate(kind.name, oid, func() Accumulator {
				return &pairs{single: true, result: func(p *pairs) types.Datum { return p.spread(kind.sample, kind.square) }}
			})
		}
	}
	r.aggregateOfTwo("regr_count", types.Float8, types.Float8, func() Accumulator { return &pairCount{} })
	for name, result := range regressions() {
		r.aggregateOfTwo(name, types.Float8, types.Float8, func() Accumulator { return &pairs{result: result} })
	}
}

// spread is the exact variance or standard deviation of integers and numerics.
type spread struct {
	sumNumeric
	sample, square bool
	squares        apd.Decimal
}

func (a *spread) Add(args []types.Datum) error {
	if args[0] == nil {
		return nil
	}
	if v := asNumeric(args[0]); v.Form == apd.Finite {
		a.squares.Set(plus(&a.squares, times(v, v)))
	}
	return a.sumNumeric.Add(args)
}

func (a *spread) Result() (types.Datum, error) {
	switch {
	case a.n == 0 || a.sample && a.n == 1:
		return nil, nil
	case a.nan || a.posInf || a.negInf:
		return types.NumericNaN(), nil
	}
	// n·Σx² - (Σx)² over n·(n-1) or n·n.
	top := plus(times(types.DecimalFromInt(a.n), &a.squares), negate(times(&a.sum, &a.sum)))
	if top.Sign() <= 0 {
		return types.DecimalFromInt(0), nil
	}
	below := types.DecimalFromInt(a.n)
	if a.sample {
		below = types.DecimalFromInt(a.n - 1)
	}
	below = times(below, types.DecimalFromInt(a.n))
	scale := divisionScale(top, below)
	out := quotient(top, below, scale)
	if !a.square {
		out = root(out, scale)
	}
	return normalized(out)
}

// pairs are the sums behind the statistics of floats, by the method of Youngs and Cramer,
// which PostgreSQL uses too. The first argument is y. With single there is only x.
type pairs struct {
	single                bool
	result                func(p *pairs) types.Datum
	n                     float64
	sx, sy, sxx, syy, sxy float64
}

func float(d types.Datum) float64 {
	if f, ok := d.(float32); ok {
		return float64(f)
	}
	return d.(float64)
}

func (p *pairs) Add(args []types.Datum) error {
	if args[0] == nil || !p.single && args[1] == nil {
		return nil
	}
	x, y := float(args[0]), 0.0
	if !p.single {
		x, y = float(args[1]), float(args[0])
	}
	before := *p
	p.n++
	p.sx += x
	p.sy += y
	if before.n == 0 {
		if x-x != 0 {
			p.sxx, p.sxy = math.NaN(), math.NaN()
		}
		if y-y != 0 {
			p.syy, p.sxy = math.NaN(), math.NaN()
		}
		return nil
	}
	dx, dy := float64(x*p.n)-p.sx, float64(y*p.n)-p.sy
	if p.single {
		p.sxx += float64(dx*dx) / float64(p.n*before.n)
	} else {
		scale := 1 / float64(p.n*before.n)
		p.sxx += float64(float64(dx*dx) * scale)
		p.syy += float64(float64(dy*dy) * scale)
		p.sxy += float64(float64(dx*dy) * scale)
	}
	return p.checkOverflow(before, x, y)
}

// checkOverflow tells an infinity that came from finite values, an error, from one that came
// in, which makes the result NaN.
func (p *pairs) checkOverflow(before pairs, x, y float64) error {
	badX := anyInf(p.sx, p.sxx) && !anyInf(before.sx, x)
	badY := anyInf(p.sy, p.syy) && !anyInf(before.sy, y)
	badXY := math.IsInf(p.sxy, 0) && !anyInf(before.sx, x) && !anyInf(before.sy, y)
	if badX || badY || badXY {
		return overflow()
	}
	if anyInf(p.sx, p.sxx) && p.single {
		p.sxx = math.NaN()
	}
	for _, v := range []*float64{&p.sxx, &p.syy, &p.sxy} {
		if math.IsInf(*v, 0) {
			*v = math.NaN()
		}
	}
	return nil
}

func (p *pairs) Result() (types.Datum, error) {
	if p.n == 0 {
		return nil, nil
	}
	return p.result(p), nil
}

func (p *pairs) spread(sample, square bool) types.Datum {
	n := p.n
	if sample {
		n--
	}
	switch {
	case n == 0:
		return nil
	case square:
		return p.sxx / n
	}
	return math.Sqrt(p.sxx / n)
}

// regressions are the aggregates of pairs. They aren't asked without any pair.
func regressions() map[string]func(p *pairs) types.Datum {
	return map[string]func(p *pairs) types.Datum{
		"regr_sxx":  func(p *pairs) types.Datum { return p.sxx },
		"regr_syy":  func(p *pairs) types.Datum { return p.syy },
		"regr_sxy":  func(p *pairs) types.Datum { return p.sxy },
		"regr_avgx": func(p *pairs) types.Datum { return p.sx / p.n },
		"regr_avgy": func(p *pairs) types.Datum { return p.sy / p.n },
		"covar_pop": func(p *pairs) types.Datum { return p.sxy / p.n },
		"covar_samp": func(p *pairs) types.Datum {
			if p.n < 2 {
				return nil
			}
			return p.sxy / (p.n - 1)
		},
		"corr": func(p *pairs) types.Datum {
			if p.sxx == 0 || p.syy == 0 {
				return nil
			}
			return p.sxy / math.Sqrt(p.sxx*p.syy)
		},
		"regr_r2": func(p *pairs) types.Datum {
			switch {
			case p.sxx == 0:
				return nil
			case p.syy == 0:
				return 1.0
			}
			return float64(p.sxy*p.sxy) / float64(p.sxx*p.syy)
		},
		"regr_slope": func(p *pairs) types.Datum {
			if p.sxx == 0 {
				return nil
			}
			return p.sxy / p.sxx
		},
		"regr_intercept": func(p *pairs) types.Datum {
			if p.sxx == 0 {
				return nil
			}
			return (p.sy - float64(p.sx*p.sxy)/p.sxx) / p.n
		},
	}
}

// pairCount is regr_count.
type pairCount struct{ n int64 }

func (a *pairCount) Add(args []types.Datum) error {
	if args[0] != nil && args[1] != nil {
		a.n++
	}
	return nil
}

func (a *pairCount) Result() (types.Datum, error) { return a.n, nil }
