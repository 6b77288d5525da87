package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// declareCommand is DECLARE CURSOR. params are those of an extended command.
func (s *Session) declareCommand(ctx context.Context, node *ast.Declare, x execution) error {
	if node.Scroll && node.NoScroll {
		return sqlerr.New("42P11", "cannot specify both SCROLL and NO SCROLL")
	}
	stmt := node.Query
	p := &prepared{stmt: &stmt, source: s.source, made: s.cfg.now()}
	if x.portal != nil {
		p.given = x.portal.prepared.params
	}
	stmt.Params = len(p.given)
	if err := s.compile(ctx, p); err != nil {
		return err
	}
	if _, err := s.ready(ctx, p); err != nil {
		return err
	}
	query, ok := p.program.(*dml.Program)
	if !ok {
		return sqlerr.Unsupported("a cursor for this statement")
	}
	if err := declarable(node, query.Traits()); err != nil {
		return err
	}
	if !node.Hold && s.tx.state() == txblock.Single {
		return sqlerr.New("25P01", txblock.OutsideFormat, node.Tag())
	}
	if err := s.statements.nameIsFree(node.Name); err != nil {
		return err
	}
	if err := s.mayRun(p); err != nil {
		return err
	}
	var params []types.Datum
	if x.portal != nil {
		params = x.portal.params
	}
	c := &cursor.Cursor{
		Name: node.Name, Text: p.source, Made: p.made, Hold: node.Hold, Binary: node.Binary,
		Scroll: node.Scroll || !node.NoScroll && query.Traits().Backward,
	}
	if err := query.Open(ctx, &s.env.Env, s.tx.txn(), params, c); err != nil {
		return err
	}
	s.tx.txn().OnRollback(c.Close)
	return s.tx.waitStable(ctx)
}

// declarable checks that a cursor can have such a query.
func declarable(node *ast.Declare, t tree.Traits) error {
	switch {
	case t.Writes:
		return sqlerr.New("0A000", "DECLARE CURSOR must not contain data-modifying statements in WITH")
	case t.Locks && node.Hold:
		return sqlerr.New("0A000", "DECLARE CURSOR WITH HOLD ... FOR UPDATE is not supported").
			WithDetail("Holdable cursors must be READ ONLY.")
	case t.Locks && node.Scroll:
		return sqlerr.New("0A000", "DECLARE SCROLL CURSOR ... FOR UPDATE is not supported").
			WithDetail("Scrollable cursors must be READ ONLY.")
	}
	return nil
}

// formatsOf gives the formats that a cursor was declared with.
func formatsOf(c *cursor.Cursor) []Format {
	if !c.Binary {
		return nil
	}
	return slices.Repeat([]Format{FormatBinary}, len(c.Columns))
}

// cursorNamed finds a cursor. A portal of the protocol gets one, which Execute then reads too.
func (s *Session) cursorNamed(ctx context.Context, name string) (*cursor.Cursor, error) {
	if s.statements.portals[name] == nil || s.env.Open.Get(name) != nil {
		return s.env.Open.Find(name)
	}
	p := s.statements.fetchable(name)
	if p == nil {
		return nil, sqlerr.New("55000", "portal \"%s\" cannot be run", name)
	}
	if !p.ran {
		if err := s.startHeld(ctx, p); err != nil {
			return nil, err
		}
	}
	if p.cursor == nil {
		p.cursor = &cursor.Cursor{Cursor: p.described(), Columns: s.statements.columns(p.prepared)}
		p.cursor.Fill(p.rows)
		p.rows = nil
		s.env.Open.Add(p.cursor)
	}
	return p.cursor, nil
}

// startHeld runs the statement of a portal, and leaves its rows or its cursor in the portal.
func (s *Session) startHeld(ctx context.Context, p *portal) (err error) {
	stmt := p.prepared.stmt
	defer func(source string) { s.source = source }(s.source)
	p.ran, s.source = true, p.prepared.source
	if !stmt.Kind.IsSession() {
		p.tag, err = s.run(ctx, execution{prepared: p.prepared, params: p.params, hold: p})
		return err
	}
	out := &collector{}
	p.tag, err = s.utility(ctx, *stmt, out, false, p)
	p.rows = out.rows
	return err
}

// fetchCommand is FETCH and MOVE.
func (s *Session) fetchCommand(ctx context.Context, node *ast.Fetch, x execution) (string, error) {
	c, err := s.cursorNamed(ctx, node.Name)
	if err != nil {
		return "", err
	}
	b := &batch{session: s, ctx: ctx, out: x.out, result: Result{Columns: c.Columns, Formats: formatsOf(c), Describe: x.describe}}
	if x.portal != nil && len(x.formats) > 0 {
		b.result.Formats = x.formats
	}
	b.begun = node.Move
	n, err := s.walk(c, *node, b)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s %d", node.Tag(), n), b.flush()
}

// pull is Execute for a portal that has a cursor.
func (s *Session) pull(ctx context.Context, p *portal, maxRows int, out Output) error {
	c := p.cursor
	f := ast.Fetch{From: ast.FetchForward, Count: ast.FetchAll}
	if maxRows > 0 {
		f.Count = int64(maxRows)
	}
	s.source = c.Text
	b := &batch{session: s, ctx: ctx, out: out, result: Result{Columns: c.Columns, Formats: p.formats}}
	n, err := s.walk(c, f, b)
	if err = cmp.Or(err, b.flush()); err != nil { // unlike FETCH, Execute sends the rows before an error
		return err
	}
	if n == f.Count {
		out.Suspended()
	} else {
		out.Complete(countedTag(cmp.Or(p.tag, "SELECT 0"), int(n)))
	}
	return nil
}

// walk moves a cursor, and so runs its query.
func (s *Session) walk(c *cursor.Cursor, f ast.Fetch, b *batch) (int64, error) {
	if _, inFunction := b.out.(*collector); !inFunction {
		s.env.refresh(b.ctx)
		s.reportActive()
		defer s.tx.reportIdle()
	}
	if c.Source != nil {
		s.tx.txn().Locks.SetTimeout(s.settings.Cached.LockTimeout)
	}
	return c.Fetch(b.ctx, f, b.take)
}

// batchBytes is how much of a FETCH is held back. PostgreSQL sends no rows of a FETCH that
// fails; only a larger one sends some here.
const batchBytes = 1 << 20

// batch passes the rows of a cursor on to the client, each time after what they show is stable.
type batch struct {
	session *Session
	ctx     context.Context
	out     Output
	result  Result
	begun   bool
	rows    []types.Row
	bytes   int
}

func (b *batch) take(row types.Row) error {
	b.rows = append(b.rows, row)
	if b.bytes += cursor.RowBytes(row); b.bytes < batchBytes {
		return nil
	}
	return b.flush()
}

func (b *batch) flush() error {
	rows := b.rows
	b.rows, b.bytes = rows[:0], 0
	if err := b.session.tx.waitStable(b.ctx); err != nil {
		return err
	}
	if !b.begun {
		b.begun, b.result.Style = true, b.session.Style()
		b.out.Begin(b.result)
	}
	for _, row := range rows {
		if err := b.out.Row(row); err != nil {
			return err
		}
	}
	return nil
}
