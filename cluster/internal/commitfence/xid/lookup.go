package xid

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// errStandby means that the server is a standby, which may still receive the commit.
var errStandby = errors.New("the server is a standby")

// errBehindPgpool is the reason why Terminate has done nothing.
var errBehindPgpool = errors.New("Pgpool-II would take that for a failure of the server")

// Lookup queries one server about one transaction. It runs in its own transaction, so that all
// its statements reach the same run of the same server, even through a pooler. The caller
// calls Status first and Close last.
type Lookup struct {
	Conn    *pgconn.PgConn
	Receipt *Receipt
}

// Status returns the status of the ID, and the facts about the server that Decide needs.
func (q Lookup) Status(ctx context.Context) (Response, error) {
	if err := q.Conn.Exec(ctx, "begin isolation level read committed").Close(); err != nil {
		return Response{}, err
	}
	a, err := q.describeServer(ctx)
	if err != nil {
		return Response{}, err
	}
	row, err := queryRow(ctx, q.Conn, 2, fmt.Sprintf("select pg_catalog.txid_status(%d), "+
		"pg_catalog.txid_visible_in_snapshot(%[1]d, pg_catalog.txid_current_snapshot())", q.Receipt.id))
	switch {
	case pgerr.Code(err) == sqlstate.InvalidParameterValue:
		a.status = statusUnused
	case err != nil:
		return Response{}, err
	case string(row[0]) == statusCommitted && !isTrue(row[1]):
		a.status = statusRunning // a server may report a commit before its rows are visible
	default:
		a.status = string(row[0])
	}
	return a, nil
}

// describeServer returns a Response without the status.
func (q Lookup) describeServer(ctx context.Context) (Response, error) {
	if system, ok := simulated(q.Conn); ok {
		return Response{history: history{system: system}}, nil
	}
	row, err := queryRow(ctx, q.Conn, 5, "select "+runColumns+", pg_catalog.pg_is_in_recovery(), "+
		"pg_catalog.current_setting('synchronous_standby_names') <> '', "+
		"pg_catalog.current_setting('synchronous_commit') not in ('off', 'local')")
	if err != nil {
		return Response{}, err
	}
	if isTrue(row[2]) {
		return Response{}, errStandby
	}
	a := Response{run: run{integer(row[0]), integer(row[1])}, HasSyncStandbys: isTrue(row[3]), WaitsByDefault: isTrue(row[4])}
	if a.run == q.Receipt.run || q.Receipt.server.history.system == "" {
		return a, nil
	}
	row, err = queryRow(ctx, q.Conn, 1, "select pg_catalog.pg_last_xact_replay_timestamp()")
	if err != nil {
		return Response{}, err
	}
	a.replayedMicros = integer(row[0])
	a.history, err = readHistory(ctx, q.Conn)
	return a, err
}

// Terminate ends the session that runs the transaction, after Decide has returned ErrRunning.
// It finds the session by the transaction's ID, because the process may serve another client
// by now. It spares a commit that waits for a standby, because ending the wait would expose
// rows that a failover can lose. It also spares a session that waits in an extension, because
// postgres_fdw may have sent COMMIT to a foreign server.
//
// Between finding a session and ending it, a pooler may give it to another client, which then loses its connection.
// The verdict comes from the next status, and isn't affected.
func (q Lookup) Terminate(ctx context.Context) error {
	if q.Receipt.server.BehindPgpool {
		return errBehindPgpool
	}
	return q.Conn.Exec(ctx, fmt.Sprintf("select pg_catalog.pg_terminate_backend(pid) from pg_catalog.pg_stat_activity "+
		"where backend_xid::pg_catalog.text = '%d' and wait_event is distinct from 'SyncRep' "+
		"and wait_event_type is distinct from 'Extension'", uint32(q.Receipt.id))).Close()
}

// AwaitStandbys writes a WAL record and commits; a commit without a record wouldn't wait. If
// the server responds without a warning, its synchronous standbys have that commit and all
// earlier ones.
func (q Lookup) AwaitStandbys(ctx context.Context, a Response) error {
	sql := "set local client_min_messages = warning; select " + logRecord + "; commit"
	if !a.WaitsByDefault {
		sql = "set local synchronous_commit = on; " + sql
	}
	return q.Conn.Exec(ctx, sql).Close()
}

// Close ends the lookup's transaction. If that fails, it closes the connection.
func (q Lookup) Close(ctx context.Context) {
	if !q.Conn.IsClosed() && q.Conn.TxStatus() != 'I' && q.Conn.Exec(ctx, "rollback").Close() != nil {
		_ = q.Conn.Close(ctx) // the server rolls back
	}
}
