//go:build unix

package client_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// sent counts the simple queries, and the requests and commands of the extended protocol.
type sent struct{ queries, syncs, executes int64 }

func sentBy(proxy *faultproxy.Proxy, f func()) sent {
	count := func(kind byte) int64 { return proxy.Messages(faultproxy.ToServer, kind) }
	before := sent{count('Q'), count('S'), count('E')}
	f()
	return sent{count('Q') - before.queries, count('S') - before.syncs, count('E') - before.executes}
}

// After an error, Odyssey waits for the response to a command that the server has skipped.
func TestExecWithoutArgumentsInATransactionIsASimpleQuery(t *testing.T) {
	simple, extended := sent{queries: 1}, sent{syncs: 1, executes: 1}
	withBegin, withBeginAndEmpty := sent{syncs: 1, executes: 2}, sent{syncs: 1, executes: 3}
	afterBegin := sent{queries: 2}
	b := startBouncer(t, "transaction")
	for name, c := range map[string]struct {
		dsn, addr         string
		dial              cluster.DialFunc
		first, autocommit sent
	}{
		"direct":                       {drivertest.SharedDSN(t), drivertest.Shared(t).Addr(), nil, withBeginAndEmpty, extended},
		"pooler":                       {b.DSN(), b.Addr(), dialWithLargeProcessID, afterBegin, extended},
		"pooler that may be Pgpool-II": {b.DSN(), b.Addr(), dialWithSmallProcessID, afterBegin, simple},
	} {
		t.Run(name, func(t *testing.T) {
			dsn, proxy := proxyTo(t, c.dsn, c.addr)
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenWith(t, drivertest.WithParams(dsn, oneQuietConn), func(config *driver.Config) { config.DialFunc = c.dial })
				execOK(t, db, `drop table if exists simple_rows; create table simple_rows (n int, s text);
					create or replace procedure simple_out(inout n int) language sql as 'select 1'`)
				for text, want := range map[string][2]sent{
					"select pg_advisory_xact_lock(89)":               {c.first, simple},
					"insert into simple_rows values (1) returning n": {c.first, simple},
					literalInsert("simple_rows", 0, 3000):            {c.first, simple},
					"explain select 1":                               {c.first, simple},
					"call simple_out(1)":                             {c.first, simple},
					"insert into simple_rows values (1)":             {withBegin, extended},
				} {
					execOK(t, db, text) // it is described only once
					inCommittedTx(t, db, func(tx execer) {
						for i := range want {
							require.Equal(t, want[i], sentBy(proxy, func() { execOK(t, tx, text) }), "%.50s", text)
						}
					})
				}

				tx, err := db.Begin()
				require.NoError(t, err)
				require.Equal(t, sent{syncs: 1, executes: 3}, sentBy(proxy, func() {
					require.NoError(t, errorOnly(tx.ExecContext(driver.WithCommit(t.Context()), "select pg_advisory_xact_lock(89)")))
				}), "BEGIN, the statement and COMMIT")
				require.NoError(t, tx.Commit())

				require.Equal(t, c.autocommit, sentBy(proxy, func() { execOK(t, db, "insert into simple_rows values (1)") }), "autocommit")
			})
		})
	}
}

// Behind PgBouncer, BEGIN costs a round trip only after a refusal that the program hasn't asked for.
func TestRefusalInAReadOnlyTransactionLeavesBeginInItsFlush(t *testing.T) {
	b := startBouncer(t, "transaction")
	dsn, proxy := proxyTo(t, b.DSN(), b.Addr())
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, oneQuietConn))
		execOK(t, db, "drop table if exists refused_rows; create table refused_rows (n int)")
		const insert = "insert into refused_rows values (1)"
		pool := drivertest.ClusterOf(t, db)
		for name, c := range map[string]struct {
			options pgx.TxOptions
			first   string
		}{
			"option":     {pgx.TxOptions{AccessMode: pgx.ReadOnly}, "select 1"},
			"BeginQuery": {pgx.TxOptions{BeginQuery: "begin read only"}, "select 1"},
			"statement":  {pgx.TxOptions{}, "set transaction read only"},
		} {
			tx, err := pool.BeginTx(t.Context(), c.options)
			require.NoError(t, err)
			mustExec(t, tx, c.first)
			_, err = tx.Exec(t.Context(), insert)
			requireSQLState(t, err, "25006")
			require.NoError(t, tx.Rollback(t.Context()))

			execOK(t, db, insert)
			inCommittedTx(t, db, func(tx execer) {
				require.EqualValues(t, 1, syncs(t, proxy, func() { execOK(t, tx, insert) }), name)
			})
		}
	})
}

// Since version 1.21, PgBouncer can answer a Parse by name with another client's statement.
func TestNewInstanceGetsThePresentTypesBehindBouncer(t *testing.T) {
	const insert = "insert into instance_days values ($1)"
	b := startBouncerOf(t, "transaction", 1)
	for _, key := range []string{"", namedStatementsKey} {
		drivertest.WithShared(t, func(t *testing.T) {
			control, dsn := drivertest.OpenPgx(t), drivertest.WithParams(b.DSN(), oneQuietConn, key)
			noon := time.Date(2024, time.May, 6, 12, 0, 0, 0, time.UTC)
			execOK(t, control, "drop table if exists instance_days; create table instance_days (day date)")
			execOK(t, drivertest.OpenDSN(t, dsn), insert, noon)
			execOK(t, control, "truncate instance_days; alter table instance_days alter day type timestamp")
			execOK(t, drivertest.OpenDSN(t, dsn), insert, noon)
			require.Equal(t, noon, valueIn[time.Time](t, control, "select day from instance_days"), key)
		})
	}
}

// A Conn that has only read leaves a connection that has died.
func TestHeldConnPreparesAgainAfterAMove(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		control := drivertest.OpenPgx(t)
		conn, err := drivertest.ClusterOf(t, drivertest.OpenShared(t, oneQuietConn, "application_name=polling")).Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
		for range 2 {
			tx := begin(t, conn)
			_, err := tx.Prepare(t.Context(), "poll", "select 7")
			require.NoError(t, err)
			require.Equal(t, 7, scanned[int](t, tx, "poll"))
			require.NoError(t, tx.Commit(t.Context()))
			execOK(t, control, "select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name = 'polling'")
			virtualtime.Sleep(2 * time.Second) // an idle connection is checked after a second
		}
	})
}
