package core

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/bitstring"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/money"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func addCollectors(r *Registry) {
	r.aggregates["array_agg"] = []aggregateOf{{nil, Aggregate{Bind: func(call Call) NewAccumulator {
		return func(*Context, []types.Datum) Accumulator {
			return &collect{elem: call.Elem, nested: call.Args[0] == call.Result}
		}
	}}}}
	r.aggregate("any_value", types.AnyElement, func() Accumulator {
		return &folded{op: func(first, _ types.Datum) (types.Datum, error) { return first, nil }}
	})
	r.aggregateOfTwo("string_agg", types.Text, types.Text, func() Accumulator { return &joined{} })
	r.aggregateOfTwo("string_agg", types.Bytea, types.Bytea, func() Accumulator { return &joined{bytes: true} })
	for _, oid := range []types.OID{types.Int2, types.Int4, types.Int8} {
		for name, op := range map[string]func(a, b int64) int64{
			"bit_and": func(a, b int64) int64 { return a & b },
			"bit_or":  func(a, b int64) int64 { return a | b },
			"bit_xor": func(a, b int64) int64 { return a ^ b },
		} {
			r.aggregate(name, oid, func() Accumulator {
				return &folded{op: func(a, b types.Datum) (types.Datum, error) { return toInteger(op(toInt64(a), toInt64(b)), oid) }}
			})
		}
	}
	for name, op := range map[string]func(a, b byte) byte{
		"AND": func(a, b byte) byte { return a & b },
		"OR":  func(a, b byte) byte { return a | b },
		"XOR": func(a, b byte) byte { return a ^ b },
	} {
		r.aggregate("bit_"+strings.ToLower(name), types.Bit, func() Accumulator {
			return &folded{op: func(a, b types.Datum) (types.Datum, error) {
				v, err := bitstring.Map(name, a.(bitstring.Bits), b.(bitstring.Bits), op)
				return v, err
			}}
		})
	}
	r.aggregate("sum", types.Money, func() Accumulator {
		return &folded{op: func(a, b types.Datum) (types.Datum, error) {
			sum, ok := interval.AddInt(int64(a.(money.Money)), int64(b.(money.Money)))
			if !ok {
				return nil, types.OutOfRange(types.Money)
			}
			return money.Money(sum), nil
		}}
	})
	r.aggregate("sum", types.Float4, func() Accumulator { return &folded{op: addFloat4} })
	r.aggregate("avg", types.Float4, func() Accumulator { return &sumFloat{average: true} })
	// Those without a Go type of their own come in as types.Value.
	for _, name := range []string{
		"bpchar", "time", "interval", "timetz", "anyarray", "tid", "pg_lsn", "anyenum", "xid8", "float4", "money", "inet",
	} {
		oid, _ := types.ByName(name)
		r.aggregate("min", oid, func() Accumulator { return &extreme{oid: oid, sign: -1} })
		r.aggregate("max", oid, func() Accumulator { return &extreme{oid: oid, sign: 1} })
	}
}

// aggregateOfTwo adds an aggregate of two arguments.
func (r *Registry) aggregateOfTwo(name string, first, second types.OID, fresh func() Accumulator) {
	r.aggregates[name] = append(r.aggregates[name], aggregateOf{
		[]types.OID{first, second}, Aggregate{New: func(*Context, []types.Datum) Accumulator { return fresh() }},
	})
}

// collect is array_agg, NULLs included. nested means that the inputs are arrays.
type collect struct {
	elem   types.OID
	nested bool
	items  []types.Datum
}

func (a *collect) Add(args []types.Datum) error {
	a.items = append(a.items, args[0])
	if a.nested { // a wrong array is found where it comes
		return types.Stackable(a.items)
	}
	return nil
}

func (a *collect) Result() (types.Datum, error) {
	switch {
	case len(a.items) == 0:
		return nil, nil
	case a.nested:
		return types.Stack(a.elem, a.items), nil
	}
	return types.NewArray(a.elem, a.items[:len(a.items):len(a.items)]), nil
}

// joined is string_agg. The first delimiter isn't used.
type joined struct {
	bytes bool
	any   bool
	text  []byte
}

func (a *joined) Add(args []types.Datum) error {
	if args[0] == nil {
		return nil
	}
	if a.any {
		if err := a.append(args[1]); err != nil {
			return err
		}
	}
	a.any = true
	return a.append(args[0])
}

// maxJoined is what a string buffer of PostgreSQL holds.
const maxJoined = 1<<30 - 2

func (a *joined) append(d types.Datum) error {
	var more int
	switch v := d.(type) {
	case string:
		more = len(v)
	case []byte:
		more = len(v)
	}
	if len(a.text)+more > maxJoined {
		return sqlerr.New("54000", "out of memory").
			WithDetail("Cannot enlarge string buffer containing %d bytes by %d more bytes.", len(a.text), more)
	}
	switch v := d.(type) {
	case string:
		a.text = append(a.text, v...)
	case []byte:
		a.text = append(a.text, v...)
	}
	return nil
}

func (a *joined) Result() (types.Datum, error) {
	switch {
	case !a.any:
		return nil, nil
	case a.bytes:
		return append([]byte{}, a.text...), nil
	}
	return string(a.text), nil
}

// folded puts all values that aren't NULL together with one operation.
type folded struct {
	op    func(a, b types.Datum) (types.Datum, error)
	sofar types.Datum
}

func (a *folded) Add(args []types.Datum) error {
	d := args[0]
	switch {
	case d == nil:
		return nil
	case a.sofar == nil:
		a.sofar = d
		return nil
	}
	var err error
	a.sofar, err = a.op(a.sofar, d)
	return err
}

func (a *folded) Result() (types.Datum, error) { return a.sofar, nil }
