package catalog

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
)

// remoteTablesSQL returns a row if other servers may take part in a commit. file_fdw only reads.
const remoteTablesSQL = "select true from pg_catalog.pg_extension where extname = 'citus' union all " +
	"select true from pg_catalog.pg_foreign_table t join pg_catalog.pg_foreign_server s on s.oid = t.ftserver " +
	"join pg_catalog.pg_foreign_data_wrapper w on w.oid = s.srvfdw where w.fdwname <> 'file_fdw' limit 1"

// sessionRemoteTablesSQL is remoteTablesSQL for the transactions of the server process $1. A
// process can't have used a table of postgres_fdw before it has loaded that library, which since
// PostgreSQL 15 defines a setting. Other wrappers leave no such trace.
const sessionRemoteTablesSQL = "select true from pg_catalog.pg_extension where extname = 'citus' union all " +
	"select true from pg_catalog.pg_foreign_table t join pg_catalog.pg_foreign_server s on s.oid = t.ftserver " +
	"join pg_catalog.pg_foreign_data_wrapper w on w.oid = s.srvfdw join pg_catalog.pg_proc h on h.oid = w.fdwhandler " +
	"where w.fdwname <> 'file_fdw' and (h.prosrc <> 'postgres_fdw_handler' or pg_catalog.pg_backend_pid() <> $1::int8 " +
	"or pg_catalog.current_setting('server_version_num')::int < 150000 " +
	"or exists (select from pg_catalog.pg_settings where name = 'postgres_fdw.application_name')) limit 1"

// remoteTablesTimeout bounds a lookup, which the caller's context doesn't: a deadline that
// passes during the lookup would turn a plain conflict into an unknown outcome.
const remoteTablesTimeout = 2 * time.Second

// QueryRemoteTables asks a server whether its database has foreign tables or Citus. The answer
// is never cached, because either may have been created a moment ago.
func QueryRemoteTables(ctx context.Context, conn *pgconn.PgConn) (decision.Answer, error) {
	return queryAnyRow(ctx, conn, remoteTablesSQL)
}

// querySession is QueryRemoteTables for the session of conn. Behind a pooler the query may reach
// another session than the transaction did, so the answer is the database's.
func querySession(ctx context.Context, conn *pgconn.PgConn, pooled bool) (decision.Answer, error) {
	answer, err := QueryRemoteTables(ctx, conn)
	if answer != decision.Yes || pooled {
		return answer, err
	}
	return queryAnyRow(ctx, conn, sessionRemoteTablesSQL, strconv.AppendUint(nil, uint64(conn.PID()), 10))
}

// queryAnyRow answers whether a query returns a row.
func queryAnyRow(ctx context.Context, conn *pgconn.PgConn, sql string, args ...[]byte) (decision.Answer, error) {
	result := conn.ExecParams(ctx, sql, args, nil, nil, nil).Read()
	switch {
	case result.Err != nil:
		return decision.Unavailable, result.Err
	case len(result.Rows) > 0:
		return decision.Yes, nil
	default:
		return decision.No, nil
	}
}

// LookUpRemoteTables asks after a failed commit on conn, a connection to node, whether its session
// can have used a foreign table or Citus. If conn can't answer, another connection answers for the
// whole database. conn may be closed afterwards. pooled says whether it leads to a pooler.
//
// The two lookups take up to 4 s together, even if the caller's context has ended. If postgres_fdw is in a preload
// setting, every session has loaded it, so the answer is the whole database's too.
func LookUpRemoteTables(t *topology.Topology, node *topology.Node, conn *pgconn.PgConn, pooled bool) decision.Answer {
	if !conn.IsClosed() && !conn.IsBusy() && conn.TxStatus() == 'I' {
		ctx, cancel := context.WithTimeout(context.Background(), remoteTablesTimeout)
		defer cancel()
		if answer, err := querySession(ctx, conn, pooled); err == nil {
			return answer
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), remoteTablesTimeout)
	defer cancel()
	conn, release, err := borrow(ctx, t, node)
	if err != nil {
		return decision.Unavailable
	}
	defer release()
	answer, _ := QueryRemoteTables(ctx, conn) // the answer is Unavailable after an error
	return answer
}

// borrow returns a connection to a node that takes writes, if possible to another one than failed.
func borrow(ctx context.Context, t *topology.Topology, failed *topology.Node) (conn *pgconn.PgConn, release func(), err error) {
	avoid := balancer.Set{}.With(failed.Index())
	return cmp.Or(t.PickWriter(&avoid), failed).Borrow(ctx)
}
