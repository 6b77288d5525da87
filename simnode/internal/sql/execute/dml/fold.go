package dml

import (
	"errors"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// checkConstants computes the constant parts of expressions and returns the first error.
func checkConstants(es []tree.Expr, c *core.Context, values types.Env, params []types.Datum) error {
	fo := &folder{c: c, values: values, params: params, held: make(map[int]types.Datum)}
	for _, e := range es {
		if _, _, err := fo.fold(e); err != nil {
			return err
		}
	}
	return nil
}

// foldCandidates keeps the expressions that have a constant part which could fail.
func foldCandidates(c tree.Command) []tree.Expr {
	var out []tree.Expr
	tree.Expressions(c, func(e tree.Expr) {
		if e != nil && tree.Any(e, canFail) {
			out = append(out, e)
		}
	})
	return out
}

func canFail(e tree.Expr) bool {
	switch c := e.(type) {
	case *tree.Call:
	case *tree.Cast:
		// Fitting a parameter to its column is left to the run.
		if p, ok := c.Arg.(*tree.Param); ok && p.T == c.To {
			return false
		}
	default:
		return false
	}
	return !tree.Any(e, func(e tree.Expr) bool {
		switch e.(type) {
		case *tree.Column, *tree.WholeRow, *tree.AggRef, *tree.GroupRef, *tree.GroupingRef, *tree.WindowRef,
			*tree.SetRef, *tree.Nextval, *tree.Subquery:
			return true
		}
		return false
	})
}

// folder computes what can be known of an expression without a row.
type folder struct {
	c      *core.Context
	values types.Env
	params []types.Datum
	held   map[int]types.Datum // held values that are known
}

func (fo *folder) fold(e tree.Expr) (d types.Datum, known bool, err error) {
	switch e := e.(type) {
	case *tree.Const:
		return e.Value, true, nil
	case *tree.Param:
		return fo.params[e.N-1], true, nil
	case *tree.Held:
		d, known = fo.held[e.Slot]
		return d, known, nil
	case *tree.Logic:
		return fo.logic(e)
	case *tree.Coalesce:
		return fo.coalesce(e)
	case *tree.Case:
		return fo.caseExpr(e)
	case *tree.Call:
		return fo.call(e)
	case *tree.Cast:
		return fo.cast(e)
	}
	for _, c := range tree.Children(e) {
		if _, _, err := fo.fold(c); err != nil {
			return nil, false, err
		}
	}
	return nil, false, nil
}

// all folds several expressions; known if each of them is.
func (fo *folder) all(es []tree.Expr) (ds []types.Datum, known, hasNull bool, err error) {
	known = true
	for _, e := range es {
		d, k, err := fo.fold(e)
		if err != nil {
			return nil, false, false, err
		}
		known, hasNull = known && k, hasNull || k && d == nil
		ds = append(ds, d)
	}
	return ds, known, hasNull, nil
}

func (fo *folder) call(e *tree.Call) (types.Datum, bool, error) {
	ds, known, hasNull, err := fo.all(e.Args)
	if err != nil || e.Fn.Rows != nil || hasNull && e.Fn.Strict {
		return nil, err == nil && hasNull, err
	}
	if !known || e.Fn.Volatility != core.Immutable {
		return nil, false, nil
	}
	if fo.c.Catalog == nil && (e.Fn.OID >= catalog.FirstUserOID || slices.ContainsFunc(ds, namesUsersObject)) {
		return nil, false, nil // what a user has made needs the transaction, which only Run has
	}
	var d types.Datum
	switch {
	case e.Fn.Two == nil:
		d, err = e.Fn.Fn(fo.c, ds)
	case len(ds) == 1:
		d, err = e.Fn.Two(fo.c, ds[0], nil)
	default:
		d, err = e.Fn.Two(fo.c, ds[0], ds[1])
	}
	if refusal, ok := errors.AsType[*sqlerr.Error](err); ok && refusal.Code == "0A000" {
		// An immutable function may read the catalogs, as acldefault does for names. And what only the
		// simulator lacks mustn't fail the statement before a row needs it.
		if fo.c.Catalog == nil || strings.Contains(refusal.Message, sqlerr.RealServerAdvice) {
			return nil, false, nil
		}
	}
	return d, err == nil, err
}

func namesUsersObject(d types.Datum) bool {
	o, ok := d.(types.Object)
	return ok && o.OID >= catalog.FirstUserOID
}

func (fo *folder) cast(e *tree.Cast) (types.Datum, bool, error) {
	d, known, err := fo.fold(e.Arg)
	if err != nil || !known {
		return nil, false, err
	}
	if e.To >= catalog.FirstUserOID {
		return nil, false, nil // as in PostgreSQL, whose users' types may change before the run
	}
	// Casts of times and classes depend on the session: they are stable only.
	for _, t := range []types.OID{e.To, e.Arg.Type()} {
		if t == types.Timestamptz || t == types.TimestampOID || types.IsObject(t) {
			return nil, false, nil
		}
	}
	if err := fo.c.CastFits(d, e.To); err != nil {
		return nil, false, err
	}
	d, err = eval.CastValue(e, d, fo.values)
	return d, err == nil, err
}

func (fo *folder) logic(e *tree.Logic) (types.Datum, bool, error) {
	result, known := types.Datum(!e.Or), true
	for _, a := range e.Args {
		d, k, err := fo.fold(a)
		if err != nil {
			return nil, false, err
		}
		switch {
		case !k:
			known = false
		case d == e.Or:
			return d, true, nil
		case d == nil:
			result = nil
		}
	}
	return result, known, nil
}

func (fo *folder) coalesce(e *tree.Coalesce) (types.Datum, bool, error) {
	first := true
	for _, a := range e.Args {
		d, k, err := fo.fold(a)
		if err != nil {
			return nil, false, err
		}
		if k && d != nil {
			return d, first, nil
		}
		first = first && k
	}
	return nil, first, nil
}

// caseExpr drops branches that cannot be reached, and stops at one that always is.
func (fo *folder) caseExpr(e *tree.Case) (types.Datum, bool, error) {
	if e.Arg != nil {
		d, k, err := fo.fold(e.Arg)
		if err != nil {
			return nil, false, err
		}
		if k {
			fo.held[e.Slot] = d
		}
	}
	sure := true
	for _, w := range e.Whens {
		cond, k, err := fo.fold(w.Cond)
		if err != nil {
			return nil, false, err
		}
		if k && cond != true {
			continue
		}
		d, known, err := fo.fold(w.Result)
		if err != nil {
			return nil, false, err
		}
		if k {
			return d, known && sure, nil
		}
		sure = false
	}
	if e.Else == nil {
		return nil, sure, nil
	}
	d, known, err := fo.fold(e.Else)
	return d, known && sure, err
}
