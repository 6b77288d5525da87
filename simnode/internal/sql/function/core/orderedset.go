package core

import (
	"math"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Order is how an ordered-set aggregate sorts by one of its arguments.
type Order struct{ Desc, NullsFirst bool }

func addOrderedSets(r *Registry) {
	bind := func(name string, fresh func(call Call, direct []types.Datum) Accumulator) {
		r.aggregates[name] = append(r.aggregates[name], aggregateOf{nil, Aggregate{Bind: func(call Call) NewAccumulator {
			return func(_ *Context, direct []types.Datum) Accumulator { return fresh(call, direct) }
		}}})
	}
	bind("percentile_cont", func(call Call, direct []types.Datum) Accumulator {
		return &percentile{at: direct[0], elem: call.Args[1], pick: between}
	})
	bind("percentile_disc", func(call Call, direct []types.Datum) Accumulator {
		return &percentile{at: direct[0], elem: call.Args[1], pick: exactly}
	})
	bind("mode", func(call Call, _ []types.Datum) Accumulator { return &mode{oid: call.Args[0]} })
	for name, result := range map[string]func(h *hypothetical) types.Datum{
		"rank":       func(h *hypothetical) types.Datum { return h.before + 1 },
		"dense_rank": func(h *hypothetical) types.Datum { return h.distinct + 1 },
		"percent_rank": func(h *hypothetical) types.Datum {
			if h.rows == 0 {
				return 0.0
			}
			return float64(h.before) / float64(h.rows)
		},
		"cume_dist": func(h *hypothetical) types.Datum { return float64(h.before+h.equal+1) / float64(h.rows+1) },
	} {
		bind(name, func(call Call, direct []types.Datum) Accumulator {
			return &hypothetical{call: call, row: direct, result: result}
		})
	}
}

// percentile keeps the values, which come in order. at is a fraction or an array of them.
type percentile struct {
	at     types.Datum
	elem   types.OID
	pick   func(sorted []types.Datum, at float64) (types.Datum, error)
	sorted []types.Datum
}

func (a *percentile) Add(args []types.Datum) error {
	if args[0] != nil {
		a.sorted = append(a.sorted, args[0])
	}
	return nil
}

func (a *percentile) Result() (types.Datum, error) {
	switch at := a.at.(type) {
	case float64:
		return a.one(at)
	case *types.Array:
		if len(a.sorted) == 0 {
			return nil, nil
		}
		out := &types.Array{Elem: a.elem, Dims: at.Dims, Items: make([]types.Datum, len(at.Items))}
		for i, d := range at.Items {
			if d == nil {
				continue
			}
			var err error
			if out.Items[i], err = a.one(d.(float64)); err != nil {
				return nil, err
			}
		}
		return out, nil
	}
	return nil, nil
}

func (a *percentile) one(at float64) (types.Datum, error) {
	if !(at >= 0 && at <= 1) {
		return nil, sqlerr.New("22003", "percentile value %s is not between 0 and 1", strconv.FormatFloat(at, 'g', 6, 64))
	}
	if len(a.sorted) == 0 {
		return nil, nil
	}
	return a.pick(a.sorted, at)
}

// between interpolates between the two nearest values.
func between(sorted []types.Datum, at float64) (types.Datum, error) {
	place := at * float64(len(sorted)-1)
	low, high := math.Floor(place), math.Ceil(place)
	if low == high {
		return sorted[int(low)], nil
	}
	if x, ok := sorted[int(low)].(interval.Interval); ok {
		step, err := sorted[int(high)].(interval.Interval).Sub(x)
		if err == nil {
			step, err = step.Mul(place - low)
		}
		if err != nil {
			return nil, err
		}
		return x.Add(step)
	}
	x, y := sorted[int(low)].(float64), sorted[int(high)].(float64)
	return x + float64((place-low)*(y-x)), nil
}

// exactly gives the first value that as large a part of all reaches.
func exactly(sorted []types.Datum, at float64) (types.Datum, error) {
	return sorted[max(int(math.Ceil(at*float64(len(sorted))))-1, 0)], nil
}

// mode is the most frequent value, the first one of several.
type mode struct {
	oid        types.OID
	last, best types.Datum
	run, most  int
}

func (a *mode) Add(args []types.Datum) error {
	d := args[0]
	if d == nil {
		return nil
	}
	if a.last == nil || types.Compare(a.last, d, a.oid) != 0 {
		a.last, a.run = d, 0
	}
	if a.run++; a.run > a.most {
		a.best, a.most = a.last, a.run
	}
	return nil
}

func (a *mode) Result() (types.Datum, error) { return a.best, nil }

// hypothetical counts the rows around one that isn't there.
type hypothetical struct {
	call                          Call
	row                           []types.Datum
	result                        func(h *hypothetical) types.Datum
	rows, before, equal, distinct int64
	last                          []types.Datum
}

func (h *hypothetical) Add(args []types.Datum) error {
	h.rows++
	switch n := h.compare(args, h.row); {
	case n < 0:
		h.before++
		if h.last == nil || h.compare(h.last, args) != 0 {
			h.distinct++
		}
		h.last = append(h.last[:0:0], args...)
	case n == 0:
		h.equal++
	}
	return nil
}

func (h *hypothetical) compare(a, b []types.Datum) int {
	for i, o := range h.call.Order {
		n := types.Compare(a[i], b[i], h.call.Args[len(b)+i])
		if n == 0 {
			continue
		}
		switch {
		case a[i] == nil || b[i] == nil:
			if o.NullsFirst {
				return -n
			}
		case o.Desc:
			return -n
		}
		return n
	}
	return 0
}

func (h *hypothetical) Result() (types.Datum, error) { return h.result(h), nil }
