package routine

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// statement is a piece of SQL in a function. It is prepared when it first runs, and anew
// when what it reads has changed its type.
type statement struct {
	node       ast.Statement
	text       string // as messages have it
	expression bool
	several    bool // text has other statements too
	scope      *plpgsql.Scope
	precedence analyze.Precedence
	refuse     func(index int) error // says that a variable must not be read; may be nil

	program dml.Statement
	scalar  *dml.Scalar
	reads   []read
}

// read is a parameter: a variable or a field of one.
type read struct {
	index     int
	path      []int
	typ       types.OID
	fields    []types.Field
	collation collation.Collation
	names     string
	rows      []types.Row // of a transition table
}

// binder finds the variables of a statement while it is prepared.
type binder struct {
	*activation
	of    *statement
	reads []read
}

var _ analyze.Variables = (*binder)(nil)

// Precedence implements analyze.Variables.
func (b *binder) Precedence() analyze.Precedence { return b.of.precedence }

// Function implements analyze.Variables.
func (b *binder) Function() *catalog.Function { return b.fn.Function }

// Find implements analyze.Variables.
func (b *binder) Find(names []string) (*analyze.Variable, error) {
	v, used := b.of.scope.Find(names)
	if v == nil {
		return nil, nil
	}
	if b.of.refuse != nil {
		if err := b.of.refuse(v.Index); err != nil {
			return nil, err
		}
	}
	key, meta := strings.Join(names, "\x00"), &b.fn.variables[v.Index]
	for i, r := range b.reads {
		if r.names == key && r.rows == nil {
			return r.variable(i+1, meta), nil
		}
	}
	r := read{index: v.Index, names: key, typ: meta.typ, fields: meta.fields, collation: meta.collation}
	if meta.isRecord() {
		record, ok := b.vars[v.Index].(*types.Record)
		if !ok && meta.fields == nil && used < len(names) {
			return nil, unassigned(meta.name)
		}
		if ok {
			r.fields = record.Fields
		}
	}
	for _, name := range names[used:] {
		i := slices.IndexFunc(r.fields, func(f types.Field) bool { return f.Name == name })
		switch {
		case r.fields == nil:
			return nil, nil // perhaps a table has the name, too
		case i < 0 && b.of.refuse != nil: // for PostgreSQL these are tables
			return nil, sqlerr.New("42703", "column %s does not exist", strings.Join(names, "."))
		case i < 0 && tree.SystemColumns[name].T != 0:
			return nil, sqlerr.Unsupported("system column " + name + " of a record")
		case i < 0:
			return nil, sqlerr.New("42703", "record \"%s\" has no field \"%s\"", meta.name, name)
		}
		r.path, r.typ, r.collation = append(r.path, i), r.fields[i].Type, r.fields[i].Collation
		r.fields = fieldsOf(b.env.Meaning(b.tx), r.typ)
	}
	b.reads = append(b.reads, r)
	return r.variable(len(b.reads), meta), nil
}

// variable describes r, which reads v or a field of it, as parameter n.
func (r *read) variable(n int, v *variable) *analyze.Variable {
	return &analyze.Variable{N: n, Type: r.typ, TypMod: types.NoTypmod, Fields: r.fields, Collate: v.collate, Collation: r.collation}
}

// Rows implements analyze.Variables.
func (b *binder) Rows(name string) *analyze.Variable {
	e := b.activation.trigger
	if e == nil || name == "" || name != e.Trigger.Old && name != e.Trigger.New {
		return nil
	}
	r := read{index: -1, names: name, typ: types.RecordOID, fields: e.Table.Fields()}
	b.reads = append(b.reads, r)
	return &analyze.Variable{N: len(b.reads), Type: types.RecordOID, Fields: r.fields}
}

func unassigned(name string) error {
	return sqlerr.New("55000", "record \"%s\" is not assigned yet", name).
		WithDetail("The tuple structure of a not-yet-assigned record is indeterminate.")
}

// params gives the values that a statement reads. ok is false if one has another type than
// when the statement was prepared.
func (a *activation) params(s *statement) (out []types.Datum, ok bool) {
	if len(s.reads) == 0 {
		return nil, true
	}
	out = make([]types.Datum, len(s.reads))
	for i := range s.reads {
		r := &s.reads[i]
		if r.index < 0 {
			out[i] = a.transition(r.names)
			continue
		}
		d := a.vars[r.index]
		if record, is := d.(*types.Record); is && a.fn.variables[r.index].isRecord() {
			if len(r.path) == 0 {
				if !slices.Equal(record.Fields, r.fields) {
					return nil, false
				}
			} else if r.path[0] >= len(record.Fields) || !r.matches(record) {
				return nil, false
			}
		} else if d == nil && len(r.path) > 0 && a.fn.variables[r.index].isRecord() && a.fn.variables[r.index].fields == nil {
			return nil, false
		}
		for _, n := range r.path {
			record, is := d.(*types.Record)
			if !is {
				d = nil
				break
			}
			d = record.Values[n]
		}
		out[i] = d
	}
	return out, true
}

// matches reports whether the field of a record is still the one that was found by name.
func (r *read) matches(record *types.Record) bool {
	names := strings.Split(r.names, "\x00")
	first := names[len(names)-len(r.path)]
	f := record.Fields[r.path[0]]
	return f.Name == first && (len(r.path) > 1 || f.Type == r.typ && f.Collation == r.collation)
}

func (a *activation) transition(name string) []types.Row {
	if a.trigger.Trigger.New == name {
		return a.trigger.NewRows
	}
	return a.trigger.OldRows
}

// refuseAlone is 25001 for a command that needs transactions of its own.
func (a *activation) refuseAlone(s ast.Statement) error {
	switch alone := ast.Alone(s.Node); {
	case alone == "":
		return nil
	case a.env.Host != nil && a.env.Host.InBlock():
		return sqlerr.New("25001", "%s cannot run inside a transaction block", alone)
	default:
		return sqlerr.New("25001", "%s cannot be executed from a function", alone)
	}
}

// prepare makes a statement ready to run and gives the values that it reads.
func (a *activation) prepare(s *statement) (params []types.Datum, err error) {
	params, fits := a.params(s)
	renew := func() (_ dml.Statement, err error) {
		params, err = a.compile(s)
		return s.program, err
	}
	if !fits {
		if _, err := renew(); err != nil {
			return nil, err
		}
	}
	err = a.ready(s, renew)
	return params, err
}

// ready is dml.Ready inside a function. renew also makes the statement's first program.
func (a *activation) ready(s *statement, renew func() (dml.Statement, error)) error {
	if s.program == nil {
		if _, err := renew(); err != nil {
			return err
		}
	}
	return dml.Ready(a.ctx, a.env, a.tx, s.program, func() error {
		if s.scalar != nil { // it reads no rows
			return nil
		}
		a.tx.NextCommand()
		return context.Cause(a.ctx)
	}, renew)
}

// compile makes the program of a statement and gives the values that it reads.
func (a *activation) compile(s *statement) ([]types.Datum, error) {
	b := &binder{activation: a, of: s}
	before := a.env.Variables
	a.env.Variables = b
	program, err := a.env.Prepare(a.env, a.tx, s.node, nil)
	a.env.Variables = before
	if err != nil {
		return nil, err
	}
	s.program, s.reads, s.scalar = program, b.reads, nil
	if p, ok := program.(*dml.Program); ok {
		s.scalar = p.Scalar()
	}
	params, _ := a.params(s)
	return params, nil
}

// run runs a statement. Its errors say which one it was.
func (a *activation) perform(s *statement, emit func(types.Row) error) (tag string, err error) {
	params, err := a.prepare(s)
	if err != nil {
		return "", s.inside(err)
	}
	return a.execute(s, params, 0, emit)
}

// mayRun refuses what allowed refuses, with the statement in the context of the error.
func (a *activation) mayRun(s *statement) error {
	if err := a.allowed(s); err != nil {
		return s.inside(err)
	}
	return nil
}

// pausable returns the program of a prepared statement if it need not run to its end, or else nil.
func (s *statement) pausable() *dml.Program {
	if p, ok := s.program.(*dml.Program); ok && p.Pausable() {
		return p
	}
	return nil
}

// execute runs a prepared statement. A query stops after most rows, unless most is 0.
func (a *activation) execute(s *statement, params []types.Datum, most int, emit func(types.Row) error) (tag string, err error) {
	if err := a.mayRun(s); err != nil {
		return "", err
	}
	a.place.running = s
	program := s.program
	if query := s.pausable(); query != nil && most > 0 {
		program = query.First(most)
	}
	tag, err = program.Run(a.ctx, a.env, a.tx, params, emit)
	a.place.running = nil
	return tag, s.inside(err)
}

// commandName names a statement in messages.
func commandName(s ast.Statement) string {
	if d, ok := s.Node.(ast.Definition); ok {
		return d.Tag()
	}
	if t, ok := s.Node.(*ast.Transaction); ok {
		return t.Op.Command()
	}
	if q, ok := s.Node.(*ast.Select); ok && q.Locks != nil {
		return "SELECT " + q.Locks[0].Strength.String()
	}
	return s.Kind.String()
}

// inside says of an error in which statement it arose: a place in it is one in the inner
// query, and otherwise the statement is part of the context.
func (s *statement) inside(err error) error {
	e, ok := errors.AsType[*sqlerr.Error](err)
	if !ok {
		return err
	}
	copied := *e
	if e.Position > 0 {
		copied.InternalPosition, copied.InternalQuery, copied.Position = e.Position, s.text, 0
		if s.expression {
			copied.InternalPosition = max(e.Position-int32(len("SELECT ")), 1)
		}
		return &copied
	}
	copied.Where = joinLines(e.Where, s.line())
	return &copied
}

// line is the statement's line of the context.
func (s *statement) line() string {
	if s.expression {
		return "SQL expression \"" + s.text + "\""
	}
	return "SQL statement \"" + s.text + "\""
}

func joinLines(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "\n" + b
}

// value evaluates an expression and tells its type.
func (a *activation) value(s *statement) (types.Datum, types.OID, error) {
	params, err := a.prepare(s)
	if err != nil {
		return nil, 0, s.inside(err)
	}
	columns := s.program.Columns()
	if len(columns) != 1 {
		return nil, 0, sqlerr.New("42601", "query returned %d columns", len(columns))
	}
	if s.scalar != nil {
		d, err := s.scalar.Eval(a.ctx, a.env, a.tx, params)
		if err != nil && len(s.reads) == 0 { // PostgreSQL's planner has found it
			err = s.inside(err)
		}
		return d, columns[0].Type, err
	}
	var out types.Datum
	n := 0
	_, err = a.perform(s, func(row types.Row) error {
		if n++; n > 1 {
			return sqlerr.New("21000", "query returned more than one row")
		}
		out = row[0]
		return nil
	})
	return out, columns[0].Type, err
}
