package exchange

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/wire/pgxfield"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

// Reset returns these errors to have the pool replace the connection.
var (
	// An event trigger on login (PostgreSQL 17) may have set up the session, and can't be run again.
	errLoginTrigger = errors.New("the database has an event trigger on login")
	// DEALLOCATE ALL would also remove the statements of the pooler's other clients.
	errPreparedBehindPooler = errors.New("names were prepared in a pooler's server session")
)

const (
	loginTriggerSQL = "select from pg_catalog.pg_database where dathasloginevt and datname = pg_catalog.current_database()"
	// otherStatementsSQL lists the prepared statements that aren't in the driver's cache.
	otherStatementsSQL = "select name from pg_catalog.pg_prepared_statements where name not like '" + prepared.NamePrefix + "%'"
)

// Resettable implements topology.Attachment.
func (sc *ServerConn) Resettable() bool { return !sc.Loaded }

// Reset implements topology.Attachment. It removes the session state that the application and
// the login hooks have left, so that the hooks can run again. The driver's own prepared
// statements stay if possible.
func (sc *ServerConn) Reset(ctx context.Context) error {
	if sc.Prepared && sc.BehindPooler() {
		return errPreparedBehindPooler
	}
	if err := sc.execResetSQL(ctx); err != nil {
		return err
	}
	if err := sc.resetStatements(ctx); err != nil {
		return err
	}
	delete(sc.PG.CustomData(), forcedKey)
	sc.dropNotifications()
	return nil
}

// execResetSQL sends the engine's reset commands in one round trip.
func (sc *ServerConn) execResetSQL(ctx context.Context) error {
	profile := sc.Node.Profile()
	var major int
	_, _ = fmt.Sscanf(sc.PG.ParameterStatus("server_version"), "%d", &major) // 0 if there is no number
	if major < 17 || !profile.Processes || sc.BehindPooler() {
		return sc.PG.Exec(ctx, profile.Reset).Close()
	}
	results, err := sc.PG.Exec(ctx, profile.Reset+"; "+loginTriggerSQL).ReadAll()
	if err == nil && len(results) > 0 && len(results[len(results)-1].Rows) > 0 {
		return errLoginTrigger
	}
	return err
}

// resetStatements deallocates the prepared statements that must not survive a reset.
func (sc *ServerConn) resetStatements(ctx context.Context) error {
	switch {
	case sc.Prepared:
		return sc.deallocateAll(ctx)
	case sc.BehindPooler() || !hook.HasLoginHooks(sc.PG):
		return nil
	case sc.Stmts.Invalidated():
		// After DEALLOCATE or DISCARD, pgx would skip a hook's Prepare of a statement that is gone.
		return sc.deallocateAll(ctx)
	case sc.Node.Profile().PartialCatalog:
		return sc.deallocateAll(ctx) // the hooks' statements can't be listed
	case sc.hooksPrepareNothing:
		return nil
	default:
		return sc.deallocateHookStatements(ctx)
	}
}

// deallocateAll removes all statements from the server, from pgx's caches and from the driver's.
func (sc *ServerConn) deallocateAll(ctx context.Context) error {
	sc.Prepared = false
	sc.Stmts.Clear()
	return sc.pgxFields.DeallocateAll(ctx, sc.Pgx)
}

// deallocateHookStatements removes the statements that a login hook has prepared by SQL or by
// pgconn, because the hook's next call would fail on them. The statements of pgx.Conn stay:
// its Prepare is idempotent.
func (sc *ServerConn) deallocateHookStatements(ctx context.Context) error {
	results, err := sc.PG.Exec(ctx, otherStatementsSQL).ReadAll()
	if err != nil && (pgerr.Code(err) == "" || !sc.Reusable()) {
		return err
	}
	// An engine without the view lists nothing. If a hook then fails, the connection is replaced.
	var commands []string
	for _, result := range results {
		for _, row := range result.Rows {
			if len(row) == 1 && !sc.isTrackedByPgx(string(row[0])) {
				commands = append(commands, "deallocate "+pgx.Identifier{string(row[0])}.Sanitize())
			}
		}
	}
	if len(commands) == 0 {
		sc.hooksPrepareNothing = true
		return nil
	}
	return sc.PG.Exec(ctx, strings.Join(commands, "; ")).Close()
}

// isTrackedByPgx reports whether pgx.Conn relies on a statement, given its name on the server.
func (sc *ServerConn) isTrackedByPgx(name string) bool {
	// The server truncates longer names, so pgx may know this one by another name.
	const maxNameBytes = 63
	_, ok := sc.pgxFields.PreparedSQL(sc.Pgx, name)
	return ok || pgxfield.IsGeneratedName(name) || len(name) >= maxNameBytes
}

// dropNotifications discards the notifications that pgx has buffered for the previous user.
func (sc *ServerConn) dropNotifications() {
	canceled, cancel := context.WithCancel(context.Background())
	cancel() // WaitForNotification then returns only the buffered notifications
	for {
		if _, err := sc.Pgx.WaitForNotification(canceled); err != nil {
			return
		}
	}
}
