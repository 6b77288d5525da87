package system

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/routine"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// System is the jobs and roles of one cluster. It is safe for concurrent use. Make it with New.
type System struct {
	now func() time.Time

	mu       sync.Mutex
	holds    int
	released chan struct{} // closed when holds becomes 0; nil while it is 0
	// backlog is set while the catalog may have unfinished jobs, or an open transaction may add one.
	backlog bool
	// lastHeld is when the latest job was held, and lastRelease when the latest hold ended.
	lastHeld, lastRelease time.Time
}

// New returns the System of a cluster whose clock of SQL is now. restored says that the cluster begins
// with the state of another, which may have unfinished jobs.
func New(now func() time.Time, restored bool) *System { return &System{now: now, backlog: restored} }

// Settings gives a node's settings DSQL's values, and returns them.
func Settings(c setting.Catalogue) setting.Catalogue { return c.WithDSQL() }

// InitEnv gives a new session DSQL's version and the functions of the schema sys.
func (s *System) InitEnv(env *session.Env) {
	env.Version = "PostgreSQL 16"
	env.Native = func(f *catalog.Function, args []types.Datum) (types.Datum, error) { return s.call(env, f, args) }
	routine.Install(env)
	env.Prepare = func(env *session.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID) (session.Program, error) {
		p, err := define.Prepare(env, tx, stmt, params)
		return s.adapt(stmt, p, err)
	}
}

// Prepare makes the program of a statement. It passes PostgreSQL's statements on to sql.
func (s *System) Prepare(env *session.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID, sql session.Engine) (session.Program, error) {
	p, err := sql.Prepare(env, tx, stmt, params)
	return s.adapt(stmt, p, err)
}

// adapt returns DSQL's program for a statement, given the result of preparing it for PostgreSQL.
func (s *System) adapt(stmt ast.Statement, p session.Program, err error) (session.Program, error) {
	if err != nil {
		return nil, err
	}
	return dialect.WithCatalogRules(stmt, s.extend(stmt, p)), nil
}

// extend adds jobs and the rules for roles to a statement's program.
func (s *System) extend(stmt ast.Statement, p session.Program) session.Program {
	switch n := stmt.Node.(type) {
	case *ast.CreateIndex:
		if n.Async {
			return s.async(p, func(c *relation.Command) (*job, error) { return submitIndex(c, p, n) })
		}
	case *ast.AlterTable:
		if n.Async {
			return s.async(p, func(c *relation.Command) (*job, error) { return submitValidation(c, p, n) })
		}
	case *ast.IAMGrant:
		return &command{Program: p, tag: n.Tag(), run: func(c *relation.Command) (types.Row, error) { return nil, mapIdentity(c, n) }}
	case *ast.AlterRole, *ast.DropRole, *ast.AlterSettings, *ast.Rename:
		return &command{Program: p, run: func(c *relation.Command) (types.Row, error) {
			if err := protectRoles(c, n); err != nil {
				return nil, err
			}
			return nil, runIn(c, p)
		}}
	}
	return p
}

// call runs a function of sys.sql.
func (s *System) call(env *session.Env, f *catalog.Function, args []types.Datum) (types.Datum, error) {
	var rows any
	switch f.Name {
	case "native_wait":
		return s.wait(env, args[0].(string))
	case "native_jobs":
		rows = listJobs(env.Catalog, s.now())
	default:
		rows = listMappings(env.Catalog)
	}
	text, err := json.Marshal(rows)
	return string(text), err
}

// command is the program of a definition that DSQL adds or extends.
type command struct {
	session.Program
	tag     string // run may set relation.Command.Tag instead
	columns []session.Column
	run     func(*relation.Command) (types.Row, error) // the row is nil for none
}

// Columns implements session.Program.
func (p *command) Columns() []session.Column { return p.columns }

// Run implements session.Program. It carries out all of the command or nothing.
func (p *command) Run(ctx context.Context, env *session.Env, tx *mvcc.Txn, _ []types.Datum, emit func(types.Row) error) (string, error) {
	c := &relation.Command{Ctx: ctx, Env: env, Tx: tx, Tag: p.tag}
	var row types.Row
	err := changeSchema(c, func() (err error) {
		row, err = p.run(c)
		return err
	})
	if err == nil && row != nil {
		err = emit(row)
	}
	return c.Tag, err
}

// changeSchema runs f as a definition that excludes the writers of the tables that it changes.
func changeSchema(c *relation.Command, f func() error) error {
	defer c.Env.Enter(c.Ctx, c.Tx)()
	return c.Tx.Change(lock.TableExclusive, func() error { return atomically(c, f) })
}

// atomically runs f as one command of the transaction, and undoes it after an error.
func atomically(c *relation.Command, f func() error) error {
	mark := c.Tx.Savepoint()
	c.Tx.NextCommand()
	err := f()
	if err != nil {
		c.Tx.RollbackTo(mark)
	}
	c.Tx.NextCommand()
	return err
}

// runIn runs PostgreSQL's program of a definition, and takes its command tag.
func runIn(c *relation.Command, p session.Program) (err error) {
	c.Tag, err = p.Run(c.Ctx, c.Env, c.Tx, nil, nil)
	return err
}

// entries returns those of a class, by OID.
func entries(r catalog.Reader, class catalog.Class) (out []*catalog.Entry) {
	for _, rel := range r.Relations() {
		if rel.Entry != nil && rel.Entry.Class == class {
			out = append(out, rel.Entry)
		}
	}
	return out
}
