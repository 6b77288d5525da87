package session

import (
	"context"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// prepared is a prepared statement, of the protocol or of PREPARE; both share one
// space of names.
type prepared struct {
	stmt    *ast.Statement // nil: an empty query string
	given   []types.OID    // the parameter types that the client named
	program Program        // nil for the session's own commands
	params  []types.OID

	source  string // the whole text that made it
	made    time.Time
	fromSQL bool // made by PREPARE
}

// resultTypes returns nil for a statement that returns no rows.
func (p *prepared) resultTypes() (out []types.OID) {
	if p.program != nil {
		for _, c := range p.program.Columns() {
			out = append(out, c.Type)
		}
	}
	return out
}

// compile makes a statement's program, at the snapshot of a statement that begins
// now.
func (s *Session) compile(ctx context.Context, p *prepared) error {
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return err
	}
	s.env.refresh(ctx)
	program, err := s.cfg.Engine.Prepare(&s.env.Env, txn, *p.stmt, p.given)
	if err != nil {
		return err
	}
	p.program, p.params = program, program.ParamTypes()
	return s.lockCompiled(ctx, p, txn)
}

// revalidate makes the program anew if a table that it uses has changed.
func (s *Session) revalidate(p *prepared, txn *mvcc.Txn) error {
	if p.program.Valid(&s.env.Env, txn) {
		return nil
	}
	return s.renew(p, txn)
}

// ready is dml.Ready for a statement of the client. It returns the transaction to run it in.
func (s *Session) ready(ctx context.Context, p *prepared) (*mvcc.Txn, error) {
	txn := s.tx.txn()
	txn.Locks.SetTimeout(s.settings.Cached.LockTimeout)
	s.env.refresh(ctx)
	return txn, dml.Ready(ctx, &s.env.Env, txn, p.program, func() error {
		_, err := s.tx.snapshot(ctx)
		s.env.Types(txn)
		return err
	}, func() (Program, error) {
		err := s.renew(p, txn)
		return p.program, err
	})
}

// renew makes the program anew. What the client was told of the result must still be true.
func (s *Session) renew(p *prepared, txn *mvcc.Txn) error {
	program, err := s.cfg.Engine.Prepare(&s.env.Env, txn, *p.stmt, p.params)
	if err != nil {
		return err
	}
	if !slices.EqualFunc(p.program.Columns(), program.Columns(), sameColumn) {
		// JDBC, asyncpg and ActiveRecord prepare the statement again when they see this routine.
		return sqlerr.New("0A000", "cached plan must not change result type").From("RevalidateCachedQuery")
	}
	p.program = program
	return nil
}

func sameColumn(a, b Column) bool {
	return a.Name == b.Name && a.Type == b.Type && a.TypMod == b.TypMod
}

// Parse prepares a statement of the extended protocol. A parameter type of 0, or
// one that is missing at the end, is found out.
func (s *Session) Parse(ctx context.Context, name, sql string, params []types.OID) error {
	if err := s.arrive(ctx); err != nil {
		return err
	}
	ctx, stop := s.policy.withTimeout(ctx)
	defer stop()
	if err := s.parse(ctx, name, sql, params); err != nil {
		return s.tx.fail(ctx, err)
	}
	return nil
}

func (s *Session) parse(ctx context.Context, name, sql string, params []types.OID) error {
	stmts, err := s.parseText(ctx, sql)
	if err != nil {
		return err
	}
	if len(stmts) > 1 {
		return sqlerr.New("42601", "cannot insert multiple commands into a prepared statement")
	}
	p := &prepared{given: params, params: params, source: sql, made: s.cfg.now()}
	if len(stmts) == 1 {
		p.stmt = &stmts[0]
	}
	if p.stmt == nil || !endsBlock(*p.stmt) {
		if err := s.enterExtended(p); err != nil {
			return err
		}
	}
	if name == "" {
		delete(s.statements.prepared, "")
	} else if _, taken := s.statements.prepared[name]; taken {
		return sqlerr.New("42P05", "prepared statement \"%s\" already exists", name)
	}
	if p.stmt != nil && !p.stmt.Kind.IsSession() {
		if err := s.compile(ctx, p); err != nil {
			return err
		}
	} else if p.stmt != nil && carried(p.stmt) != nil {
		inner := &prepared{stmt: carried(p.stmt), given: params}
		if err := s.compile(ctx, inner); err != nil {
			return err
		}
		p.params = inner.params
	}
	s.statements.prepared[name] = p
	return nil
}

// enterExtended begins the transaction that an extended command runs in. An empty
// query string is allowed even in a failed block.
func (s *Session) enterExtended(p *prepared) error {
	if p.stmt == nil && s.tx.state() == txblock.Failed {
		return nil
	}
	return s.tx.enter(txblock.OnCommand)
}

// ParamTypes gives the types that the parameters of a prepared statement must be
// decoded to. Bind or Fail follows it.
func (s *Session) ParamTypes(ctx context.Context, statement string) ([]types.OID, error) {
	p, err := s.statements.statement(statement)
	if err != nil {
		return nil, s.tx.fail(ctx, err)
	}
	s.tracer.noteStatement(p, nil)
	if err := s.arrive(ctx); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.params, func(t types.OID) bool { return t >= catalog.FirstUserOID }) {
		if err := s.enterExtended(p); err != nil {
			return nil, s.tx.fail(ctx, err)
		}
		if s.tx.state() == txblock.Failed { // an empty statement
			return p.params, nil
		}
		ctx, s.decoded = s.policy.withTimeout(ctx) // the check of a domain may call any function
		if err := s.refresh(ctx, p); err != nil {  // now the types are known, too
			defer s.endDecoding()
			return nil, s.tx.fail(ctx, err)
		}
	}
	return p.params, nil
}

// endDecoding stops the timer of ParamTypes.
func (s *Session) endDecoding() {
	if s.decoded != nil {
		s.decoded()
		s.decoded = nil
	}
}

// Describe gives a prepared statement's parameter types and columns (nil if it
// returns no rows). If only the columns cannot be told, the parameter types come
// with the error: PostgreSQL has sent them by then.
func (s *Session) Describe(ctx context.Context, statement string) ([]types.OID, []Column, error) {
	p, err := s.statements.statement(statement)
	if err != nil {
		return nil, nil, s.tx.fail(ctx, err)
	}
	s.tracer.noteStatement(p, nil)
	if s.tx.state() == txblock.Failed && s.statements.columns(p) != nil {
		return nil, nil, s.tx.fail(ctx, txblock.Aborted())
	}
	params := p.params
	if params == nil {
		params = []types.OID{}
	}
	if err := s.recheck(ctx, p); err != nil {
		return params, nil, s.tx.fail(ctx, err)
	}
	return params, s.statements.columns(p), nil
}

// recheck makes sure that what is told of a statement's result still holds.
func (s *Session) recheck(ctx context.Context, p *prepared) error {
	if s.tx.state() == txblock.Failed {
		return nil
	}
	if err := s.tx.enter(txblock.OnCommand); err != nil {
		return err
	}
	if p.program == nil {
		return nil
	}
	return s.refresh(ctx, p)
}

// refresh is revalidate at the snapshot of a statement that begins now.
func (s *Session) refresh(ctx context.Context, p *prepared) error {
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return err
	}
	s.env.refresh(ctx)
	s.env.Types(txn)
	if p.program == nil {
		return nil
	}
	return s.revalidate(p, txn)
}

// CloseStatement forgets a prepared statement; it need not exist.
func (s *Session) CloseStatement(name string) { delete(s.statements.prepared, name) }
