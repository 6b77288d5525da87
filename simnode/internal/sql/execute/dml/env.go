package dml

import (
	"cmp"
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/sequence"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/cursor"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Meaning is what the meaning of a statement depends on, and Error an error or a notice.
type (
	Meaning = analyze.Context
	Error   = sqlerr.Error
)

// Env is what statements see of their session and node. Programs keep no pointer
// to it; the session may change it between calls.
type Env struct {
	core.Context
	// Sequences hands out OIDs, and has the positions of sequences. It may be nil without DDL.
	Sequences *sequence.Session
	// Parser reads the text of column defaults. Nil parses without a cache.
	Parser *parse.Parser
	// Strings says how the string literals in the bodies of functions and in EXECUTE are read.
	Strings grammar.StringSyntax
	// Background has the work that a cancel has left behind. The session waits for it at its end.
	Background grammar.Background
	// Prepare makes the program of a statement that runs inside another one, and
	// Triggers runs the functions of triggers. Package define sets both.
	Prepare  func(env *Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID) (Statement, error)
	Triggers Triggers
	// Replica is session_replication_role = replica: ordinary triggers and foreign keys are off.
	Replica bool
	// Rerun is set while a definition runs again at its commit. The client has the first run's result.
	Rerun bool
	// Host is the session, for the statements of functions. It may be nil.
	Host Host
	// Open has the cursors of the session.
	Open cursor.Set
	// Variables are the names that a function's statements see beside columns, while one
	// of them is prepared.
	Variables analyze.Variables
	actions   map[string]*Program // of foreign keys, by their text
	// Refreshed is the materialized view that is computed anew, 0 for none: its name means
	// its query and not its rows.
	Refreshed uint32
	// Unreadable has the tables in which PostgreSQL would show a function other rows than the simulator has, during ALTER TABLE.
	Unreadable []uint32
	// Temporary is what the session has of temporary relations.
	Temporary Temporary
	borrowed  bool // see RunAs
	// callerPath is the session's search path while PrepareIn has replaced Path, and nil otherwise.
	callerPath catalog.Path
	// classes and userTypes are kept here so that a statement need not allocate them.
	classes   catalog.Classes
	userTypes catalog.UserTypes
	spare     spareRun
	// version is that of the cluster, 0 before the first statement.
	version pgdata.Version
	// domains are those whose checks this statement has compiled.
	domains map[*catalog.Type]*domainChecks
	// checks are those of domains that any statement can use; see analyseCheck.
	checks map[checkText]stored
}

// Host does for a function what only its session can.
type Host interface {
	// Utility carries out one of the session's own commands.
	Utility(ctx context.Context, stmt ast.Statement) (columns []Column, rows []types.Row, tag string, err error)
	// Prepared returns a statement that the session has prepared, and the types of its parameters.
	Prepared(name string) (ast.Statement, []types.OID, error)
	// CheckSetting returns the error that SET would.
	CheckSetting(name, value string) error
	// Mark returns a function that undoes all later changes of settings, and releases the
	// cluster-wide locks that the transaction has taken since.
	Mark() (undo func())
	// CaughtMissing warns that an exception handler has caught the error for a feature that the simulator lacks.
	CaughtMissing(feature string)
	// FollowRoles updates User and SessionUser, whose roles may have been renamed or dropped.
	FollowRoles()
	// InBlock reports whether the client controls the transaction, so that no procedure may end it.
	InBlock() bool
	// ReserveDatabases makes logins to some names, and other sessions that reserve them, wait until the
	// transaction ends. The statement sees from here on what earlier ones have done with databases.
	ReserveDatabases(ctx context.Context, names []string) error
	// VacateDatabase waits some seconds for the other sessions of a database, on all nodes, and counts
	// those that stay. With mayEnd it ends them, unless that refuses the role of one. The statement sees
	// from here on what they have committed.
	VacateDatabase(ctx context.Context, name string, mayEnd func(role string) error) (others int, err error)
	// Aside runs f in an optimistic transaction of its own with a new snapshot, and commits what f has
	// written.
	Aside(ctx context.Context, f func(*mvcc.Txn) error) error
	// Restart ends the transaction and begins the next. The old one is over after an error too.
	Restart(ctx context.Context, commit, chain bool) (*mvcc.Txn, error)
}

// Temporary is what a session has of temporary relations. The zero value has none.
type Temporary struct {
	Schema string // their schema, "" until there was one
	// OnCommit says that there was a table with ON COMMIT DELETE ROWS or DROP.
	OnCommit bool
}

// RunAs makes an object's owner the current user until restore is called.
func (e *Env) RunAs(owner string) (restore func()) {
	user, borrowed := e.User, e.borrowed
	e.User, e.borrowed = cmp.Or(owner, user), true
	return func() { e.User, e.borrowed = user, borrowed }
}

// Borrowed reports whether RunAs has set the current user.
func (e *Env) Borrowed() bool { return e.borrowed }

// notice sends a NOTICE.
func (e *Env) notice(n *sqlerr.Error) {
	if e.Notice == nil {
		return
	}
	n.Severity = "NOTICE"
	e.Notice(n)
}

// Warn sends a WARNING.
func (e *Env) Warn(n *sqlerr.Error) {
	if e.Notice != nil {
		n.Severity = "WARNING"
		e.Notice(n)
	}
}

// meaning is what the meaning of a statement depends on.
func (e *Env) meaning(tx *mvcc.Txn) analyze.Context {
	return analyze.Context{
		Catalog: tx, Path: e.Path, CallerPath: e.callerPath, Values: e.values(tx), Parse: e.parse, Strings: e.Strings,
		Variables: e.Variables, Refreshed: e.Refreshed, User: e.User,
	}
}

// enter gives functions what a run knows, until leave is called.
func (e *Env) enter(ctx context.Context, tx *mvcc.Txn) outside {
	if e.Describe == nil {
		e.Describe, e.Definition, e.Writable = e.describe, e.definition, e.writable
		e.LastValue, e.LiveRows = e.lastValue, e.liveRows
	}
	before := outside{e, e.Ctx, e.Catalog, e.Context.Values, e.classes}
	e.Ctx, e.Catalog, e.domains = ctx, tx, nil
	e.Context.Values = e.values(tx)
	return before
}

// lastValue is core.Context.LastValue.
func (e *Env) lastValue(s *catalog.Sequence) (last int64, called bool, err error) {
	if e.Sequences == nil {
		return 0, false, sqlerr.Unsupported("the state of a sequence in this context")
	}
	return e.Sequences.Position(e.Ctx, s)
}

// liveRows is core.Context.LiveRows. The rows don't count as read, so no transaction conflicts with a statistic.
func (e *Env) liveRows(t *catalog.Table) (n int64, err error) {
	tx, ok := e.Catalog.(*mvcc.Txn)
	if !ok {
		return 0, sqlerr.Unsupported("the statistics of a table in this context")
	}
	if !t.IsPart() {
		return int64(tx.CommittedRows(t)), nil
	}
	holds, err := e.Within(e.Ctx, tx, t)
	if err != nil {
		return 0, err
	}
	top, _ := t.Within(tx)
	tx.Peek(top, mvcc.Search{}, func(row mvcc.Found) bool {
		var in types.Datum
		if in, err = holds.Eval(row.Row); in == true {
			n++
		}
		return err == nil
	})
	return n, err
}

// outside is what an Env was before a statement.
type outside struct {
	env     *Env
	ctx     context.Context
	catalog catalog.Reader
	values  types.Env
	classes catalog.Classes
}

// leave ends the statement.
func (o *outside) leave() {
	o.env.Ctx, o.env.Catalog, o.env.Context.Values, o.env.classes = o.ctx, o.catalog, o.values, o.classes
}

// values is how values are read and written in a statement that looks at r. With nil,
// relations can't be found, and the types are those of the last statement.
func (e *Env) values(r catalog.Reader) types.Env {
	if e.version == 0 && r != nil {
		e.version = catalog.ServerVersion(r)
	}
	env := types.Env{Location: e.Location, Now: e.TxTime, ClockUse: e.ClockUse, Order: e.Times.Order, Times: e.Times, Version: e.version}
	if r != nil {
		e.classes = e.Classes(r)
		env.Classes = &e.classes
		if r != e.userTypes.Reader() {
			e.domains = nil
		}
		e.userTypes.Reset(r, e.Path)
		if e.userTypes.Check == nil {
			e.userTypes.Check = e.checkValue
		}
	}
	if e.userTypes.Reader() != nil {
		env.Types = &e.userTypes
	}
	return env
}

// checkValue is checkDomain, also for a parameter, which is read before its statement runs.
func (e *Env) checkValue(t *catalog.Type, d types.Datum) error {
	if tx, ok := e.userTypes.Reader().(*mvcc.Txn); ok && e.Catalog == nil && e.Ctx != nil {
		values := e.Context.Values
		e.Catalog, e.Context.Values = tx, e.values(tx)
		defer func() { e.Catalog, e.Context.Values = nil, values }()
	}
	return e.checkDomain(t, d)
}

// Types gives the types that users made, as r sees them, or with nil as the last statement
// did.
func (e *Env) Types(r catalog.Reader) types.UserTypes {
	if r != nil {
		e.values(r)
	}
	if e.userTypes.Reader() == nil {
		return nil
	}
	return &e.userTypes
}

func (e *Env) parse(text string) ([]ast.Statement, error) {
	if e.Parser == nil {
		return parse.For(e.version)(text)
	}
	return e.Parser.Parse(text)
}

// Parse reads SQL of a function. It stops with the cause of the statement's context.
func (e *Env) Parse(text string) ([]ast.Statement, error) {
	if e.Parser == nil {
		return Read(e.Ctx, e, text, parse.For(e.version))
	}
	return Read(e.Ctx, e, text, e.Parser.Parse)
}

// LongText is the length in bytes from which parsing may take more than some 20 ms.
const LongText = 16 << 10

// Read calls a parser, and stops with the cause of ctx, which may be nil. The grammar can't be
// interrupted, so it reads a long text in the background.
func Read[T any](ctx context.Context, env *Env, text string, parser func(string) (T, error)) (none T, _ error) {
	switch {
	case ctx != nil && ctx.Err() != nil:
		return none, context.Cause(ctx)
	case ctx == nil || len(text) < LongText:
		return parser(text)
	}
	return grammar.Detach(ctx, &env.Background, func() (T, error) { return parser(text) })
}
