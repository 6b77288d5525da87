package jsons

import (
	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonpath"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// pathRun runs a path. The fields behind current change on the way down and are put back.
type pathRun struct {
	c      *core.Context
	effort core.Effort
	path   *jsonpath.Path
	root   *jsonb.Value
	vars   *jsonb.Value // nil without any
	silent bool
	zones  bool // times may be compared by the session's time zone
	lax    bool
	// times are the values of the items that .datetime() made; the items are strings.
	times map[*jsonb.Value]types.Datum

	current *jsonb.Value // @
	ignore  bool         // structural errors give nothing
	last    int          // the size of the array whose subscripts are computed, -1 outside
	// base is the object by which .keyvalue() numbers objects, and baseID its own number;
	// objects is the next number.
	base            *jsonb.Value
	baseID, objects int64
}

// sink takes the items that a step gives.
type sink = func(v *jsonb.Value) error

// next hands an item to the step behind n.
func (r *pathRun) next(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if n.Next == nil {
		return yield(v)
	}
	return r.each(n.Next, v, r.lax, yield)
}

// each applies a step to an item. With unwrap an array stands for its elements where a step
// can't take arrays.
func (r *pathRun) each(n *jsonpath.Node, v *jsonb.Value, unwrap bool, yield sink) error {
	if err := r.effort.Spend(r.c, 1); err != nil {
		return err
	}
	if n.Op >= jsonpath.Or {
		result, err := r.test(n, v)
		if err != nil {
			return err
		}
		return r.next(n, result.value(), yield)
	}
	if unwrap && v.Kind == jsonb.Array && takesElements(n) {
		return r.deep(n, v, levels{1, 1}, false, false, yield)
	}
	switch n.Op {
	case jsonpath.Key:
		return r.member(n, v, yield)
	case jsonpath.AnyKey:
		if v.Kind != jsonb.Object {
			return r.structural("2203C", "jsonpath wildcard member accessor can only be applied to an object")
		}
		return r.deep(n.Next, v, levels{1, 1}, false, r.lax, yield)
	case jsonpath.AnyArray:
		switch {
		case v.Kind == jsonb.Array:
			return r.deep(n.Next, v, levels{1, 1}, false, r.lax, yield)
		case r.lax:
			return r.next(n, v, yield)
		}
		return r.structural("22039", "jsonpath wildcard array accessor can only be applied to an array")
	case jsonpath.Index:
		return r.subscripts(n, v, yield)
	case jsonpath.Any:
		return r.anyLevel(n, v, yield)
	case jsonpath.Filter:
		kept := r.current
		r.current = v
		result, err := r.test(n.Left, v)
		r.current = kept
		if err != nil || result != isTrue {
			return err
		}
		return r.next(n, v, yield)
	case jsonpath.Method:
		return r.method(n, v, yield)
	case jsonpath.Datetime:
		return r.datetime(n, v, yield)
	case jsonpath.Conversion:
		item, err := r.convert(n, v)
		if err != nil {
			return err
		}
		return r.next(n, item, yield)
	case jsonpath.Plus, jsonpath.Minus:
		return r.sign(n, v, yield)
	case jsonpath.Add, jsonpath.Sub, jsonpath.Mul, jsonpath.Div, jsonpath.Mod:
		return r.arithmetic(n, v, yield)
	}
	base, baseID := r.base, r.baseID
	item, err := r.literal(n)
	if err == nil {
		err = r.next(n, item, yield)
	}
	r.base, r.baseID = base, baseID
	return err
}

// takesElements reports whether a lax path applies a step to an array's elements.
func takesElements(n *jsonpath.Node) bool {
	switch n.Op {
	case jsonpath.Key, jsonpath.AnyKey, jsonpath.Filter, jsonpath.Datetime, jsonpath.Conversion:
		return true
	case jsonpath.Method:
		return n.Str != "size" && n.Str != "type"
	}
	return false
}

// literal gives what doesn't depend on the item.
func (r *pathRun) literal(n *jsonpath.Node) (*jsonb.Value, error) {
	switch n.Op {
	case jsonpath.Root:
		r.base, r.baseID = r.root, 0
		return r.root, nil
	case jsonpath.Current:
		return r.current, nil
	case jsonpath.Last:
		return jsonb.NewNumber(types.DecimalFromInt(int64(r.last - 1))), nil
	case jsonpath.True, jsonpath.False:
		return jsonb.NewBool(n.Op == jsonpath.True), nil
	case jsonpath.Number:
		return jsonb.NewNumber(n.Num), nil
	case jsonpath.String:
		return jsonb.NewString(n.Str), nil
	case jsonpath.Variable:
		if r.vars != nil {
			if v := r.vars.Field(n.Str); v != nil {
				r.base, r.baseID = r.vars, 1
				return v, nil
			}
		}
		return nil, sqlerr.New("42704", "could not find jsonpath variable \"%s\"", n.Str)
	}
	return &jsonb.Value{}, nil
}

// structural is an error that a lax path ignores.
func (r *pathRun) structural(code, format string, args ...any) error {
	if r.ignore {
		return nil
	}
	return soft(code, format, args...)
}

func (r *pathRun) member(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if v.Kind != jsonb.Object {
		return r.structural("2203A", "jsonpath member accessor can only be applied to an object")
	}
	if item := v.Field(n.Str); item != nil {
		return r.next(n, item, yield)
	}
	return r.structural("2203A", "JSON object does not contain key \"%s\"", n.Str)
}

// levels are those of **.
type levels struct{ first, last uint32 }

// deep applies a step, or nothing if n is nil, to what lies at some levels below v.
func (r *pathRun) deep(n *jsonpath.Node, v *jsonb.Value, at levels, ignore, unwrap bool, yield sink) error {
	return r.below(n, v, 1, at, ignore, unwrap, yield)
}

func (r *pathRun) below(n *jsonpath.Node, v *jsonb.Value, level uint32, at levels, ignore, unwrap bool, yield sink) error {
	if level > at.last || v.IsScalar() {
		return nil
	}
	if err := r.effort.Spend(r.c, len(v.Items)); err != nil {
		return err
	}
	for _, item := range v.Items {
		leaves := at.first == jsonpath.AnyLevel && at.last == jsonpath.AnyLevel && item.IsScalar()
		if level >= at.first || leaves {
			if err := r.below1(n, item, ignore, unwrap, yield); err != nil {
				return err
			}
		}
		if level < at.last {
			if err := r.below(n, item, level+1, at, ignore, unwrap, yield); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *pathRun) below1(n *jsonpath.Node, item *jsonb.Value, ignore, unwrap bool, yield sink) error {
	if n == nil {
		return yield(item)
	}
	kept := r.ignore
	r.ignore = kept || ignore
	err := r.each(n, item, unwrap, yield)
	r.ignore = kept
	return err
}

func (r *pathRun) anyLevel(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if n.First == 0 {
		kept := r.ignore
		r.ignore = true
		err := r.next(n, v, yield)
		r.ignore = kept
		if err != nil {
			return err
		}
	}
	return r.deep(n.Next, v, levels{n.First, n.Last}, true, r.lax, yield)
}

func (r *pathRun) subscripts(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	if v.Kind != jsonb.Array && !r.lax {
		return r.structural("22039", "jsonpath array accessor can only be applied to an array")
	}
	items := []*jsonb.Value{v}
	if v.Kind == jsonb.Array {
		items = v.Items
	}
	kept := r.last
	r.last = len(items)
	defer func() { r.last = kept }()
	for _, s := range n.Subscripts {
		from, err := r.index(s.From, v)
		if err != nil {
			return err
		}
		to := from
		if s.To != nil {
			if to, err = r.index(s.To, v); err != nil {
				return err
			}
		}
		if !r.ignore && (from < 0 || from > to || to >= len(items)) {
			return soft("22033", "jsonpath array subscript is out of bounds")
		}
		for i := max(from, 0); i <= min(to, len(items)-1); i++ {
			if err := r.next(n, items[i], yield); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *pathRun) index(n *jsonpath.Node, v *jsonb.Value) (int, error) {
	list, err := r.collect(n, v, false)
	if err != nil {
		return 0, err
	}
	if len(list) != 1 || list[0].Kind != jsonb.Number {
		return 0, soft("22033", "jsonpath array subscript is not a single numeric value")
	}
	i, err := types.Cast(decimal.Trunc(list[0].Num, 0), types.Numeric, types.Int4, types.NoTypmod, types.Explicit, types.Env{})
	if err != nil {
		return 0, soft("22033", "jsonpath array subscript is out of integer range")
	}
	return int(i.(int32)), nil
}

// collect gives all items of an expression; with unwrap a lax path has the elements of
// arrays in their place.
func (r *pathRun) collect(n *jsonpath.Node, v *jsonb.Value, unwrap bool) ([]*jsonb.Value, error) {
	var out []*jsonb.Value
	err := r.each(n, v, r.lax, func(item *jsonb.Value) error {
		room := cap(out)
		if unwrap && r.lax && item.Kind == jsonb.Array {
			out = append(out, item.Items...)
		} else {
			out = append(out, item)
		}
		if cap(out) == room {
			return nil
		}
		return r.c.Fits(4 * memory.DatumBytes * int64(cap(out))) // the list grows by copying, and becomes rows
	})
	return out, err
}

func (r *pathRun) sign(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	list, err := r.collect(n.Left, v, true)
	if err != nil {
		return err
	}
	for _, item := range list {
		if item.Kind != jsonb.Number {
			return soft("2203B", "operand of unary jsonpath operator %s is not a numeric value", n.Op)
		}
		if n.Op == jsonpath.Minus {
			d, err := r.numeric("numeric_uminus", item.Num)
			if err != nil {
				return err
			}
			item = jsonb.NewNumber(d)
		}
		if err := r.next(n, item, yield); err != nil {
			return err
		}
	}
	return nil
}

var arithmeticFunctions = map[jsonpath.Op]string{
	jsonpath.Add: "numeric_add", jsonpath.Sub: "numeric_sub", jsonpath.Mul: "numeric_mul",
	jsonpath.Div: "numeric_div", jsonpath.Mod: "numeric_mod",
}

func (r *pathRun) arithmetic(n *jsonpath.Node, v *jsonb.Value, yield sink) error {
	var sides [2]*apd.Decimal
	var lists [2][]*jsonb.Value
	for i, side := range []*jsonpath.Node{n.Left, n.Right} {
		var err error
		if lists[i], err = r.collect(side, v, true); err != nil {
			return err
		}
	}
	for i, name := range []string{"left", "right"} {
		if len(lists[i]) != 1 || lists[i][0].Kind != jsonb.Number {
			return soft("22038", "%s operand of jsonpath operator %s is not a single numeric value", name, n.Op)
		}
		sides[i] = lists[i][0].Num
	}
	d, err := r.numeric(arithmeticFunctions[n.Op], sides[0], sides[1])
	if err != nil {
		return softError{err}
	}
	return r.next(n, jsonb.NewNumber(d), yield)
}
