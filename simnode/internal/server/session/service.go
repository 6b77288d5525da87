package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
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
	// CheckWrite is the transaction's mvcc.WriteCheck. r is its catalog.
	CheckWrite(r catalog.Reader, table *catalog.Table, row types.Row) error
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

// definition is the schema change of a Service's transaction, and what gave its names their meaning.
type definition struct {
	program Program
	path    catalog.Path
	user    string
}

// servicePolicy is the policy of Config.Service. rules and definition are valid while tx is active.
type servicePolicy struct {
	cfg *Config
	env *environment
	tx  *transaction // only read

	rules      Rules
	definition *definition // definition is the schema change, while it can be run again.
}

func (sp *servicePolicy) initEnv() { sp.cfg.Service.InitEnv(&sp.env.Env) }

func (sp *servicePolicy) isAdmin(role string) bool { return sp.cfg.Service.IsAdmin(role) }

func (sp *servicePolicy) checkSetting(name string, local bool) error {
	return sp.cfg.Service.CheckSetting(name, local)
}

// withTimeout ends a command when its transaction gets too old, instead of at statement_timeout.
func (sp *servicePolicy) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, sp.timeLeft()+time.Microsecond, sp.cfg.Service.TooOld())
}

// timeLeft returns how much longer the transaction may last.
func (sp *servicePolicy) timeLeft() time.Duration {
	left := sp.cfg.Service.MaxAge()
	if sp.tx.active() {
		left -= sp.cfg.now().Sub(sp.tx.began)
	}
	return left
}

func (sp *servicePolicy) optimistic() bool { return true }

func (sp *servicePolicy) begin() string {
	sp.rules, sp.definition = sp.cfg.Service.NewRules(), nil
	return setting.RepeatableRead
}

func (sp *servicePolicy) initTxn(txn *mvcc.Txn) {
	if sp.tx.active() {
		rules := sp.rules
		txn.SetOptimistic(func(table *catalog.Table, row types.Row) error { return rules.CheckWrite(txn, table, row) })
	}
}

func (sp *servicePolicy) beforeSnapshot(ctx context.Context) {
	sp.cfg.Service.BeforeSnapshot(ctx, &sp.env.Env)
}

func (sp *servicePolicy) checkAge() error {
	if sp.timeLeft() < 0 {
		return sp.cfg.Service.TooOld()
	}
	return nil
}

func (sp *servicePolicy) checkStatement(p *prepared, inBlock bool) error {
	writes := p.program != nil && !p.program.ReadOnly()
	if err := sp.rules.CheckStatement(p.stmt, writes, inBlock); err != nil {
		return err
	}
	if writes && p.stmt.Kind == ast.KindDefinition {
		sp.definition = &definition{p.program, sp.env.searchPath(), sp.env.User}
	}
	return nil
}

// noteSequenceChange prevents a new run of the definition, which would begin its sequences anew.
func (sp *servicePolicy) noteSequenceChange() { sp.definition = nil }

func (sp *servicePolicy) commit(ctx context.Context, c committer) (published, error) {
	var p published
	err := sp.rules.Commit(ctx, Commit{
		Txn: sp.tx.txn, Node: sp.cfg.Node, Explicit: sp.tx.explicit,
		Rerun: func() error { return sp.rerunDefinition(ctx, c) },
		Propose: func() (err error) {
			p, err = c.publish(ctx)
			return err
		},
	})
	return p, err
}

// rerunDefinition implements Commit.Rerun. The client has the first run's result and notices.
func (sp *servicePolicy) rerunDefinition(ctx context.Context, c committer) error {
	d, env := sp.definition, sp.env
	if d == nil {
		return nil
	}
	txn, err := c.discardWrites(ctx)
	if err != nil {
		return err
	}
	env.refresh(ctx)
	env.Path, env.User, env.Notice = d.path, d.user, func(*sqlerr.Error) {}
	env.Rerun = true
	defer func() { env.Notice, env.Rerun = env.notice, false }()
	env.Types(txn)
	_, err = d.program.Run(ctx, &env.Env, txn, nil, func(types.Row) error { return nil })
	return err
}
