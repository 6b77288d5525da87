package routine

import (
	"errors"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// flow says how to go on after a statement.
type flow struct {
	kind  flowKind
	label string // of EXIT and CONTINUE
}

type flowKind uint8

const (
	flowNext flowKind = iota
	flowExit
	flowContinue
	flowReturn
)

// runBody runs a function in PL/pgSQL.
func (a *activation) runBody() (types.Datum, error) {
	a.setFound(false)
	if a.trigger != nil {
		fillTrigger(a.trigger, a)
	}
	f, err := a.block(a.fn.body.Body)
	if err != nil {
		return nil, a.leaving(err)
	}
	if f.kind != flowReturn && !a.mayEnd() {
		a.place = place{}
		what := "function"
		if a.trigger != nil {
			what = "trigger procedure"
		}
		return nil, a.leaving(sqlerr.New("2F005", "control reached end of %s without RETURN", what))
	}
	a.place = place{doing: "while casting return value to function's return type"}
	d, err := a.returned()
	if err != nil {
		return nil, a.leaving(err)
	}
	return d, nil
}

// mayEnd reports whether the function may end without RETURN.
func (a *activation) mayEnd() bool {
	f := a.fn
	return f.ReturnsSet || f.Result == types.VoidOID || f.Kind == 'p' || f.Result == eventTriggerOID || len(f.outputs()) > 0
}

func (a *activation) setFound(on bool) { a.vars[len(a.fn.params)] = on }

// block runs BEGIN … END.
func (a *activation) block(b *plpgsql.Block) (flow, error) {
	a.place.stmt = b
	for _, v := range b.Declared {
		a.place.line, a.place.doing = v.Line, "during statement block local variable initialization"
		if err := a.declare(v); err != nil {
			return flow{}, err
		}
	}
	a.place.line, a.place.doing = 0, ""
	var f flow
	var err error
	if b.Handlers == nil {
		f, err = a.all(b.Body)
	} else {
		f, err = a.guarded(b)
	}
	if err == nil && f.kind == flowExit && f.label != "" && f.label == b.Label {
		f = flow{}
	}
	return f, err
}

// declare gives a variable its first value.
func (a *activation) declare(v *plpgsql.Variable) error {
	meta := &a.fn.variables[v.Index]
	a.vars[v.Index] = nil
	if v.Cursor != nil {
		if a.values().Version < pgdata.V16 { // later, OPEN gives it a name of its own
			a.vars[v.Index] = types.CursorName(v.Name)
		}
		return nil
	}
	if v.Default == nil {
		_, err := a.checked(meta.typ, nil, nil)
		return err
	}
	d, from, err := a.expression(v.Default)
	if err != nil {
		return err
	}
	return a.store(v.Index, d, from)
}

// all runs statements until one changes the flow.
func (a *activation) all(list []plpgsql.Stmt) (flow, error) {
	if a.nesting >= maxNesting {
		return flow{}, sqlerr.TooDeep(maxNesting, "open blocks, conditions and loops in all running calls together")
	}
	a.nesting++
	defer func() { a.nesting-- }()
	for _, s := range list {
		if err := a.alive(); err != nil {
			return flow{}, err
		}
		around := a.place.stmt
		a.place.stmt = s
		f, err := a.one(s)
		if err != nil || f.kind != flowNext {
			return f, err
		}
		a.place.stmt = around
	}
	return flow{}, nil
}

// one runs a statement that steers the flow; the others change nothing about it.
func (a *activation) one(s plpgsql.Stmt) (flow, error) {
	switch s := s.(type) {
	case *plpgsql.Block:
		return a.block(s)
	case *plpgsql.If:
		for _, b := range s.Branches {
			if ok, err := a.condition(b.Cond); err != nil {
				return flow{}, err
			} else if ok {
				return a.all(b.Body)
			}
		}
		return a.all(s.Else)
	case *plpgsql.Case:
		return a.caseStmt(s)
	case *plpgsql.Loop:
		return a.loop(s)
	case *plpgsql.ForRange:
		return a.forRange(s)
	case *plpgsql.ForQuery:
		return a.forQuery(s)
	case *plpgsql.ForEach:
		return a.forEach(s)
	case *plpgsql.Exit:
		if s.When != nil {
			if ok, err := a.condition(s.When); err != nil || !ok {
				return flow{}, err
			}
		}
		if s.Continue {
			return flow{flowContinue, s.Label}, nil
		}
		return flow{flowExit, s.Label}, nil
	case *plpgsql.Return:
		return flow{kind: flowReturn}, a.returns(s)
	}
	return flow{}, a.simple(s)
}

func (a *activation) simple(s plpgsql.Stmt) error {
	switch s := s.(type) {
	case *plpgsql.Assign:
		d, from, err := a.expression(s.Value)
		if err != nil {
			return err
		}
		return a.assign(&s.Target, d, from)
	case *plpgsql.SQL:
		return a.sql(s)
	case *plpgsql.ReturnNext:
		return a.returnNext(s)
	case *plpgsql.ReturnQuery:
		return a.returnQuery(s)
	case *plpgsql.Raise:
		return a.raise(s)
	case *plpgsql.Assert:
		return a.assert(s)
	case *plpgsql.Diagnostics:
		return a.diagnostics(s)
	case *plpgsql.Open:
		return a.open(s)
	case *plpgsql.Fetch:
		return a.fetch(s)
	case *plpgsql.Close:
		return a.closeCursor(s)
	case *plpgsql.Transaction:
		return a.endTransaction(s)
	}
	return nil
}

// guarded runs a block with EXCEPTION: what its statements did is undone if one of the
// handlers takes their error.
func (a *activation) guarded(b *plpgsql.Block) (flow, error) {
	mark := a.tx.Savepoint()
	undo := func() {}
	if a.env.Host != nil {
		undo = a.env.Host.Mark()
	}
	a.guards++
	f, err := a.all(b.Body)
	a.guards--
	if err == nil {
		return f, nil
	}
	e := (*sqlerr.Error)(nil)
	if !errors.As(err, &e) || a.ctx.Err() != nil || e.Severity == "FATAL" || e.IsOwnLimit || e.EscapesHandlers(int(a.values().Version)) {
		return f, err
	}
	i := slices.IndexFunc(b.Handlers, func(h plpgsql.Handler) bool { return handles(h, e.Code) })
	if i < 0 {
		return f, err
	}
	a.tx.RollbackTo(mark)
	undo()
	if e.Missing != "" && a.env.Host != nil {
		a.env.Host.CaughtMissing(e.Missing)
	}
	caught := *e
	if again := (*thrown)(nil); !errors.As(err, &again) {
		caught.Where = joinLines(e.Where, a.runner.context())
	}
	a.place.line, a.place.doing, a.place.stmt = 0, "", b
	a.vars[b.State.Index], a.vars[b.Message.Index] = caught.Code, caught.Message
	a.handled = append(a.handled, &caught)
	defer func() { a.handled = a.handled[:len(a.handled)-1] }()
	return a.all(b.Handlers[i].Body)
}

// handles reports whether one of a handler's conditions covers a SQLSTATE.
func handles(h plpgsql.Handler, code string) bool {
	for _, c := range h.Conditions {
		if c.Name == "others" {
			if code != "57014" && code != "P0004" {
				return true
			}
			continue
		}
		codes := []string{c.Code}
		if c.Name != "" {
			codes = plpgsql.Codes(c.Name)
		}
		for _, want := range codes {
			if want == code || want[2:] == "000" && want[:2] == code[:2] {
				return true
			}
		}
	}
	return false
}

// expression evaluates a piece of SQL and tells the type of its value.
func (a *activation) expression(e *plpgsql.Expr) (types.Datum, types.OID, error) {
	s, err := a.statementOf(e)
	if err != nil {
		return nil, 0, err
	}
	return a.value(s)
}

// condition evaluates an expression that must be a boolean; NULL counts as false.
func (a *activation) condition(e *plpgsql.Expr) (bool, error) {
	d, from, err := a.expression(e)
	if err != nil {
		return false, err
	}
	d, err = a.cast(d, from, types.Bool, types.NoTypmod)
	return d == true, err
}

// integer evaluates an expression as an int4, nil for NULL.
func (a *activation) integer(e *plpgsql.Expr) (types.Datum, error) {
	d, from, err := a.expression(e)
	if err != nil {
		return nil, err
	}
	return a.cast(d, from, types.Int4, types.NoTypmod)
}

// text evaluates an expression as text, nil for NULL.
func (a *activation) text(e *plpgsql.Expr) (*string, error) {
	d, from, err := a.expression(e)
	if err != nil || d == nil {
		return nil, err
	}
	if err := a.env.TextFits(d); err != nil {
		return nil, err
	}
	s := types.FormatTextIn(from, d, a.values())
	return &s, nil
}
