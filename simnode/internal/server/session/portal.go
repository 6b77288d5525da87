package session

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// portal is a prepared statement with its parameters, ready to run or running.
type portal struct {
	prepared *prepared
	params   []types.Datum
	formats  []Format
	depth    int // savepoints that it was made under

	ran  bool
	tag  string      // of the whole statement
	rows []types.Row // what is left of a result that is fetched in parts

	name   string
	cursor *cursor.Cursor // of a query that runs only as far as it is fetched
}

// described is the portal as pg_cursors shows it.
func (p *portal) described() core.Cursor {
	return core.Cursor{Name: p.name, Text: p.prepared.source, Made: p.prepared.made}
}

// bound is a portal with a copy of its statement, which lives on when PREPARE or Parse
// replaces the original.
type bound struct {
	portal    portal
	statement prepared
}

// Bind makes a portal. formats is empty for text, one for all columns, or one per
// column.
func (s *Session) Bind(ctx context.Context, name, statement string, params []types.Datum, formats []Format) error {
	s.endDecoding()
	ctx, stop := s.policy.withTimeout(ctx)
	defer stop()
	if err := s.bind(ctx, name, statement, params, formats); err != nil {
		return s.tx.fail(ctx, err)
	}
	return nil
}

func (s *Session) bind(ctx context.Context, name, statement string, params []types.Datum, formats []Format) error {
	p, err := s.statements.statement(statement)
	if err != nil {
		return err
	}
	s.tracer.noteStatement(p, params)
	if p.stmt == nil || !endsBlock(*p.stmt) {
		if err := s.tx.enter(txblock.OnCommand); err != nil { // unlike Parse, also for an empty text
			return err
		}
	}
	if name == "" {
		s.ClosePortal(name)
	} else if err := s.statements.nameIsFree(name); err != nil {
		return err
	}
	if p.program != nil {
		if err := s.refresh(ctx, p); err != nil {
			return err
		}
		if err := p.program.Fold(&s.env.Env, params); err != nil {
			return err
		}
	}
	formats, err = expandFormats(formats, s.statements.columns(p))
	if err != nil {
		return err
	}
	s.statements.addPortal(portal{name: name, params: params, formats: formats, depth: s.tx.depth()}, p, s.env.StmtTime)
	return nil
}

// expandFormats gives each column its format.
func expandFormats(formats []Format, columns []Column) ([]Format, error) {
	for _, f := range formats {
		if f != FormatText && f != FormatBinary {
			return nil, sqlerr.New("22023", "unsupported format code: %d", f)
		}
	}
	switch {
	case columns == nil || len(formats) == len(columns):
		return formats, nil
	case len(formats) == 0:
		return nil, nil
	case len(formats) == 1:
		out := make([]Format, len(columns))
		for i := range out {
			out[i] = formats[0]
		}
		return out, nil
	}
	return nil, sqlerr.New("08P01", "bind message has %d result formats but query has %d columns", len(formats), len(columns))
}

// DescribePortal gives a portal's columns (nil if it returns no rows) and their
// formats.
func (s *Session) DescribePortal(ctx context.Context, name string) ([]Column, []Format, error) {
	p, err := s.statements.portal(name)
	if err == nil && s.tx.state() == txblock.Failed && s.statements.columns(p.prepared) != nil {
		err = txblock.Aborted()
	}
	if err != nil {
		return nil, nil, s.tx.fail(ctx, err)
	}
	return s.statements.columns(p.prepared), p.formats, nil
}

// ClosePortal forgets a portal; it need not exist.
func (s *Session) ClosePortal(name string) { s.statements.closePortal(name) }

// Execute runs a portal, or goes on with it. maxRows 0 means all rows.
func (s *Session) Execute(ctx context.Context, name string, maxRows int, out Output) error {
	ctx, stop := s.policy.withTimeout(ctx)
	defer stop()
	err := s.execute(ctx, name, maxRows, out)
	if err == nil || errors.Is(err, ErrCut) {
		return err
	}
	return s.tx.fail(ctx, err)
}

func (s *Session) execute(ctx context.Context, name string, maxRows int, out Output) error {
	p, err := s.statements.portal(name)
	if err != nil {
		return err
	}
	if s.tracer.call != nil {
		s.tracer.noteStatement(p.prepared, p.params)
		s.tracer.call.Runs = !p.ran
	}
	stmt := p.prepared.stmt
	if stmt == nil {
		out.Empty()
		return nil
	}
	if !endsBlock(*stmt) {
		if err := s.tx.enter(txblock.OnCommand); err != nil {
			return err
		}
	}
	if p.ran {
		return s.resume(ctx, name, p, maxRows, out)
	}
	if err := s.before(ctx, stmt.Node); err != nil {
		return err
	}
	p.ran, s.source = true, p.prepared.source
	if stmt.Kind.IsSession() {
		p.tag, err = s.utility(ctx, *stmt, out, false, p)
	} else {
		x := execution{prepared: p.prepared, params: p.params, formats: p.formats, out: out}
		if maxRows > 0 && s.statements.columns(p.prepared) != nil {
			x.hold = p
		}
		p.tag, err = s.run(ctx, x)
		if err == nil && x.hold != nil {
			return s.fetch(ctx, p, maxRows, out)
		}
	}
	if err != nil {
		return err
	}
	out.Complete(p.tag)
	return nil
}

// resume executes a portal once more.
func (s *Session) resume(ctx context.Context, name string, p *portal, maxRows int, out Output) error {
	if s.statements.columns(p.prepared) == nil {
		return sqlerr.New("55000", "portal \"%s\" cannot be run", name)
	}
	if err := s.tx.waitStable(ctx); err != nil {
		return err
	}
	return s.fetch(ctx, p, maxRows, out)
}

// open gives a portal with a row limit a cursor, if its statement can stop between two rows.
func (s *Session) open(ctx context.Context, p *portal) (opened bool, err error) {
	query, ok := p.prepared.program.(*dml.Program)
	if !ok || !query.Pausable() || query.Single() || s.env.Open.Get(p.name) != nil {
		return false, nil
	}
	c := &cursor.Cursor{Cursor: p.described()}
	if err := query.Open(ctx, &s.env.Env, s.tx.txn(), p.params, c); err != nil {
		return false, err
	}
	p.cursor = c
	return true, nil
}

// fetch sends the next rows of a portal.
func (s *Session) fetch(ctx context.Context, p *portal, maxRows int, out Output) error {
	if p.cursor != nil {
		return s.pull(ctx, p, maxRows, out)
	}
	n := len(p.rows)
	if maxRows > 0 {
		n = min(n, maxRows)
	}
	out.Begin(Result{Columns: s.statements.columns(p.prepared), Formats: p.formats, Style: s.Style()})
	for _, row := range p.rows[:n] {
		if err := out.Row(row); err != nil {
			return err
		}
	}
	p.rows = p.rows[n:]
	if maxRows > 0 && n == maxRows {
		out.Suspended()
		return nil
	}
	out.Complete(countedTag(p.tag, n))
	return nil
}

// countedTag is a tag with the number of rows of one fetch instead of the whole
// statement's.
func countedTag(tag string, rows int) string {
	i := strings.LastIndexByte(tag, ' ')
	if i < 0 {
		return tag
	}
	if _, err := strconv.Atoi(tag[i+1:]); err != nil {
		return tag
	}
	return tag[:i+1] + strconv.Itoa(rows)
}
