package scratchdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/connecterr"
	"github.com/anywriter/anywriter/internal/pgpool"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// DefaultTemplate is the database that PostgreSQL copies unless it is told another.
const DefaultTemplate = "template1"

// commandTimeout is generous: DROP DATABASE waits for a checkpoint, and other tests share the server.
const commandTimeout = 2 * time.Minute

// Owner creates and drops the databases of one run. It is safe for concurrent use. Its methods
// finish even if their context is canceled, because an interrupted command could leave a database
// behind.
type Owner struct {
	// dsnPrefix is the data source name of a database, without its name.
	dsnPrefix string
	config    *pgconn.Config
	purpose   string
	key       int64
	// borrowed is set for the Owner of Borrow. It keeps no session, which would keep the user's database
	// from being copied. So it holds no locks, and nothing is dropped if its process is killed.
	borrowed bool
	dropper  exitDropper

	// lockMu is held during I/O, because a session runs one query at a time.
	lockMu sync.Mutex
	// lock is the session that holds the advisory lock with key, and those of roles.
	lock *pgconn.PgConn

	mu    sync.Mutex
	count int
	// scopes are those of the databases that Create has returned, the oldest first.
	scopes []*Scope
	// inherited is the Scope of a template of another Owner, or nil.
	inherited *Scope
	refusals  []string
}

func newOwner(config *pgconn.Config, purpose string) *Owner {
	// The key must differ between processes, so it can't come from a seed.
	return &Owner{config: config, purpose: purpose, key: rand.Int64()}
}

// Open connects to a server, and drops the leftovers of runs that have ended. purpose is a short
// lowercase word for the databases' names. The caller either calls Close or keeps the Owner
// reachable until the process ends.
func Open(ctx context.Context, dsn, purpose string) (*Owner, error) {
	config, err := ParseDSN(dsn)
	if err != nil {
		return nil, err
	}
	prefix, err := databasePrefix(dsn, config)
	if err != nil {
		return nil, err
	}
	if config.Database == DefaultTemplate { // a database with a session can't be copied
		config.Database = "postgres"
	}
	o := newOwner(config, purpose)
	o.dsnPrefix = prefix
	if o.lock, err = o.connect(ctx); err != nil {
		return nil, err
	}
	if mode, err := pgpool.Detect(ctx, o.lock); err != nil {
		return nil, errors.Join(err, o.lock.Close(ctx))
	} else if mode.IsPgpool() {
		return nil, errors.Join(errPgpool, o.lock.Close(ctx))
	}
	if err := o.lock.Exec(ctx, fmt.Sprintf("select pg_advisory_lock(%d)", o.key)).Close(); err != nil {
		return nil, errors.Join(err, o.lock.Close(ctx))
	}
	o.dropLeftovers(ctx)
	return o, nil
}

var errPgpool = errors.New("the address leads to Pgpool-II, which detaches a server if a session there is ended, " +
	"as it is when a temporary database is dropped: name the PostgreSQL server itself")

// disableTimeouts keeps the server's configuration from ending a session that waits on purpose. Not
// every version has each of these settings.
const disableTimeouts = `select set_config(name, '0', false) from pg_settings where name in
	('statement_timeout', 'lock_timeout', 'transaction_timeout', 'idle_session_timeout', 'client_connection_check_interval')`

func (o *Owner) connect(ctx context.Context) (*pgconn.PgConn, error) {
	conn, err := pgconn.ConnectConfig(ctx, o.config)
	if err != nil {
		return nil, connecterr.CauseFirst(err)
	}
	if err := conn.Exec(ctx, disableTimeouts).Close(); err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}
	return conn, nil
}

// withSession calls f with a new session, so that the commands of parallel tests don't queue.
func (o *Owner) withSession(ctx context.Context, f func(context.Context, *pgconn.PgConn) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	conn, err := o.connect(ctx)
	if err != nil {
		return err
	}
	return errors.Join(f(ctx, conn), conn.Close(ctx))
}

// inspect calls f with a session for short queries: that of the lock, or a new one if that has ended.
// f may be called twice.
func (o *Owner) inspect(ctx context.Context, f func(context.Context, *pgconn.PgConn) error) error {
	if err := o.withLockSession(ctx, f); !errors.Is(err, errLockLost) {
		return err
	}
	return o.withSession(ctx, f)
}

func (o *Owner) withLockSession(ctx context.Context, f func(context.Context, *pgconn.PgConn) error) error {
	o.lockMu.Lock()
	defer o.lockMu.Unlock()
	if o.lock == nil {
		return errLockLost
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	if err := f(ctx, o.lock); !o.lock.IsClosed() {
		return err
	}
	return errLockLost
}

// changeLocks runs a command that takes or releases advisory locks.
func (o *Owner) changeLocks(ctx context.Context, sql string) error {
	if o.borrowed {
		return nil
	}
	return o.withLockSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) error { return conn.Exec(ctx, sql).Close() })
}

func query(ctx context.Context, conn *pgconn.PgConn, sql string, args ...string) (rows [][][]byte, err error) {
	params := make([][]byte, len(args))
	for i, arg := range args {
		params[i] = []byte(arg)
	}
	result := conn.ExecParams(ctx, sql, params, nil, nil, nil).Read()
	return result.Rows, result.Err
}

// column returns the first column of a query's rows.
func column(ctx context.Context, conn *pgconn.PgConn, sql string, args ...string) (values []string, err error) {
	rows, err := query(ctx, conn, sql, args...)
	for _, row := range rows {
		values = append(values, string(row[0]))
	}
	return values, err
}

// locksWithKey selects from pg_locks, which also shows the advisory locks of other databases.
const locksWithKey = `from pg_locks where locktype = 'advisory' and objsubid = 1 and (classid::int8 << 32 | objid::int8) = $1`

// isAlive reports whether the Owner with a key still holds its lock.
func isAlive(ctx context.Context, conn *pgconn.PgConn, key int64) (bool, error) {
	holders, err := column(ctx, conn, "select pid "+locksWithKey+" and granted", fmt.Sprint(key))
	return len(holders) > 0, err
}

// dropLeftovers ignores errors: a leftover is no reason to fail this run, and the next one tries again.
func (o *Owner) dropLeftovers(ctx context.Context) {
	// An Owner takes its lock before it creates a database, so the locks are read after the names.
	names, _ := column(ctx, o.lock, "select datname from pg_database where pg_get_userbyid(datdba) = current_user")
	for _, name := range names {
		key, ok := keyOf(name)
		if !ok {
			continue
		}
		if alive, err := isAlive(ctx, o.lock, key); err == nil && !alive {
			_ = o.Drop(ctx, name)
		}
	}
	_ = o.lock.Exec(ctx, dropRoles(nil)).Close()
}

var errLockLost = errors.New("the connection that marks this process's databases as in use has ended: " +
	"the server has restarted, or a test has terminated the sessions of other databases")

// Create copies a template, with the settings of ALTER DATABASE, and returns the copy's name.
func (o *Owner) Create(ctx context.Context, template string) (name string, err error) {
	name = o.nextName()
	err = o.withSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) error {
		switch alive, err := isAlive(ctx, conn, o.key); {
		case err != nil:
			return err
		case !alive:
			return errLockLost
		}
		if err := conn.Exec(ctx, "create database "+name+" template "+pgx.Identifier{template}.Sanitize()).Close(); err != nil {
			return err
		}
		if err := copySettings(ctx, conn, template, name); err != nil {
			return errors.Join(err, drop(ctx, conn, name))
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("creating a database on the PostgreSQL server: %w", err)
	}
	scope := newScope(o, o.Scope(template), name)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.scopes = append(o.scopes, scope)
	return name, nil
}

func (o *Owner) nextName() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count++
	return databaseName(o.purpose, o.key, o.count)
}

// Inherit lets the copies of another Owner's template use what was created with that template. template
// may be nil.
func (o *Owner) Inherit(template *Scope) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inherited = template
}

// Scope returns the Scope of a database of Create or Inherit, or nil.
func (o *Owner) Scope(name string) *Scope {
	for _, s := range o.openScopes() {
		if s.database == name {
			return s
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.inherited != nil && o.inherited.database == name {
		return o.inherited
	}
	return nil
}

func (o *Owner) openScopes() []*Scope {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.scopes)
}

func (o *Owner) forget(s *Scope) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.scopes = slices.DeleteFunc(o.scopes, func(other *Scope) bool { return other == s })
}

// maxRefusals keeps a report short if a program tries a new name in each run.
const maxRefusals = 3

// Refusals returns the first distinct reasons of the RefusedErrors of the Owner's Scopes.
func (o *Owner) Refusals() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.refusals)
}

func (o *Owner) noteRefusal(reason string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.refusals) < maxRefusals && !slices.Contains(o.refusals, reason) {
		o.refusals = append(o.refusals, reason)
	}
}

// settingCommands returns the commands that give database $2 the settings of database $1. FROM CURRENT
// keeps a list such as search_path intact, which a quoted value wouldn't.
const settingCommands = `
	select format('select set_config(%1$L, %2$L, true); alter %3$s %4$I set %1$I from current',
		split_part(setting, '=', 1), substr(setting, strpos(setting, '=') + 1),
		case setrole when 0 then 'database' else format('role %I in database', pg_get_userbyid(setrole)) end, $2::text)
	from pg_db_role_setting join pg_database on oid = setdatabase, unnest(setconfig) setting
	where datname = $1`

// copySettings copies what CREATE DATABASE leaves out. Migrations, and extensions such as
// postgis_topology, set search_path this way.
func copySettings(ctx context.Context, conn *pgconn.PgConn, from, to string) error {
	if from == DefaultTemplate {
		return nil
	}
	commands, err := column(ctx, conn, settingCommands, from, to)
	for i := 0; i < len(commands) && err == nil; i++ {
		err = conn.Exec(ctx, commands[i]).Close()
	}
	return err
}

// DSN returns the Owner's data source name with another database.
func (o *Owner) DSN(name string) string { return o.dsnPrefix + name }

// Drop drops a database that Create has returned, and ends its sessions. It closes the database's Scope.
func (o *Owner) Drop(ctx context.Context, name string) error {
	if scope := o.Scope(name); scope != nil {
		return scope.Close(ctx)
	}
	return o.withSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) error { return drop(ctx, conn, name) })
}

func drop(ctx context.Context, conn *pgconn.PgConn, name string) error {
	err := conn.Exec(ctx, "drop database if exists "+pgx.Identifier{name}.Sanitize()+" with (force)").Close()
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == sqlstate.InsufficientPrivilege {
		// The role may not end one of the sessions. Without FORCE the server waits five seconds for them.
		return conn.Exec(ctx, "drop database if exists "+pgx.Identifier{name}.Sanitize()).Close()
	}
	return err
}

// dropByOID drops a database that a run has created, and may have renamed or dropped since.
func dropByOID(ctx context.Context, conn *pgconn.PgConn, oid uint32) error {
	found, err := readObjects(ctx, conn, "kind = 'database' and oid = $1", fmt.Sprint(oid))
	if err != nil || len(found) == 0 {
		return err
	}
	if found[0].shared {
		err = conn.Exec(ctx, "alter database "+pgx.Identifier{found[0].name}.Sanitize()+" is_template false").Close()
	}
	return errors.Join(err, drop(ctx, conn, found[0].name))
}

// Close drops all databases of the Owner with their roles, and releases its lock.
func (o *Owner) Close(ctx context.Context) (err error) {
	for _, scope := range slices.Backward(o.openScopes()) { // a copy may depend on its template's roles
		err = errors.Join(err, scope.Close(ctx))
	}
	o.lockMu.Lock()
	defer o.lockMu.Unlock()
	return errors.Join(err, o.dropper.close(), o.lock.Close(context.WithoutCancel(ctx)))
}
