package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Prepare reports a wrong text, in every mode that can find out.
func TestPrepareReportsMistakes(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			for text, code := range map[string]string{"selec 1": "42601", "select * from no_such_table": "42P01", "select $1::int": ""} {
				stmt, err := db.Prepare(text)
				if code == "" || mode == "simple_protocol" {
					require.NoError(t, err, "%s: %s", mode, text)
					require.NoError(t, stmt.Close())
					continue
				}
				drivertest.RequireState(t, err, code)
				require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
			}
			drivertest.CheckIdle(t, db)
		}
		db := drivertest.OpenShared(t, "prepare=lazy")
		stmt, err := db.Prepare("select * from no_such_table")
		require.NoError(t, err)
		_, err = stmt.Exec()
		drivertest.RequireState(t, err, "42P01")
		_, err = drivertest.OpenShared(t).Prepare("select 1; select 2") // runs, though no server can prepare it
		require.NoError(t, err)
	})
}

// A statement is checked where it will run: it sees what its transaction or session
// has made.
func TestPrepareSeesItsSession(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := t.Context()
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("create table prepare_inside (a int)")
		require.NoError(t, err)
		stmt, err := tx.Prepare("insert into prepare_inside values ($1)")
		require.NoError(t, err)
		_, err = stmt.Exec(1)
		require.NoError(t, err)
		_, err = tx.Prepare("insert into prepare_inside values ($1, $2)")
		drivertest.RequireState(t, err, "42601")
		require.ErrorIs(t, tx.Commit(), cluster.ErrTxAborted)

		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		_, err = conn.ExecContext(ctx, "create temp table prepare_temp (a int)")
		require.NoError(t, err)
		_, err = conn.PrepareContext(ctx, "select * from prepare_temp")
		require.NoError(t, err)
		require.NoError(t, conn.Close())
		drivertest.CheckIdle(t, db)

		// A transaction that hasn't begun on the server isn't begun for it.
		tx, err = db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelSerializable})
		require.NoError(t, err)
		stmt, err = tx.Prepare("select current_setting('transaction_isolation')")
		require.NoError(t, err)
		var level string
		require.NoError(t, stmt.QueryRow().Scan(&level))
		require.Equal(t, "serializable", level)
		require.NoError(t, tx.Commit())
	})
}

// Where no node can be asked, that is the error, as is a context that is over.
func TestPrepareWithoutNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, err := driver.ParseConfig("postgres://u@one:1/db?sslmode=disable&acquire_timeout=100ms")
		require.NoError(t, err)
		config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("out of order") }
		db := sql.OpenDB(driver.NewConnector(config))
		defer db.Close()
		_, err = db.Prepare("select 1")
		require.ErrorIs(t, err, cluster.ErrNoNode)
		over, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = db.PrepareContext(over, "select 1")
		require.ErrorIs(t, err, context.Canceled)
	})
}

// preparesOf opens a DB and returns a function that says how often a server was asked
// to prepare something.
func preparesOf(t *testing.T, params ...string) (*sql.DB, func() int) {
	t.Helper()
	rec := &traceLog{}
	db := drivertest.OpenWith(t, drivertest.WithParams(drivertest.SharedDSN(t), params...), func(c *driver.Config) { c.Nodes[0].Conn.Tracer = rec })
	return db, func() int {
		rec.mu.Lock()
		defer rec.mu.Unlock()
		return rec.prepares
	}
}

// What Prepare has asked the first execution on the connection needn't ask again. As in pgx, each sql.Stmt
// is prepared once.
func TestPrepareCostsNothingLater(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, prepares := preparesOf(t, "max_conns_per_node=1", "acquire_timeout=20s")
		const stmts = 3
		for range stmts {
			stmt, err := db.Prepare("select $1::int + 41")
			require.NoError(t, err)
			one, err := db.Conn(t.Context())
			require.NoError(t, err)
			var got int
			require.NoError(t, stmt.QueryRow(1).Scan(&got)) // on another handle
			require.Equal(t, 42, got)
			require.NoError(t, one.Close())
			require.NoError(t, stmt.Close())
		}
		require.Equal(t, stmts, prepares())
	})
}

// database/sql prepares a statement again on each of its connections: a text that was
// found right isn't checked again, in any mode, nor are commands without a description.
func TestPrepareChecksOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec"} {
		db, prepares := preparesOf(t, "default_query_exec_mode="+mode)
		texts := []string{"select 1 as once", "listen nothing", "create table never_made (a int)"}
		for range 5 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.PingContext(t.Context()))
			_, err = conn.ExecContext(t.Context(), "set work_mem = '1MB'") // holds a server connection
			require.NoError(t, err)
			for _, text := range texts {
				_, err := db.Prepare(text)
				require.NoError(t, err)
			}
		}
		require.Equal(t, len(texts), prepares(), mode)
	}
}

// A text that is right in one session only, or no longer, isn't taken to be right.
func TestPrepareForgets(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, ctx := drivertest.OpenShared(t), t.Context()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(ctx, "create temp table only_here (a int)")
		require.NoError(t, err)
		_, err = conn.PrepareContext(ctx, "select * from only_here")
		require.NoError(t, err)
		_, err = db.Prepare("select * from only_here")
		drivertest.RequireState(t, err, "42P01")

		_, err = db.Exec("create table soon_gone (a int)")
		require.NoError(t, err)
		stmt, err := db.Prepare("select * from soon_gone")
		require.NoError(t, err)
		_, err = db.Exec("drop table soon_gone")
		require.NoError(t, err)
		_, err = stmt.Exec()
		drivertest.RequireState(t, err, "42P01")
		_, err = db.Prepare("select * from soon_gone")
		drivertest.RequireState(t, err, "42P01")
	})
}

// A mistake ends a transaction whether it has begun on the server or not.
func TestPrepareEndsTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		for _, before := range []string{"", "select 1"} {
			tx, err := db.Begin()
			require.NoError(t, err)
			if before != "" {
				_, err = tx.Exec(before)
				require.NoError(t, err)
			}
			_, err = tx.Prepare("insert into no_such_table values (1)")
			drivertest.RequireState(t, err, "42P01")
			_, err = tx.Exec("select 1")
			require.Error(t, err, "before: %q", before)
			require.ErrorIs(t, tx.Commit(), cluster.ErrTxAborted)
		}
		drivertest.CheckIdle(t, db)
	})
}

// While rows are open the server can't be asked, and COPY from the client never works.
func TestPrepareWithRowsOpen(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, ctx := drivertest.OpenShared(t), t.Context()
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		rows, err := conn.QueryContext(ctx, "select generate_series(1, 3)")
		require.NoError(t, err)
		stmt, err := conn.PrepareContext(ctx, "select 2 as later")
		require.NoError(t, err)
		n := 0
		for rows.Next() {
			n++
		}
		require.NoError(t, rows.Err())
		require.Equal(t, 3, n)
		_, err = stmt.ExecContext(ctx)
		require.NoError(t, err)
		_, err = db.Prepare("copy t from stdin")
		require.ErrorContains(t, err, "CopyFrom")
	})
}

// A standby that hasn't got a new table yet doesn't make a statement wrong, and one
// without its primary checks writes, too.
func TestPrepareOnStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	both := strings.Replace(primary.DSN(), primary.Addr(), primary.Addr()+","+standby.Addr(), 1)
	db := drivertest.OpenDSN(t, drivertest.WithParams(both, "read_from=prefer_replicas"))
	direct, err := sql.Open("pgx", standby.DSN())
	require.NoError(t, err)
	defer direct.Close()
	_, err = direct.Exec("select pg_wal_replay_pause()")
	require.NoError(t, err)
	_, err = db.Exec("create table quite_new (a int)")
	require.NoError(t, err)
	_, err = db.Prepare("select * from quite_new")
	require.NoError(t, err)
	_, err = db.Prepare("select * from no_such_table")
	drivertest.RequireState(t, err, "42P01")

	alone := drivertest.OpenDSN(t, drivertest.WithParams(standby.DSN(), "read_from=any"))
	_, err = alone.Prepare("create table anything (a int)")
	require.NoError(t, err)
	_, err = alone.Prepare("insert into no_such_table values (1)")
	drivertest.RequireState(t, err, "42P01")
}
