package define

import (
	"context"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/event"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/rewrite"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Program is a statement that is ready to run: *dml.Program, or one of this package.
type Program = dml.Statement

// Prepare makes the program of any statement but a session's own.
func Prepare(env *dml.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID) (Program, error) {
	if env.Prepare == nil { // statements inside functions come back here
		env.Prepare = Prepare
		routine.Install(env)
	}
	if n, ok := stmt.Node.(*ast.CreateTableAs); ok {
		if n.Execute != nil {
			return &tableAsExecute{definition{n}}, nil
		}
		return prepareTableAs(env, tx, n, stmt.Params, params)
	}
	if n, ok := stmt.Node.(*ast.Update); ok && updatesDatabases(env, tx, n) {
		return prepareDatabaseUpdate(env, tx, n, stmt.Params, params)
	}
	find := func(n ast.TableName) (*catalog.Table, error) { return analyze.FindTable(env.Meaning(tx), n) }
	q, returns, err := rewrite.ExpandHeirs(tx, find, stmt.Node)
	if err != nil {
		return nil, err
	}
	if q != nil {
		p, err := dml.Prepare(env, tx, ast.Statement{Node: q, Kind: ast.KindSelect, Params: stmt.Params}, params)
		if err != nil {
			return nil, err
		}
		if !returns {
			return family{p, stmt.Kind, nil}, nil
		}
		own := q // the query of the named table alone tells which of its columns are returned
		for own.Set != nil {
			own = own.Set.Left
		}
		described, err := dml.Prepare(env, tx, ast.Statement{Node: &ast.Select{With: q.With, Targets: own.Targets, From: own.From}, Kind: ast.KindSelect, Params: stmt.Params}, params)
		if err != nil {
			return nil, err
		}
		return family{p, stmt.Kind, described.Columns()}, nil
	}
	_, isCall := stmt.Node.(*ast.Call)
	if d, ok := stmt.Node.(ast.Definition); ok && !isCall {
		return &definition{d}, nil
	}
	p, err := dml.Prepare(env, tx, stmt, params)
	if err != nil {
		return nil, err
	}
	if isCall {
		return call{p}, nil
	}
	return p, nil
}

// definition is the program of a command of this package. It has no parameters and is
// always valid, since nothing of it is looked up before it runs.
type definition struct{ node ast.Definition }

func (*definition) ParamTypes() []types.OID            { return nil }
func (*definition) Columns() []dml.Column              { return nil }
func (*definition) Valid(*dml.Env, *mvcc.Txn) bool     { return true }
func (*definition) Fold(*dml.Env, []types.Datum) error { return nil }

// UseTables implements dml.Statement: the command locks what it finds.
func (*definition) UseTables(context.Context, *dml.Env, *mvcc.Txn) error { return nil }

// ReadOnly implements dml.Statement: what DO runs is looked at when it runs.
func (d *definition) ReadOnly() bool {
	switch d.node.(type) {
	case *ast.Do, *ast.SetConstraints:
		return true
	}
	return false
}

// Run carries the command out, all of it or nothing.
func (d *definition) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, _ []types.Datum, _ func(types.Row) error) (string, error) {
	return d.carryOut(ctx, env, tx, func(c *command) error { return c.run(d.node) })
}

func (d *definition) carryOut(ctx context.Context, env *dml.Env, tx *mvcc.Txn, run func(*command) error) (string, error) {
	mark := tx.Savepoint()
	c := &command{Ctx: ctx, Env: env, Tx: tx}
	defer env.Enter(ctx, tx)()
	if err := c.locking(d.node, func() error {
		tx.NextCommand()
		c.change, c.fired = nil, false
		return env.Redefine(tx, d.node, func() error { return c.withEvents(d.node, run) })
	}); err != nil {
		if !routine.Ended(env, tx) {
			tx.RollbackTo(mark)
		}
		return "", err
	}
	tx.NextCommand() // the next statement is analysed before its own command begins
	if c.Tag != "" {
		return c.Tag, nil
	}
	return d.node.Tag(), nil
}

// command is one execution.
type command struct {
	relation.Command
	// change records what event triggers are told of the command; nil if none will ask.
	change *event.Change
	fired  bool // an event trigger has run for it
}

func (c *command) run(n ast.Definition) error {
	if err := c.authorize(n); err != nil {
		return err
	}
	if err := c.lockNamed(n); err != nil {
		return err
	}
	switch n := n.(type) {
	case *ast.CreateTable:
		return c.CreateTable(n)
	case *ast.CreateIndex:
		return c.CreateIndex(n)
	case *ast.DropIndex:
		return c.DropIndex(n)
	case *ast.AlterTable:
		if err := c.releaseColumns(n); err != nil {
			return err
		}
		return c.AlterTable(n)
	case *ast.SetConstraints:
		return c.SetConstraints(n)
	case *ast.RenameTable:
		return c.RenameTable(n)
	case *ast.Truncate:
		return c.Truncate(n)
	case *ast.Policy:
		return c.policy(n)
	case *ast.AlterSettings:
		return c.alterSettings(n)
	case *ast.Owned:
		return c.owned(n)
	case *ast.CreateStatistics:
		return c.createStatistics(n)
	case *ast.AlterStatistics:
		return c.alterStatistics(n)
	case *ast.CreateCollation:
		return c.createCollation(n)
	case *ast.TextSearch:
		return c.textSearch(n)
	case *ast.Publication:
		return c.publication(n)
	case *ast.CreateCast:
		return c.createCast(n)
	case *ast.CreateOperator:
		return c.createOperator(n)
	case *ast.CreateSchema:
		return c.createSchema(n)
	case *ast.CreateDatabase:
		return c.createDatabase(n)
	case *ast.AlterDatabase:
		return c.alterDatabase(n)
	case *ast.DropDatabase:
		return c.dropDatabase(n)
	}
	return c.runOther(n)
}

// runOther carries out the commands on types and those on objects of all kinds.
func (c *command) runOther(n ast.Definition) error {
	switch n := n.(type) {
	case *ast.CreateType:
		return c.createType(n)
	case *ast.AlterEnum:
		return c.alterEnum(n)
	case *ast.AlterComposite:
		return c.alterComposite(n)
	case *ast.CreateDomain:
		return sqlerr.Unplaced(c.createDomain(n))
	case *ast.AlterDomain:
		return sqlerr.Unplaced(c.alterDomain(n))
	case *ast.CreateSequence:
		return c.CreateSequence(n)
	case *ast.AlterSequence:
		return c.AlterSequence(n)
	case *ast.CreateView:
		return c.CreateView(n)

	case *ast.RefreshView:
		return c.RefreshView(n)
	case *ast.Drop:
		return c.drop(n)
	case *ast.Comment:
		return c.comment(n)
	case *ast.CreateExtension:
		return c.createExtension(n)
	case *ast.UpdateExtension:
		return c.updateExtension(n)
	case *ast.Grant:
		return c.grant(n)
	case *ast.CreateRole:
		return c.createRole(n)
	case *ast.AlterRole:
		return c.alterRole(n)
	case *ast.DropRole:
		return c.dropRole(n)
	case *ast.SetOwner:
		return c.setOwner(n)
	case *ast.SetSchema:
		return c.setSchema(n)
	case *ast.Rename:
		return c.rename(n)
	}
	return c.runRoutine(n)
}

// runRoutine carries out the commands about functions and triggers.
func (c *command) runRoutine(n ast.Definition) error {
	switch n := n.(type) {
	case *ast.CreateRoutine:
		return c.createRoutine(n)
	case *ast.AlterRoutine:
		return c.alterRoutine(n)
	case *ast.DropRoutine:
		return c.dropRoutine(n)
	case *ast.CreateAggregate:
		return c.createAggregate(n)
	case *ast.CreateTrigger:
		return c.createTrigger(n)
	case *ast.EventTrigger:
		return c.eventTrigger(n)
	case *ast.DropTrigger:
		return c.dropTrigger(n)
	case *ast.Do:
		return c.do(strings.ToLower(n.Language), n)
	}
	return sqlerr.Unsupported(n.Tag())
}

// call is the program of CALL: a query whose row has the parameters for output.
type call struct{ *dml.Program }

// Columns implements dml.Statement: a procedure without output gives no rows.
func (c call) Columns() []dml.Column {
	if columns := c.Program.Columns(); len(columns) > 0 {
		return columns
	}
	return nil
}

// Run implements dml.Statement.
func (c call) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, params []types.Datum, emit func(types.Row) error) (string, error) {
	row, err := routine.Call(ctx, env, tx, func() error {
		_, err := c.Program.Run(ctx, env, tx, params, func(types.Row) error { return nil })
		return err
	})
	if err == nil && c.Columns() != nil {
		err = emit(row)
	}
	return "CALL", err
}

// tableAs is the program of CREATE TABLE AS. Its query is prepared with it, so that it can read
// parameters and the variables of a function.
type tableAs struct {
	definition
	source relation.Source
}

func prepareTableAs(env *dml.Env, tx *mvcc.Txn, n *ast.CreateTableAs, used int, params []types.OID) (Program, error) {
	query := ast.Statement{Node: n.Query, Kind: ast.KindSelect, Params: used}
	m := env.Meaning(tx)
	m.FollowsPath, m.IsDefinition = !n.Materialized, true
	analysed, err := analyze.Analyze(m, query, params)
	if err != nil {
		return nil, err
	}
	p, err := dml.Prepare(env, tx, query, params)
	if err != nil {
		return nil, err
	}
	return &tableAs{definition{n}, relation.Source{Program: p, Columns: analysed.Command.(*tree.Query).Columns}}, nil
}

func (t *tableAs) ParamTypes() []types.OID { return t.source.Program.ParamTypes() }
func (t *tableAs) Valid(env *dml.Env, tx *mvcc.Txn) bool {
	return t.source.Program.Valid(env, tx)
}

func (t *tableAs) UseTables(ctx context.Context, env *dml.Env, tx *mvcc.Txn) error {
	return t.source.Program.UseTables(ctx, env, tx)
}

func (t *tableAs) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, params []types.Datum, _ func(types.Row) error) (string, error) {
	source := t.source
	source.Params = params
	return t.carryOut(ctx, env, tx, func(c *command) error {
		if c.fired && !t.Valid(env, tx) {
			return sqlerr.Unsupported("CREATE TABLE AS whose query reads what an event trigger has just changed")
		}
		return c.CreateTableAs(t.node.(*ast.CreateTableAs), source)
	})
}

// tableAsExecute is CREATE TABLE AS EXECUTE. It looks for the prepared statement when it runs.
type tableAsExecute struct{ definition }

func (t *tableAsExecute) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, _ []types.Datum, emit func(types.Row) error) (string, error) {
	n := *t.node.(*ast.CreateTableAs)
	if env.Host == nil {
		return "", sqlerr.Unsupported("CREATE TABLE AS EXECUTE outside a session")
	}
	stmt, oids, err := env.Host.Prepared(n.Execute.Name)
	if err != nil {
		return "", err
	}
	if n.Query, _ = stmt.Node.(*ast.Select); n.Query == nil {
		return "", sqlerr.New("42809", "prepared statement is not a SELECT")
	}
	params, err := dml.EvalArgs(ctx, env, tx, n.Execute.Name, n.Execute.Args, oids)
	if err != nil {
		return "", err
	}
	p, err := prepareTableAs(env, tx, &n, stmt.Params, oids)
	if err != nil {
		return "", err
	}
	if err := p.UseTables(ctx, env, tx); err != nil {
		return "", err
	}
	tag, err := p.Run(ctx, env, tx, params, emit)
	if n.NoData && err == nil {
		tag = "SELECT 0" // unlike the tag of a query WITH NO DATA
	}
	return tag, err
}

// family is the program of UPDATE or DELETE on a table with heirs: a query with a row for each
// one that was changed.
type family struct {
	*dml.Program
	kind    ast.Kind
	columns []dml.Column // nil without RETURNING
}

func (f family) Columns() []dml.Column {
	return f.columns
}

func (f family) Run(ctx context.Context, env *dml.Env, tx *mvcc.Txn, params []types.Datum, emit func(types.Row) error) (string, error) {
	if f.columns == nil {
		emit = func(types.Row) error { return nil }
	}
	tag, err := f.Program.Run(ctx, env, tx, params, emit)
	return f.kind.String() + strings.TrimPrefix(tag, "SELECT"), err
}
