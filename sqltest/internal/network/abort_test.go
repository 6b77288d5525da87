package network

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// In these tests the driver gives up connections while their packets are lost. The kernel repeats a FIN, and
// all data before it, until the network returns. It sends an RST only once, and drops the data.

// fill makes a pool open n connections to a server, and leaves them idle.
func fill(t *testing.T, pool *cluster.Cluster, s *server, n int) {
	ctx := cluster.WithNode(patient(t), s.addr())
	eventually(t, func(t *assert.CollectT) { // the pool may have yet to notice the last stall
		for range n {
			tx, err := pool.Begin(ctx)
			require.NoError(t, err)
			defer func() { _ = tx.Rollback(ctx) }() // the servers judge
			_, err = tx.Exec(ctx, "select 1")
			require.NoError(t, err)
		}
	})
}

// awaitNode waits until the pool's statistics of a server meet a condition.
func awaitNode(t *testing.T, pool *cluster.Cluster, s *server, holds func(cluster.NodeStats) bool) {
	t.Helper()
	eventually(t, func(t *assert.CollectT) {
		for _, node := range pool.Stats().Nodes {
			assert.True(t, node.Addr != s.addr() || holds(node), "%+v", node)
		}
	})
}

func TestStallsLeaveNoSessions(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		const conns, stalls, stallTime = 16, 7, 1500 * time.Millisecond
		s, other := n.startMesh(map[string]string{"max_connections": "200"}) // room for all that could leak
		// The driver gives a silent server's connections up only if another server can take their work.
		pool := open(t, "failover_delay=0", s, other)
		seen := map[int]bool{}
		for range stalls {
			awaitNode(t, pool, s, func(node cluster.NodeStats) bool { return node.State == health.Up })
			fill(t, pool, s, conns)
			for _, pid := range s.sessions(t) {
				seen[pid] = true
			}
			n.awaitAcknowledgments(s.host)
			heal := n.cut(s.host)
			longtest.Elapse(t, stallTime)
			// The driver waits longer after a stall of its own process, so no fixed time suffices on a busy machine.
			awaitNode(t, pool, s, func(node cluster.NodeStats) bool { return node.Idle == 0 })
			heal()
		}
		t.Logf("the server has had %d sessions", len(seen))
		require.Greater(t, len(seen), 2*conns, "the pool has kept its connections")
		pool.Close()
		s.awaitNoSessions(t)
	})
}

// An interruptedCall prepares itself, calls awaitCut, and then sends what the network will lose.
type interruptedCall func(ctx context.Context, awaitCut func()) error

// interrupt runs calls at once, and cuts a host off when all are prepared. It returns the calls' errors by name.
func (n *network) interrupt(h *host, calls map[string]interruptedCall) (errs map[string]error, heal func()) {
	names, results := slices.Sorted(maps.Keys(calls)), make([]error, len(calls))
	ctx := patient(n.t)
	cut, release := context.WithCancel(ctx)
	defer release()
	var prepared sync.WaitGroup
	prepared.Add(len(calls))
	wait := inParallel(n.t, len(calls), func(i int) {
		awaitCut := sync.OnceFunc(func() {
			prepared.Done()
			<-cut.Done()
		})
		results[i] = calls[names[i]](ctx, awaitCut)
		awaitCut() // after an early error
	})
	prepared.Wait()
	n.awaitAcknowledgments(h)
	heal = n.cut(h)
	release()
	wait()
	require.NoError(n.t, ctx.Err(), "the driver hasn't given the calls up")
	errs = map[string]error{}
	for i, name := range names {
		errs[name] = results[i]
	}
	return errs, heal
}

// inTransaction returns a call that runs a statement in a transaction, and goes on with it after the cut.
func inTransaction(t *testing.T, pool *cluster.Cluster, first string, afterCut func(context.Context, pgx.Tx) error) interruptedCall {
	return func(ctx context.Context, awaitCut func()) error {
		tx, err := pool.Begin(ctx)
		if !assert.NoError(t, err) {
			return err
		}
		defer func() { _ = tx.Rollback(ctx) }() // the first error counts
		_, err = tx.Exec(ctx, first)
		assert.NoError(t, err)
		awaitCut()
		return afterCut(ctx, tx)
	}
}

func sending(sql string) func(context.Context, pgx.Tx) error {
	return func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, sql)
		return err
	}
}

func TestCutTransactionsReleaseTheirLocks(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		const outage = 6 * time.Second
		writer, reserve := n.startMesh(nil)
		writer.exec(t, "insert into counters select generate_series(1, 4)")
		reserve.await(t, 4, "select count(*) from counters")
		pool := open(t, "max_lag=10s failover_delay=3s", writer, reserve)
		awaitWriter(t, pool, writer)

		began := time.Now()
		aborted, noteAbort := context.WithCancel(patient(t))
		defer noteAbort()
		errs, heal := n.interrupt(writer.host, map[string]interruptedCall{
			"a write": inTransaction(t, pool, "update counters set n = -1 where id = 1", func(ctx context.Context, tx pgx.Tx) error {
				defer noteAbort()
				return sending("insert into writes values ('cut')")(ctx, tx)
			}),
			"a read": inTransaction(t, pool, "update counters set n = -1 where id = 2", sending("select 1")),
			"a rollback": inTransaction(t, pool, "update counters set n = -1 where id = 3", func(ctx context.Context, tx pgx.Tx) error {
				return tx.Rollback(ctx)
			}),
			"a pause": inTransaction(t, pool, "update counters set n = -1 where id = 4", func(ctx context.Context, tx pgx.Tx) error {
				longtest.Elapse(t, outage)
				<-aborted.Done() // an earlier COMMIT would be in flight, and keep its lock
				return tx.Commit(ctx)
			}),
		})
		delete(errs, "a rollback")
		for name, err := range errs {
			assert.Error(t, err, name)
		}
		awaitWriter(t, pool, reserve)
		_, err := pool.Exec(patient(t), "update counters set n = n + 1")
		require.NoError(t, err)
		longtest.Elapse(t, outage-time.Since(began))
		heal()

		writer.await(t, 4, "select count(*) from counters where n = 1") // replication needs the rows' locks
		assert.Empty(t, writer.writes(t))
		pool.Close()
		writer.awaitNoSessions(t)
	})
}

// advisedKeepalives are the settings of docs/guides/deploying.md.
func advisedKeepalives() map[string]string {
	return map[string]string{"tcp_keepalives_idle": "20", "tcp_keepalives_interval": "5", "tcp_keepalives_count": "4"}
}

// The writer misses the RSTs of these requests, so only its keepalives end their sessions. The first is sent well
// after the network has returned, when a client's kernel would have delivered the requests.
func TestCutCommitsDontArriveLate(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		settings := advisedKeepalives()
		settings["max_prepared_transactions"] = "1"
		writer, reserve := n.startMesh(settings)
		pool := open(t, "failover_delay=3s", writer, reserve)
		awaitWriter(t, pool, writer)

		errs, heal := n.interrupt(writer.host, map[string]interruptedCall{
			"COMMIT": inTransaction(t, pool, "insert into writes values ('COMMIT')", func(ctx context.Context, tx pgx.Tx) error {
				return tx.Commit(ctx)
			}),
			"COMMIT as text":      inTransaction(t, pool, "insert into writes values ('COMMIT as text')", sending("commit")),
			"PREPARE TRANSACTION": inTransaction(t, pool, "insert into writes values ('prepared')", sending("prepare transaction 'late'")),
			"COPY": func(ctx context.Context, awaitCut func()) error {
				rows := pgx.CopyFromSlice(1, func(int) ([]any, error) {
					awaitCut()
					return []any{"COPY"}, nil
				})
				_, err := pool.CopyFrom(ctx, pgx.Identifier{"writes"}, []string{"name"}, rows)
				return err
			},
			"an autocommit write": func(ctx context.Context, awaitCut func()) error {
				return pool.AcquireFunc(ctx, func(conn *cluster.Conn) error {
					const sql = "insert into writes select 'autocommit' where $1"
					_, err := conn.Exec(ctx, sql, false) // prepares the statement
					assert.NoError(t, err)
					awaitCut()
					_, err = conn.Exec(ctx, sql, true)
					return err
				})
			},
		})
		for name, err := range errs {
			assert.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err), "%s: %v", name, err)
		}
		heal()
		pool.Close()
		began := time.Now()
		writer.awaitNoSessions(t)
		t.Logf("the last session has ended %v after the network's return", time.Since(began).Round(time.Second))
		assert.Empty(t, writer.writes(t))
		assert.Empty(t, column[string](t, writer, "select gid from pg_prepared_xacts"))
	})
}

func TestKeepalivesEndTheSessionOfALostClient(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	onNetwork(t, func(t *testing.T, n *network) {
		s := n.startServer(advisedKeepalives())
		conn, err := pgx.Connect(patient(t), s.DSN()+"&user=app")
		require.NoError(t, err)
		defer func() { _ = conn.Close(t.Context()) }() // the network is gone
		_, err = conn.Exec(patient(t), "begin; insert into writes values ('lost')")
		require.NoError(t, err)
		n.awaitAcknowledgments(s.host)
		n.cut(n.client)
		began := time.Now()
		s.awaitNoSessions(t)
		t.Logf("the session has ended after %v", time.Since(began).Round(time.Second))
		assert.Empty(t, s.writes(t))
	})
}
