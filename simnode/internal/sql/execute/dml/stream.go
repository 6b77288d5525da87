package dml

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Pausable reports whether the program is a query without writing commands, which need not run
// to its end.
func (p *Program) Pausable() bool {
	_, ok := p.command.(*selectCommand)
	return ok && !p.traits.Writes
}

// Single reports whether the program is a query whose plan can't give more than one row.
func (p *Program) Single() bool {
	c, ok := p.command.(*selectCommand)
	return ok && c.query.Single()
}

// First returns a program that ends after n rows of a Pausable one.
func (p *Program) First(n int) *Program {
	if p.Single() {
		return p
	}
	limited := *p
	limited.command = &firstRows{p.command.(*selectCommand).query, n}
	return &limited
}

type firstRows struct {
	query *eval.Query
	most  int
}

func (c *firstRows) run(r *run, around *eval.Frame, emit func(types.Row) error) (string, error) {
	n := 0
	err := c.query.Rows(&r.Run, around, func(row types.Row) (bool, error) {
		n++
		return n < c.most, emit(row)
	})
	return "SELECT " + strconv.Itoa(n), err
}

// Open makes a Pausable program the source of c, and adds c to the session's cursors. The query
// sees what a statement would see now, but runs only when c is read. c closes at the latest when
// tx finishes, unless it has saved its rows.
func (p *Program) Open(ctx context.Context, env *Env, tx *mvcc.Txn, params []types.Datum, c *cursor.Cursor) error {
	opener := *p
	opener.command = &openCommand{p, c}
	_, err := opener.Run(ctx, env, tx, params, nil)
	return err
}

// openCommand takes the place of a query, so that a cursor begins like any other statement.
type openCommand struct {
	program *Program
	cursor  *cursor.Cursor
}

func (o *openCommand) run(r *run, _ *eval.Frame, _ func(types.Row) error) (string, error) {
	p, c := o.program, o.cursor
	query := p.command.(*selectCommand).query
	if err := r.KeepCatalogs(query); err != nil {
		return "", err
	}
	c.Columns = p.columns
	c.Source = &stream{program: p, query: query, run: r, view: r.Tx.Visibility.Hold(c.Close)}
	r.env.Open.Add(c)
	return "", nil
}

// stream runs a query in a coroutine, which pauses inside the callback of a row. It implements
// cursor.Source.
type stream struct {
	program *Program
	query   *eval.Query
	run     *run
	view    *mvcc.Held

	take   func(cursor.Row) (bool, error)
	resume func() (struct{}, bool) // nil before the first Read
	stop   func()
	err    error
}

// errClosed unwinds a paused query. An error makes sure that no operator evaluates anything more.
var errClosed = errors.New("exec: the cursor is closed")

func (s *stream) Read(ctx context.Context, take func(cursor.Row) (bool, error)) (bool, error) {
	r := s.run
	defer r.Tx.Visibility.Leave(s.view.Enter())
	before := r.env.enter(ctx, r.Tx)
	defer before.leave()
	if s.resume == nil {
		s.resume, s.stop = iter.Pull(s.rows)
	}
	r.Ctx, s.take = ctx, take
	r.SetValues(r.env.Context.Values)
	_, paused := s.resume()
	s.take = nil
	return !paused, s.err
}

func (s *stream) rows(pause func(struct{}) bool) {
	s.err = s.query.Positions(&s.run.Run, func(row types.Row, keys []txlog.Key) error {
		more, err := s.take(cursor.Row{Values: row, Keys: keys})
		if err == nil && !more && !pause(struct{}{}) {
			return errClosed
		}
		return err
	})
}

func (s *stream) Rewind() {
	if s.resume != nil {
		s.stop()
	}
	s.resume, s.err = nil, nil
	s.run.Release()
}

func (s *stream) Close() {
	s.Rewind()
	s.view.Release()
}

func (s *stream) Repeatable() bool {
	return !s.query.Volatile() && !slices.ContainsFunc(s.program.tables, (*catalog.Table).System)
}

func (s *stream) Tables() []*catalog.Table { return s.program.tables }

func (s *stream) Locate(name string, t *catalog.Table, keys []txlog.Key) (txlog.Key, error) {
	rel, err := s.query.Updatable(name, t)
	if err != nil || keys == nil {
		return "", err
	}
	if slices.ContainsFunc(s.program.tables, func(read *catalog.Table) bool { return read.OID == t.OID && read.LayoutID() != t.LayoutID() }) {
		return "", sqlerr.New("40001", "could not serialize access: table \"%s\" was altered after cursor \"%s\" was opened", t.Name, name)
	}
	return s.run.Tx.Follow(s.view, t, keys[rel], s.program.traits.Locks), nil
}

// CurrentOf implements eval.Cursors.
func (r *run) CurrentOf(name string, t *catalog.Table) (txlog.Key, error) {
	c, err := r.env.Open.Find(name)
	if err != nil {
		return "", err
	}
	return c.Current(t)
}

// Redefine runs a command of DDL, and returns 55006 if that has dropped or rewritten a table
// that an open cursor reads. The caller then undoes the command.
func (e *Env) Redefine(tx *mvcc.Txn, node ast.Definition, command func() error) error {
	tag := node.Tag()
	if tag == "DO" || tag == "DROP INDEX" { // each statement of DO is checked, and a cursor keeps its index
		return command()
	}
	var read []*catalog.Table
	for _, t := range e.Open.Tables() {
		if rel, ok := tx.RelationByOID(t.OID); ok && rel.Table != nil && t.Kind() != catalog.KindView {
			read = append(read, rel.Table)
		}
	}
	if err := command(); err != nil {
		return err
	}
	for _, t := range read {
		rel, ok := tx.RelationByOID(t.OID)
		if !ok || rel.Table.LayoutID() != t.LayoutID() || len(rel.Table.Columns) != len(t.Columns) {
			return errRead(tag, t)
		}
	}
	return nil
}

// Unread returns 55006 for a command if an open cursor of the session reads one of the tables.
func (e *Env) Unread(command string, tables ...*catalog.Table) error {
	for _, read := range e.Open.Tables() {
		if read.Kind() != catalog.KindView && slices.ContainsFunc(tables, func(t *catalog.Table) bool { return t.OID == read.OID }) {
			return errRead(command, read)
		}
	}
	return nil
}

func errRead(command string, t *catalog.Table) error {
	return sqlerr.New("55006", "cannot %s \"%s\" because it is being used by active queries in this session", command, t.Name)
}
