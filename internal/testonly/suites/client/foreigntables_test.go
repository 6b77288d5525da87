package client_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

func runScript(t *testing.T, server *pgtest.Server, script string) {
	t.Helper()
	require.NoError(t, errorOnly(drivertest.OpenDSN(t, drivertest.Patient(server.DSN())).Exec(script)))
}

// addForeignTable makes a table of the server available through postgres_fdw, as
// foreign_<table>, with a foreign server of its own.
func addForeignTable(t *testing.T, server *pgtest.Server, table string) {
	t.Helper()
	server.NeedContrib(t, "postgres_fdw")
	runScript(t, server, fmt.Sprintf(`create extension if not exists postgres_fdw;
		create server %[1]s foreign data wrapper postgres_fdw options (host '127.0.0.1', port '%[2]d', dbname 'postgres');
		create user mapping for postgres server %[1]s;
		create foreign table foreign_%[1]s (id int) server %[1]s options (table_name '%[1]s')`, table, server.Port()))
}

// runWithWriteSkew runs a serializable transaction that ends with last. Its first attempt
// fails with 40001 at COMMIT, because another transaction commits just before it.
func runWithWriteSkew(t *testing.T, db *sql.DB, last string) (attempts int, err error) {
	t.Helper()
	const readAndWrite = "insert into skew select count(*) from skew"
	opts := &driver.TxOptions{Isolation: sql.LevelSerializable}
	err = driver.RunTx(t.Context(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
		attempts++
		for _, text := range []string{readAndWrite, last} {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		if attempts > 1 {
			return nil
		}
		return driver.RunTx(t.Context(), db, opts, func(ctx context.Context, tx *sql.Tx) error {
			return errorOnly(tx.ExecContext(ctx, readAndWrite))
		})
	})
	return attempts, err
}

// PostgreSQL commits on foreign servers before its own serialization check.
func TestSerializationFailureAfterForeignCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, "create table skew (n int); create table ledger (id int)")
	var dbs []*sql.DB
	for _, fence := range [][]string{nil, drivertest.InstallFence(t, server.DSN(), "fences.t"), {"commit_fence=xid"}} {
		db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(server.DSN()), fence...))
		attempts, err := runWithWriteSkew(t, db, "select 1")
		require.NoError(t, err, "without foreign tables, %v", fence)
		require.Equal(t, 2, attempts, "without foreign tables, %v", fence)
		dbs = append(dbs, db)
	}

	addForeignTable(t, server, "ledger") // while the pools are open
	for i, db := range dbs {
		attempts, err := runWithWriteSkew(t, db, fmt.Sprintf("insert into foreign_ledger values (%d)", i))
		assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from ledger where id = "+strconv.Itoa(i)))
		if i == 1 { // the fence's row meets this conflict, so COMMIT is skipped and a retry is safe
			assert.NoError(t, err)
			assert.Equal(t, 2, attempts)
			continue
		}
		assert.Equal(t, 1, attempts)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		assert.False(t, driver.IsRetryable(err))
		assert.ErrorContains(t, err, "foreign server")
	}
}

// startWithForeignTables starts a server with three tables, each also behind a foreign server.
// plain accepts the value 1, checked refuses it at once, and late refuses it at the commit.
func startWithForeignTables(t *testing.T) *pgtest.Server {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, `create table plain (id int); create table checked (id int unique);
		create table late (id int unique initially deferred); insert into late values (1); insert into checked values (1)`)
	for _, table := range []string{"plain", "checked", "late"} {
		addForeignTable(t, server, table)
	}
	return server
}

// One foreign server may commit before another one refuses.
func TestConstraintViolationOnSecondForeignServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := startWithForeignTables(t)
	const before = "with p as (insert into foreign_plain values (1)) "
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		db := drivertest.OpenDSN(t, drivertest.WithParams(drivertest.Patient(server.DSN()), "default_query_exec_mode="+mode))
		for way, run := range commitWays(t, db) {
			err := run(before+"insert into foreign_late values ($1)", 1)
			drivertest.RequireState(t, err, "23505")
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s, %s: %v", mode, way, err)

			// The local server checks its own deferred constraints before any other commits.
			err = run(before+"insert into late values ($1)", 1)
			drivertest.RequireState(t, err, "23505")
			assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s, %s: %v", mode, way, err)
		}
		for _, text := range []string{"insert into checked values ($1)", "insert into plain values (1 / ($1 - 1))"} {
			_, err := db.Exec(before+text, 1)
			assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s: %v", mode, err)
		}
	}

	db := drivertest.OpenDSN(t, drivertest.Patient(server.DSN()))
	_, err := db.Exec("insert into foreign_checked values (1)")
	assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "an error before the commit: %v", err)
	_, err = db.Exec("insert into foreign_plain values (1); insert into foreign_late values (1)")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "several commands: %v", err)
	_, err = drivertest.ClusterOf(t, db).CopyFrom(t.Context(), pgx.Identifier{"foreign_late"}, []string{"id"}, pgx.CopyFromRows([][]any{{1}}))
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "COPY: %v", err)
}

// A batch's own COMMIT is a commit like any other, wherever it stands in the batch.
func TestForeignCommitInBatch(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := startWithForeignTables(t)
	pool := drivertest.ClusterOf(t, drivertest.OpenDSN(t, drivertest.Patient(server.DSN())))
	for table, want := range map[string]driver.Outcome{
		"foreign_late":    driver.CommitSent,
		"foreign_checked": driver.DefinitelyAborted, // the insert fails, so COMMIT doesn't run
		"late":            driver.DefinitelyAborted,
	} {
		for _, end := range [][]string{{"commit"}, {"end", "select 1"}} {
			var b pgx.Batch
			for _, text := range append([]string{"begin", "insert into foreign_plain values (1)", "insert into " + table + " values (1)"}, end...) {
				b.Queue(text)
			}
			err := pool.SendBatch(t.Context(), &b).Close()
			drivertest.RequireState(t, err, "23505")
			assert.Equal(t, want, driver.OutcomeOf(err), "%s, %v: %v", table, end, err)
		}
	}
}

// Citus commits on its workers in the same callback as postgres_fdw does.
func TestSerializationFailureOnCitus(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table skew (n int)")
	db := drivertest.OpenDSN(t, drivertest.Patient(server.DSN()))
	require.NoError(t, db.Ping())
	drivertest.Control(t, server, "update pg_extension set extname = 'citus'")
	attempts, err := runWithWriteSkew(t, db, "select 1")
	assert.Equal(t, 1, attempts)
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
}

// A statement mustn't be repeated without its session's settings if the search for foreign
// tables has lost the connection.
func TestConnectionLostInForeignTableLookup(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	runScript(t, server, `create table t (id int); create schema tenant; create table tenant.t (id int);
		create table counter as select 0 as n;
		create function conflict() returns trigger language plpgsql as 'begin update public.counter set n = 1; return null; end';
		create constraint trigger late after insert on tenant.t initially deferred for each row execute function conflict()`)
	proxy := drivertest.StartProxy(t, server.Addr())
	db := drivertest.OpenDSN(t, drivertest.Patient(strings.Replace(server.DSN(), server.Addr(), proxy.Addr().String(), 1)))
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "set search_path = tenant; set default_transaction_isolation = 'repeatable read'")))
	proxy.MustAdd(atSync("pg_foreign_table", faultproxy.Reset, faultproxy.Before))

	// The trigger waits for a row that another transaction changes, and conflicts when that commits.
	other, err := drivertest.OpenDSN(t, drivertest.Patient(server.DSN())).Begin()
	require.NoError(t, err)
	require.NoError(t, errorOnly(other.Exec("update counter set n = 2")))
	var committer sync.WaitGroup
	defer committer.Wait()
	committer.Go(func() { // ends with the commit
		_, err := other.Exec("do 'begin while not exists (select from pg_locks where not granted) loop perform pg_sleep(0.005); end loop; end'")
		assert.NoError(t, errors.Join(err, other.Commit()))
	})

	_, err = conn.ExecContext(t.Context(), "insert into t values ($1)", 1)
	drivertest.RequireState(t, err, "40001")
	assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
	assert.Equal(t, "0", drivertest.Control(t, server, "select count(*) from public.t"))
}
