package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Service has the places at which the sessions of a managed service differ from PostgreSQL's. The
// service's SQL is the Engine's. Its transactions are optimistic (mvcc.Txn.SetOptimistic), and read
// at the snapshot of their BEGIN. Its methods are safe for concurrent use.
type Service interface {
	// Settings adapts the settings of a node, and returns them.
	Settings(setting.Catalogue) setting.Catalogue
	// InitEnv adapts the environment of a new session.
	InitEnv(*Env)
	// BeforeSnapshot lets the service finish work of its own, which the new snapshot then shows.
	BeforeSnapshot(context.Context, *Env)
	// IsAdmin reports whether a role that is no superuser may set the simulator's faults.
	IsAdmin(role string) bool
	// CheckSetting refuses a change of a setting. local is true for SET LOCAL in a transaction block.
	CheckSetting(name string, local bool) error
	// MaxAge returns how long a transaction may last.
	MaxAge() time.Duration
	// TooOld returns the error of a transaction that has outlasted MaxAge.
	TooOld() error
	// NewRules returns the rules of one new transaction.
	NewRules() Rules
}

// Rules are a Service's rules for one transaction. One goroutine uses them at a time.
type Rules interface {
	// CheckStatement refuses a statement that is about to run. writes is set if it may write, lock
	// or define something.
	CheckStatement(stmt *ast.Statement, writes, inBlock bool) error
	// CheckWrite is the transaction's mvcc.WriteCheck.
	CheckWrite(table *catalog.Table, row types.Row) error
	// Commit decides the transaction.
	Commit(ctx context.Context, c Commit) error
}

// Commit is an optimistic transaction that has written or locked something, at its commit.
type Commit struct {
	Txn  *mvcc.Txn
	Node Node
	// Explicit is set if the client has sent BEGIN.
	Explicit bool
	// Rerun replaces Txn with a transaction that has run the same definition at a new snapshot.
	// It does nothing if that would lose other work of the transaction.
	Rerun func() error
	// Propose hands the transaction to the node.
	Propose func() error
}

// checkSetting asks the Service whether the client may change a setting.
func (s *Session) checkSetting(name string, local bool) error {
	if s.cfg.Service == nil {
		return nil
	}
	return s.cfg.Service.CheckSetting(name, local && s.inBlock())
}

// checkStatement asks the Rules whether a statement may run. p.program is nil for a Utility.
func (s *Session) checkStatement(p *prepared) error {
	if s.tx.rules == nil {
		return nil
	}
	writes := p.program != nil && !p.program.ReadOnly()
	if err := s.tx.rules.CheckStatement(p.stmt, writes, s.inBlock()); err != nil {
		return err
	}
	if writes && p.stmt.Kind == ast.KindDefinition {
		s.tx.definition = &definition{p.program, s.path(), s.env.User}
	}
	return nil
}

// snapshotAtBegin gives a Service's new transaction block its snapshot. A BEGIN that fails opens no block.
func (s *Session) snapshotAtBegin(ctx context.Context) error {
	if s.tx.rules == nil {
		return nil
	}
	if _, err := s.snapshot(ctx); err != nil {
		s.block = txblock.Single
		return err
	}
	s.tx.explicit = true
	return nil
}

// checkAge ends the session of a transaction that has outlasted the Service's limit.
func (s *Session) checkAge() error {
	if s.tx.rules != nil && s.now().Sub(s.tx.began) > s.cfg.Service.MaxAge() {
		return s.cfg.Service.TooOld()
	}
	return nil
}

// limitAge ends a command's context when its transaction gets too old for the Service.
func (s *Session) limitAge(ctx context.Context) (context.Context, context.CancelFunc) {
	left := s.cfg.Service.MaxAge()
	if s.tx.rules != nil {
		left -= s.now().Sub(s.tx.began)
	}
	return context.WithTimeoutCause(ctx, left+time.Microsecond, s.cfg.Service.TooOld())
}

// commitByRules is publish for a Service's transaction.
func (s *Session) commitByRules(ctx context.Context) (published, error) {
	var p published
	err := s.tx.rules.Commit(ctx, Commit{
		Txn: s.tx.txn, Node: s.cfg.Node, Explicit: s.tx.explicit,
		Rerun: func() error { return s.rerunDefinition(ctx) },
		Propose: func() (err error) {
			p, err = s.publish(ctx)
			return err
		},
	})
	if s.tx.txn != nil { // the node hasn't taken it over
		s.tx.txn.Finish()
	}
	return p, err
}

// definition is the schema change of a Service's transaction, and what gave its names their meaning.
type definition struct {
	program Program
	path    catalog.Path
	user    string
}

// rerunDefinition implements Commit.Rerun. The client has the first run's result and notices.
func (s *Session) rerunDefinition(ctx context.Context) error {
	if s.tx.definition == nil {
		return nil
	}
	s.undoSequences()
	s.tx.txn.Finish()
	s.tx.txn, s.tx.queried, s.tx.readOnly = nil, false, false
	txn, err := s.snapshot(ctx)
	if err != nil {
		return err
	}
	s.refreshEnv(ctx)
	d := s.tx.definition
	s.env.Path, s.env.User, s.env.Notice = d.path, d.user, func(*sqlerr.Error) {}
	s.env.Rerun = true
	defer func() { s.env.Notice, s.env.Rerun = s.notice, false }()
	s.env.Types(txn)
	_, err = d.program.Run(ctx, &s.env, txn, nil, func(types.Row) error { return nil })
	return err
}
