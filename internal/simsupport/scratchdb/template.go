package scratchdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// KeepAsTemplate prepares a database of Create to be copied for the rest of the process. It ends the
// database's sessions and allows no new ones, because CREATE DATABASE fails while its template has
// one. The server drops the database when the process ends, in whatever way.
func (o *Owner) KeepAsTemplate(ctx context.Context, name string) error {
	err := o.withSession(ctx, func(ctx context.Context, conn *pgconn.PgConn) error {
		if err := conn.Exec(ctx, "alter database "+name+" allow_connections false").Close(); err != nil {
			return err
		}
		if _, err := column(ctx, conn, "select pg_terminate_backend(pid) from pg_stat_activity where datname = $1 and usename = current_user", name); err != nil {
			return err
		}
		return o.dropper.arm(ctx, o, name)
	})
	if err != nil {
		return fmt.Errorf("making a template of the database %s: %w", name, err)
	}
	return nil
}

// dropAtExit has the server drop what the Owner's runs have created so far when the process ends. Such a
// database has a name of the user's choice, so it can't wait for the next run: it might be in use by then.
func (o *Owner) dropAtExit(ctx context.Context) error {
	if o.borrowed {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	return o.dropper.arm(ctx, o)
}

// renameByOID returns a command that renames a database if it exists. DROP DATABASE needs a name, and
// another database may have the present one by the time it runs.
func renameByOID(oid uint32, name string) string {
	return fmt.Sprintf(`do $$ declare old name := (select datname from pg_database where oid = %[1]d); begin
		perform pg_terminate_backend(pid) from pg_stat_activity where datid = %[1]d and usename = current_user;
		execute format('alter database %%1$I is_template false; alter database %%1$I rename to %[2]s', old);
	exception when others then null; end $$`, oid, name)
}

// exitDropper has the server drop databases and roles when the Owner's lock is released. A test binary has no
// hook for its exit, so the commands are sent in advance: a session waits for the lock, with DROP
// DATABASE next in its pipeline. The server notices that this session's client has gone only when it
// responds, which it does at the final Sync.
type exitDropper struct {
	// mu is held during I/O, so that the session with the longest list is the one that remains.
	mu        sync.Mutex
	templates []string
	conn      *pgconn.PgConn // nil before the first arm
}

// arm replaces the waiting session by one that also drops these templates, and what the Owner's Scopes
// contain now. One session serves them all, because a server has few connections.
func (d *exitDropper) arm(ctx context.Context, o *Owner, templates ...string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	conn, err := o.connect(ctx)
	if err != nil {
		return err
	}
	if _, err := column(ctx, conn, "select pg_terminate_backend(pid) "+locksWithKey+" and not granted", fmt.Sprint(o.key)); err != nil {
		return errors.Join(err, conn.Close(ctx))
	}
	if d.conn != nil {
		_ = d.conn.Conn().Close() // its session has just been terminated
	}
	d.conn, d.templates = conn, append(d.templates, templates...)

	// DROP DATABASE must be the first command of its transaction, hence the COMMIT. The previous
	// session survives if it wasn't waiting yet, and may drop a database first. The notice of that
	// would be a response, so it is turned off.
	commands := []string{"begin", "set client_min_messages = error", fmt.Sprintf("select pg_advisory_xact_lock(%d)", o.key)}
	names, roles := slices.Clone(d.templates), []uint32(nil)
	for _, scope := range o.openScopes() {
		databases, held := scope.contents()
		for oid, name := range databases {
			commands, names = append(commands, renameByOID(oid, name)), append(names, name)
		}
		roles = append(roles, held...)
	}
	commands = append(commands, "commit")
	for _, name := range names {
		commands = append(commands, "drop database if exists "+name+" with (force)")
	}
	commands = append(commands, dropRoles(roles))
	frontend := conn.Frontend()
	for _, sql := range commands {
		frontend.SendParse(&pgproto3.Parse{Query: sql})
		frontend.SendBind(&pgproto3.Bind{})
		frontend.SendExecute(&pgproto3.Execute{})
	}
	frontend.SendSync(&pgproto3.Sync{})
	return frontend.Flush()
}

func (d *exitDropper) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn == nil {
		return nil
	}
	return d.conn.Conn().Close()
}
