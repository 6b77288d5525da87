package cluster_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// startWithCancelAtCommit starts a server on which a cancel request arrives during the commit of
// each write to the table marks. The server notices it when it logs the statement's duration.
//
// The table's deferred trigger queues one more, a function in C that signals the session's own
// process, so that nothing checks for interrupts between the signal and the commit.
func startWithCancelAtCommit(t *testing.T) *pgtest.Server {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_min_duration_statement": "0"}})
	runScript(t, server, `create table marks (id int);
		create function cancel() returns trigger language plpgsql as $$
			begin return case when pg_cancel_backend(pg_backend_pid()) then null::marks end; end $$;
		create constraint trigger late after insert on marks initially deferred for each row execute function cancel()`)
	return server
}

// waysToCommit returns functions that insert a row into marks and commit it.
func waysToCommit(ctx context.Context, pool *cluster.Cluster) map[string]func(id int) error {
	insert := func(id int) string { return fmt.Sprintf("insert into marks values (%d)", id) }
	onConn := func(texts ...string) error {
		conn, err := pool.Acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
		for _, text := range texts {
			if _, err := conn.Exec(ctx, text); err != nil {
				return err
			}
		}
		return nil
	}
	batch := func(texts ...string) error {
		var b pgx.Batch
		for _, text := range texts {
			b.Queue(text)
		}
		return pool.SendBatch(ctx, &b).Close()
	}
	query := func(text string) error {
		rows, _ := pool.Query(ctx, text, pgx.QueryExecModeSimpleProtocol) // Err returns the same error
		for rows.Next() {
		}
		return rows.Err()
	}
	inTx := func(ctx context.Context, id int) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, insert(id))) })
	}
	return map[string]func(int) error{
		"a statement":      func(id int) error { return onConn(insert(id)) },
		"a query":          func(id int) error { return query(insert(id) + " returning id") },
		"several commands": func(id int) error { return onConn("select 1; " + insert(id)) },
		"several queries":  func(id int) error { return query("select 1; " + insert(id) + " returning id; select 2") },
		"several commands with arguments": func(id int) error {
			return errorOnly(pool.Exec(ctx, "select 1; insert into marks values ($1)", pgx.QueryExecModeSimpleProtocol, id))
		},
		"COPY": func(id int) error {
			return errorOnly(pool.CopyFrom(ctx, pgx.Identifier{"marks"}, []string{"id"}, pgx.CopyFromRows([][]any{{id}})))
		},
		"COMMIT":              func(id int) error { return inTx(ctx, id) },
		"WithCommit":          func(id int) error { return inTx(cluster.WithCommit(ctx), id) },
		"COMMIT as text":      func(id int) error { return onConn("begin", insert(id), "commit") },
		"COMMIT AND CHAIN":    func(id int) error { return onConn("begin", insert(id), "end and chain") },
		"a batch":             func(id int) error { return batch("select 1", insert(id)) },
		"a batch with COMMIT": func(id int) error { return batch("begin", insert(id), "commit") },
	}
}

func TestCancelDuringCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := startWithCancelAtCommit(t)
	id, late := 0, 0
	for _, mode := range drivertest.ExecModes {
		for _, cut := range []bool{false, true} {
			db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr(), "default_query_exec_mode="+mode)
			if cut { // between the error and ReadyForQuery
				proxy.MustAdd(afterError())
			}
			for way, run := range waysToCommit(t.Context(), drivertest.ClusterOf(t, db)) {
				id++
				err := run(id)
				require.Equal(t, "1", drivertest.Control(t, server, "select count(*) from marks where id = "+strconv.Itoa(id)), "%s, %s: %v", mode, way, err)
				assert.Contains(t, []driver.Outcome{driver.Committed, driver.CommitSent}, driver.OutcomeOf(err), "%s, %s, cut %v: %v", mode, way, cut, err)
				if err != nil {
					late++
				}
			}
		}
	}
	assert.Greater(t, late, id/2, "most commits are followed by an error")
}

// afterError returns a rule that cuts a connection before the ReadyForQuery that follows an error.
func afterError() faultproxy.Rule {
	var failed drivertest.ConnSet
	return faultproxy.Rule{
		Direction: faultproxy.ToClient, Action: faultproxy.Cut, Place: faultproxy.Before, Times: -1,
		Match: func(m faultproxy.Message) bool {
			if m.Type == 'E' {
				failed.Add(m.Conn)
			}
			return m.Type == 'Z' && failed.Has(m.Conn)
		},
	}
}

// A timeout that interrupts the statement itself still proves a rollback.
func TestCancelBeforeCommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			const write = "select pg_cancel_backend(pg_backend_pid()), pg_sleep(60)"
			for _, text := range []string{write, "select 1; " + write} {
				_, err := db.Exec(text)
				drivertest.RequireState(t, err, "57014")
				assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s, %s: %v", mode, text, err)
			}
		}
	})
}

// A batch may fail after it has committed a prepared transaction.
func TestErrorAfterCommitPrepared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_prepared_transactions": "1"}})
	runScript(t, server, "begin; create table marks (id int); prepare transaction 'p'")
	var b pgx.Batch
	b.Queue("commit prepared 'p'")
	b.Queue("select 1 / $1", 0)
	err := drivertest.ClusterOf(t, drivertest.OpenDSN(t, drivertest.Patient(server.DSN()))).SendBatch(t.Context(), &b).Close()
	drivertest.RequireState(t, err, "22012")
	require.Equal(t, "0", drivertest.Control(t, server, "select count(*) from marks"))
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
}
