package routine

import (
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// statementOf gives a piece of SQL ready to be prepared.
func (a *activation) statementOf(e *plpgsql.Expr) (*statement, error) {
	if s := a.fn.statements[e]; s != nil {
		return s, nil
	}
	stmts, err := a.env.Meaning(a.tx).Parse(e.SQL())
	if err != nil {
		return nil, err
	}
	if len(stmts) != 1 {
		return nil, sqlerr.New("42601", "syntax error at end of input")
	}
	s := &statement{node: stmts[0], text: e.Text, expression: e.Kind == plpgsql.ExprValue, scope: e.Scope}
	switch a.fn.body.Conflict {
	case "use_variable":
		s.precedence = analyze.VariableFirst
	case "use_column":
		s.precedence = analyze.ColumnFirst
	}
	a.fn.statements[e] = s
	return s, nil
}

// outcome is what a statement gave.
type outcome struct {
	columns []dml.Column // nil for one that gives no rows
	rows    []types.Row
	tag     string
}

// count is how many rows the statement was about.
func (o *outcome) count() int64 {
	n, err := strconv.ParseInt(o.tag[strings.LastIndexByte(o.tag, ' ')+1:], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// each prepares the statement of a source, or those of EXECUTE one by one, and calls use with it.
// A command of the session has no program.
func (a *activation) each(src plpgsql.Source, use func(s *statement, params []types.Datum) error) error {
	if src.Dynamic {
		return a.dynamic(src, use)
	}
	s, err := a.statementOf(src.Query)
	if err != nil {
		return err
	}
	if s.node.Kind.IsSession() {
		return use(s, nil)
	}
	params, err := a.prepare(s)
	if err != nil {
		return s.inside(err)
	}
	return use(s, params)
}

// query runs a statement or the text of one. A query stops after most rows, unless most is 0.
func (a *activation) query(src plpgsql.Source, most int) (*outcome, error) {
	out := &outcome{}
	return out, a.each(src, func(s *statement, params []types.Datum) error { return a.collect(s, params, most, out) })
}

// collect runs a prepared statement and keeps its rows in out.
func (a *activation) collect(s *statement, params []types.Datum, most int, out *outcome) (err error) {
	if s.node.Kind.IsSession() {
		result, err := a.utility(s.node)
		if err == nil {
			*out = *result
		}
		return s.inside(err)
	}
	*out = outcome{columns: s.program.Columns()}
	var held memory.Hold
	defer a.env.Memory.Release(&held)
	out.tag, err = a.execute(s, params, most, func(row types.Row) error {
		out.rows = append(out.rows, row)
		return a.env.Memory.Keep(&held, 2*memory.SliceBytes+memory.Row(row))
	})
	return err
}

func (a *activation) allRows(src plpgsql.Source) ([]dml.Column, []types.Row, error) {
	out, err := a.query(src, 0)
	if err != nil {
		return nil, nil, err
	}
	a.rowCount = int64(len(out.rows))
	return out.columns, out.rows, nil
}

// dynamic is EXECUTE.
func (a *activation) dynamic(src plpgsql.Source, use func(*statement, []types.Datum) error) error {
	text, err := a.text(src.Query)
	if err != nil {
		return err
	}
	if text == nil {
		return sqlerr.New("22004", "query string argument of EXECUTE is null")
	}
	var values []types.Datum
	var oids []types.OID
	for _, e := range src.Using {
		d, from, err := a.expression(e)
		if err != nil {
			return err
		}
		values, oids = append(values, d), append(oids, from)
	}
	stmts, err := a.env.Meaning(a.tx).Parse(a.env.Strings.Standard(*text))
	if err != nil {
		return (&statement{text: *text}).inside(err)
	}
	a.dynamics++
	defer func() { a.dynamics-- }()
	for _, node := range stmts {
		s, params := &statement{node: node, text: *text, several: len(stmts) > 1}, values
		values, oids := values, oids
		if n, ok := node.Node.(*ast.Execute); ok && a.env.Host != nil && !a.fn.fixed() {
			if s.node, oids, err = a.env.Host.Prepared(n.Name); err == nil {
				values, err = dml.EvalArgs(a.ctx, a.env, a.tx, n.Name, n.Args, oids)
			}
			if err != nil {
				return s.inside(err)
			}
		}
		if !s.node.Kind.IsSession() {
			err := a.ready(s, func() (_ dml.Statement, err error) {
				params, err = a.compileDynamic(s, values, oids)
				return s.program, err
			})
			if err != nil {
				return s.inside(err)
			}
			params = params[:min(len(params), len(s.program.ParamTypes()))]
		}
		if err := use(s, params); err != nil {
			return err
		}
	}
	return nil
}

// compileDynamic prepares a statement of EXECUTE, and makes its parameters of the values of USING.
func (a *activation) compileDynamic(s *statement, using []types.Datum, oids []types.OID) (_ []types.Datum, err error) {
	s.node.Params = min(s.node.Params, len(using))
	if e := a.trigger; e == nil || e.Trigger.Old+e.Trigger.New == "" {
		s.program, err = a.env.Prepare(a.env, a.tx, s.node, oids)
		return using, err
	}
	b, before := &dynamicBinder{activation: a, of: s, using: using, oids: oids, numbers: map[string]int{}}, a.env.Variables
	a.env.Variables = b
	s.program, err = a.env.Prepare(a.env, a.tx, s.node, nil)
	a.env.Variables = before
	return b.found, err
}

// dynamicBinder shows EXECUTE the values of USING and the transition tables of a trigger, but no
// variables.
type dynamicBinder struct {
	binder
	using, found []types.Datum
	oids         []types.OID
	numbers      map[string]int // of those of using that are in found
}

// Find implements analyze.Variables.
func (b *dynamicBinder) Find(names []string) (*analyze.Variable, error) {
	for i, oid := range b.oids {
		if names[0] != "$"+strconv.Itoa(i+1) {
			continue
		}
		if b.numbers[names[0]] == 0 {
			b.found = append(b.found, b.using[i])
			b.numbers[names[0]] = len(b.found)
		}
		return &analyze.Variable{N: b.numbers[names[0]], Type: oid, TypMod: types.NoTypmod}, nil
	}
	return nil, nil
}

// Rows implements analyze.Variables.
func (b *dynamicBinder) Rows(name string) *analyze.Variable {
	v := b.binder.Rows(name)
	if v != nil {
		b.found = append(b.found, b.transition(name))
		v.N = len(b.found)
	}
	return v
}

// utility runs what a session otherwise carries out itself.
func (a *activation) utility(stmt ast.Statement) (*outcome, error) {
	switch {
	case stmt.Kind == ast.KindTransaction:
		return nil, sqlerr.New("0A000", "unsupported transaction command in PL/pgSQL")
	case a.fn.fixed():
		return nil, sqlerr.New("0A000", "%s is not allowed in a non-volatile function", commandName(stmt))
	case a.env.Host == nil:
		return nil, sqlerr.Unsupported(commandName(stmt) + " in a function")
	}
	columns, rows, tag, err := a.env.Host.Utility(a.ctx, stmt)
	return &outcome{columns, rows, tag}, err
}

// sql is a statement of SQL, PERFORM and EXECUTE.
func (a *activation) sql(s *plpgsql.SQL) error {
	most := 0
	if s.Into != nil && !s.Source.Dynamic {
		if most = 1; s.Strict {
			most = 2
		}
	}
	out, err := a.query(s.Source, most)
	if err != nil {
		return err
	}
	a.rowCount = out.count()
	if !s.Source.Dynamic && (out.columns != nil || a.rowCount > 0 || out.isModification()) {
		a.setFound(a.rowCount > 0)
	}
	if s.Name == "CALL" && out.columns != nil {
		targets, err := a.outputsOf(a.fn.statements[s.Source.Query])
		if err != nil || targets == nil {
			return err
		}
		return a.into(targets, out.columns, out.rows[0])
	}
	if s.Into == nil {
		if out.columns == nil || s.Source.Dynamic || s.Name != "SQL statement" {
			return nil
		}
		err := sqlerr.New("42601", "query has no destination for result data")
		if strings.HasPrefix(out.tag, "SELECT") {
			return err.WithHint("If you want to discard the results of a SELECT, use PERFORM instead.")
		}
		return err
	}
	if out.columns == nil {
		return sqlerr.New("42601", "INTO used with a command that cannot return data")
	}
	single := s.Strict || out.isModification() && !s.Source.Dynamic
	switch {
	case len(out.rows) == 0 && s.Strict:
		return sqlerr.New("P0002", "query returned no rows")
	case len(out.rows) == 0:
		return a.into(s.Into, out.columns, nil)
	case len(out.rows) > 1 && single:
		return sqlerr.New("P0003", "query returned more than one row").
			WithHint("Make sure the query returns a single row, or use LIMIT 1.")
	}
	return a.into(s.Into, out.columns, out.rows[0])
}

func (o *outcome) isModification() bool {
	for _, name := range []string{"INSERT", "UPDATE", "DELETE", "MERGE"} {
		if strings.HasPrefix(o.tag, name) {
			return true
		}
	}
	return false
}
