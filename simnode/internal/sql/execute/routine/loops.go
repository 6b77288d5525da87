package routine

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// round runs the body of a loop once. done ends the loop with f.
func (a *activation) round(body []plpgsql.Stmt, label string) (f flow, done bool, err error) {
	if err := a.alive(); err != nil {
		return flow{}, true, err
	}
	f, err = a.all(body)
	if err != nil {
		return f, true, err
	}
	mine := f.label == "" || f.label == label
	switch {
	case f.kind == flowExit && mine:
		return flow{}, true, nil
	case f.kind == flowContinue && mine, f.kind == flowNext:
		return flow{}, false, nil
	}
	return f, true, nil
}

func (a *activation) loop(s *plpgsql.Loop) (flow, error) {
	for {
		if s.Cond != nil {
			a.place.stmt = s
			if ok, err := a.condition(s.Cond); err != nil || !ok {
				return flow{}, err
			}
		}
		if f, done, err := a.round(s.Body, s.Label); done {
			return f, err
		}
	}
}

// bound evaluates a bound of an integer loop.
func (a *activation) bound(e *plpgsql.Expr, name string) (int64, error) {
	d, err := a.integer(e)
	if err != nil {
		return 0, err
	}
	if d == nil {
		return 0, sqlerr.New("22004", "%s of FOR loop cannot be null", name)
	}
	return int64(d.(int32)), nil
}

func (a *activation) forRange(s *plpgsql.ForRange) (flow, error) {
	from, err := a.bound(s.From, "lower bound")
	if err != nil {
		return flow{}, err
	}
	to, err := a.bound(s.To, "upper bound")
	if err != nil {
		return flow{}, err
	}
	by := int64(1)
	if s.By != nil {
		if by, err = a.bound(s.By, "BY value"); err != nil {
			return flow{}, err
		}
		if by <= 0 {
			return flow{}, sqlerr.New("22023", "BY value of FOR loop must be greater than zero")
		}
	}
	found := false
	var f flow
	for n := from; ; {
		if !s.Reverse && n > to || s.Reverse && n < to || n > math.MaxInt32 || n < math.MinInt32 {
			break
		}
		found = true
		a.vars[s.Variable.Index] = int32(n)
		var done bool
		if f, done, err = a.round(s.Body, s.Label); done {
			break
		}
		if s.Reverse {
			n -= by
		} else {
			n += by
		}
	}
	a.setFound(found)
	return f, err
}

// forQuery reads its query through a cursor: what the body writes doesn't change the rows.
func (a *activation) forQuery(s *plpgsql.ForQuery) (flow, error) {
	var c *cursor.Cursor
	var err error
	if s.Cursor == nil {
		c, err = a.openQuery(a.env.Open.NewName(), s.Source, plpgsql.Scroll{No: true})
	} else {
		if a.vars[s.Cursor.Index] == nil {
			defer func() { a.vars[s.Cursor.Index] = nil }()
		}
		if a.vars[s.Cursor.Index] == nil { // the name that it gets ends with the loop
			defer func() { a.vars[s.Cursor.Index] = nil }()
		}
		c, err = a.openVariable(plpgsql.Open{Cursor: s.Cursor, Args: s.Args})
	}
	if err != nil {
		return flow{}, err
	}
	defer c.Close()
	c.Pinned = true
	f, found, err := a.overCursor(s, c)
	if err == nil && !found {
		err = a.into(s.Into, c.Columns, nil)
	}
	a.setFound(found)
	return f, err
}

// overCursor runs the rounds of a loop. Like PostgreSQL it fetches 10 rows and then 50 at a time,
// unless the body can see the cursor's position or end the transaction.
func (a *activation) overCursor(s *plpgsql.ForQuery, c *cursor.Cursor) (f flow, found bool, err error) {
	count, later := int64(10), int64(50)
	if s.Cursor != nil || a.mayEndTransaction() {
		count, later = 1, 1
	}
	var rows []types.Row
	keep := func(row types.Row) error { rows = append(rows, row); return nil }
	for ; ; count, rows = later, rows[:0] {
		a.place.stmt = s
		if n, err := c.Fetch(a.ctx, ast.Fetch{From: ast.FetchForward, Count: count}, keep); err != nil || n == 0 {
			return flow{}, found, err
		}
		for _, row := range rows {
			a.place.stmt, found = s, true
			if err := a.into(s.Into, c.Columns, row); err != nil {
				return flow{}, true, err
			}
			if f, done, err := a.round(s.Body, s.Label); done {
				return f, true, err
			}
		}
	}
}

func (a *activation) forEach(s *plpgsql.ForEach) (flow, error) {
	d, from, err := a.expression(s.Array)
	if err != nil {
		return flow{}, err
	}
	if d == nil {
		return flow{}, sqlerr.New("22004", "FOREACH expression must not be null")
	}
	array, ok := d.(*types.Array)
	switch {
	case !ok:
		return flow{}, sqlerr.New("42804", "FOREACH expression must yield an array, not type %s", a.values().Format(from, types.NoTypmod))
	case s.Slice > len(array.Dims):
		return flow{}, sqlerr.New("2202E", "slice dimension (%d) is out of the valid range 0..%d", s.Slice, len(array.Dims))
	}
	size := 1
	if s.Slice > 0 {
		for _, dim := range array.Dims[len(array.Dims)-s.Slice:] {
			size *= int(dim.Length)
		}
	}
	var f flow
	for i := 0; i < len(array.Items); i += size {
		item, oid := array.Items[i], array.Elem
		if s.Slice > 0 {
			item, oid = &types.Array{Elem: array.Elem, Dims: array.Dims[len(array.Dims)-s.Slice:], Items: array.Items[i : i+size]}, from
		}
		a.place.stmt = s
		if err = a.assignItem(s.Into, item, oid); err != nil {
			break
		}
		var done bool
		if f, done, err = a.round(s.Body, s.Label); done {
			break
		}
	}
	a.setFound(len(array.Items) > 0)
	return f, err
}

func (a *activation) caseStmt(s *plpgsql.Case) (flow, error) {
	if s.Value != nil {
		d, from, err := a.expression(s.Value)
		if err != nil {
			return flow{}, err
		}
		held := &a.fn.variables[s.Held.Index]
		if held.typ != from { // statements that read it are prepared anew
			held.typ = from
			for _, b := range s.Branches {
				delete(a.fn.statements, b.Cond)
			}
		}
		a.vars[s.Held.Index] = d
	}
	for _, b := range s.Branches {
		if ok, err := a.condition(b.Cond); err != nil {
			return flow{}, err
		} else if ok {
			return a.all(b.Body)
		}
	}
	if !s.HasElse {
		return flow{}, sqlerr.New("20000", "case not found").WithHint("CASE statement is missing ELSE part.")
	}
	return a.all(s.Else)
}

// assignItem gives an element to the target of FOREACH, or its fields to several targets.
func (a *activation) assignItem(targets []plpgsql.Target, item types.Datum, oid types.OID) error {
	if len(targets) == 1 {
		return a.assign(&targets[0], item, oid)
	}
	if item == nil {
		return a.into(targets, nil, nil)
	}
	record, ok := item.(*types.Record)
	if !ok {
		return sqlerr.New("42804", "cannot assign non-composite value to a row variable")
	}
	columns := make([]dml.Column, len(record.Fields))
	for i, f := range record.Fields {
		columns[i].Type = f.Type
	}
	return a.into(targets, columns, record.Values)
}
