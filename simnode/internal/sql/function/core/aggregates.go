package core

import (
	"math"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func addAggregates(r *Registry) {
	r.aggregate("count", 0, func() Accumulator { return &count{all: true} })
	r.aggregate("count", types.Any, func() Accumulator { return &count{} })
	for _, oid := range []types.OID{types.Int2, types.Int4} {
		r.aggregate("sum", oid, func() Accumulator { return &sumInts{} })
	}
	r.aggregate("sum", types.Int8, func() Accumulator { return &sumNumeric{} })
	r.aggregate("sum", types.Numeric, func() Accumulator { return &sumNumeric{} })
	r.aggregate("sum", types.Float8, func() Accumulator { return &sumFloat{} })
	for _, oid := range []types.OID{types.Int2, types.Int4, types.Int8, types.Numeric} {
		r.aggregate("avg", oid, func() Accumulator { return &sumNumeric{average: true} })
	}
	r.aggregate("sum", types.IntervalOID, func() Accumulator { return &sumInterval{} })
	r.aggregate("avg", types.IntervalOID, func() Accumulator { return &sumInterval{average: true} })
	r.aggregate("avg", types.Float8, func() Accumulator { return &sumFloat{average: true} })
	for _, oid := range []types.OID{
		types.Int2, types.Int4, types.Int8, types.Float8, types.Numeric, types.Text,
		types.DateOID, types.TimestampOID, types.Timestamptz, types.OidOID,
		types.Time, types.Timetz, types.IntervalOID,
	} {
		r.aggregate("min", oid, func() Accumulator { return &extreme{oid: oid, sign: -1} })
		r.aggregate("max", oid, func() Accumulator { return &extreme{oid: oid, sign: 1} })
	}
	r.aggregate("bool_and", types.Bool, func() Accumulator { return &logic{stop: false} })
	r.aggregate("every", types.Bool, func() Accumulator { return &logic{stop: false} })
	r.aggregate("bool_or", types.Bool, func() Accumulator { return &logic{stop: true} })
}

type count struct {
	all bool
	n   int64
}

func (a *count) Add(args []types.Datum) error {
	if a.all || args[0] != nil {
		a.n++
	}
	return nil
}

func (a *count) Result() (types.Datum, error) { return a.n, nil }

// sumInts is the sum of smallint and integer, which is bigint.
type sumInts struct {
	n   int64
	sum int64
}

func (a *sumInts) Add(args []types.Datum) error {
	d := args[0]
	if d == nil {
		return nil
	}
	sum, err := addInts(a.sum, toInt64(d), types.Int8)
	a.sum, a.n = sum, a.n+1
	return err
}

func (a *sumInts) Result() (types.Datum, error) {
	if a.n == 0 {
		return nil, nil
	}
	return a.sum, nil
}

// sumNumeric is the exact sum or average of integers and numerics.
type sumNumeric struct {
	average bool
	n       int64
	sum     apd.Decimal
	integer apd.Decimal // integer holds a term that isn't a numeric while it is added
	nan     bool
	posInf  bool
	negInf  bool
	widest  widest
}

func (a *sumNumeric) Add(args []types.Datum) error {
	if args[0] == nil {
		return nil
	}
	v, ok := args[0].(*apd.Decimal)
	if !ok {
		v = a.integer.SetInt64(toInt64(args[0]))
	}
	a.n++
	switch {
	case isNaN(v):
		a.nan = true
	case v.Form == apd.Infinite && v.Negative:
		a.negInf = true
	case v.Form == apd.Infinite:
		a.posInf = true
	default:
		a.widest.add(v)
		setSum(&a.sum, &a.sum, v)
	}
	return nil
}

func (a *sumNumeric) Result() (types.Datum, error) {
	switch {
	case a.n == 0:
		return nil, nil
	case a.nan || a.posInf && a.negInf:
		return types.NumericNaN(), nil
	case a.posInf || a.negInf:
		return types.NumericInf(a.negInf), nil
	}
	// The sum shows as many digits as the longest input, also after cancelling.
	sum := types.RoundDecimal(new(apd.Decimal).Set(&a.sum), a.widest.scale)
	if a.average {
		return divide(sum, types.DecimalFromInt(a.n))
	}
	return normalized(sum)
}

type sumFloat struct {
	average bool
	n       int64
	sum     float64
}

func (a *sumFloat) Add(args []types.Datum) error {
	d := args[0]
	if d == nil {
		return nil
	}
	v := float(d)
	sum := a.sum + v
	if math.IsInf(sum, 0) && !anyInf(a.sum, v) {
		return overflow()
	}
	a.sum = sum
	a.n++
	return nil
}

func (a *sumFloat) Result() (types.Datum, error) {
	switch {
	case a.n == 0:
		return nil, nil
	case a.average:
		return a.sum / float64(a.n), nil
	default:
		return a.sum, nil
	}
}

// sumInterval is the sum or average of intervals.
type sumInterval struct {
	average bool
	n       int64
	sum     interval.Interval
}

func (a *sumInterval) Add(args []types.Datum) (err error) {
	if args[0] != nil {
		a.n++
		a.sum, err = a.sum.Add(args[0].(interval.Interval))
	}
	return err
}

func (a *sumInterval) Result() (types.Datum, error) {
	if a.n == 0 {
		return nil, nil
	}
	if !a.average {
		return a.sum, nil
	}
	mean, err := a.sum.Div(float64(a.n))
	if err != nil {
		return nil, err
	}
	return mean, nil
}

// extreme is min (sign -1) and max (sign 1).
type extreme struct {
	oid  types.OID
	sign int
	best types.Datum
}

func (a *extreme) Add(args []types.Datum) error {
	d := args[0]
	// Of equal values, such as 1.0 and 1.00, PostgreSQL keeps the last; of character(n) the first.
	least := 0
	if a.oid == types.Bpchar {
		least = 1
	}
	if d != nil && (a.best == nil || types.Compare(d, a.best, a.oid)*a.sign >= least) {
		a.best = d
	}
	return nil
}

func (a *extreme) Result() (types.Datum, error) { return a.best, nil }

// logic is bool_and and bool_or: once a value equals stop, that is the result.
type logic struct {
	stop    bool
	n, hits int64
}

func (a *logic) Add(args []types.Datum) error {
	a.count(args[0], 1)
	return nil
}

func (a *logic) count(d types.Datum, by int64) {
	if d != nil {
		a.n += by
	}
	if d == a.stop {
		a.hits += by
	}
}

func (a *logic) Result() (types.Datum, error) {
	if a.n == 0 {
		return nil, nil
	}
	return (a.hits > 0) == a.stop, nil
}
