package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// forgets is how long a connection may be idle before the proxy between client and
// server drops it.
const forgets = 5 * time.Second

// forgotten is a connection through a proxy or firewall that silently drops idle
// connections: it still accepts data, but delivers none. A request to
// cancel a statement isn't answered either: the proxy doesn't pass on that the server has
// hung up.
type forgotten struct {
	net.Conn
	how error // of the next Read; nil: nothing ever comes

	mu   sync.Mutex
	last time.Time
	over bool
}

func (f *forgotten) Write(b []byte) (int, error) {
	f.mu.Lock()
	f.over = f.over || time.Since(f.last) > forgets
	if cancels := len(b) == 16 && b[4] == 4 && b[7] == 46; cancels { // CancelRequest
		f.over, f.how = true, nil
	}
	f.last = time.Now()
	over := f.over
	f.mu.Unlock()
	if over {
		return len(b), nil
	}
	return f.Conn.Write(b)
}

func (f *forgotten) Read(b []byte) (int, error) {
	f.mu.Lock()
	over, how := f.over, f.how
	f.mu.Unlock()
	if over && how != nil {
		return 0, how
	}
	return f.Conn.Read(b) // the server has nothing to say
}

// openForgetful opens the driver on a simulated cluster behind such a proxy.
func openForgetful(t *testing.T, how error, params ...string) *sql.DB {
	t.Helper()
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
	for i := range sim.Nodes() {
		_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(i+1), 500*time.Microsecond, 0)
		require.NoError(t, err)
	}
	cfg := drivertest.Config(t, drivertest.WithParams(sim.DSN(), params...))
	cfg.Seed = 1
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := sim.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &forgotten{Conn: conn, how: how, last: time.Now()}, nil
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	for i := range sim.Nodes() {
		drivertest.WaitState(t, db, i, health.Up)
	}
	return db
}

// TestForgottenConnections: after a pause in which a proxy or firewall has dropped all
// idle connections, the first writes succeed soon, and none is of unknown outcome.
func TestForgottenConnections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, c := range map[string]struct {
		how   error
		conns int
	}{
		"reset": {syscall.ECONNRESET, 16}, "closed": {io.EOF, 16}, "dropped": {nil, 16},
		"all are reset": {syscall.ECONNRESET, 2}, "all are closed": {io.EOF, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openForgetful(t, c.how, "max_conns_per_node="+strconv.Itoa(c.conns))
				defer func() { require.NoError(t, db.Close()) }()
				_, err := db.ExecContext(t.Context(), "create table pauses (id int primary key)")
				require.NoError(t, err)
				db.SetMaxIdleConns(64)
				write := func(ids ...int) {
					var running sync.WaitGroup
					for _, id := range ids {
						running.Go(func() { // ends with its write
							ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
							defer cancel()
							began := time.Now()
							_, err := db.ExecContext(ctx, "insert into pauses values ($1)", id)
							assert.NoError(t, err, "write %d", id)
							assert.Less(t, time.Since(began), 200*time.Millisecond, "write %d", id)
						})
					}
					running.Wait()
				}
				for round := range longtest.Count(t, 4, 4, 10) { // one write after a pause, and some together
					from := 100 * round
					write(from)
					time.Sleep(2 * forgets)
					write(from + 1)
					time.Sleep(2 * forgets)
					var together []int
					for i := range 30 {
						together = append(together, from+10+i)
					}
					write(together...)
					time.Sleep(2 * forgets)
				}
				for _, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
					require.Equal(t, health.Up, n.State, "%s: %v", n.Addr, n.Reason)
					require.Equal(t, health.BreakerClosed, n.Breaker, n.Addr)
					require.Zero(t, n.Outcomes.CommitSent, n.Addr)
				}
				drivertest.CheckIdle(t, db)
			})
		})
	}
}

// TestForgottenSession: a write in a session whose connection was dropped isn't sent,
// and neither is a statement with the COMMIT of its transaction. A session without
// state goes on with another connection.
func TestForgottenSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := openForgetful(t, syscall.ECONNRESET)
		defer func() { require.NoError(t, db.Close()) }()
		_, err := db.ExecContext(t.Context(), "create table pauses (id int primary key)")
		require.NoError(t, err)
		session := func(first string) *sql.Conn {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = conn.ExecContext(t.Context(), first)
			require.NoError(t, err)
			return conn
		}

		conn := session("insert into pauses values (1)")
		time.Sleep(2 * forgets)
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (2)")
		require.ErrorIs(t, err, driver.ErrSessionLost)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		require.NoError(t, conn.Close())

		conn = session("select 1")
		time.Sleep(2 * forgets)
		_, err = conn.ExecContext(t.Context(), "insert into pauses values (2)")
		require.NoError(t, err)
		require.NoError(t, conn.Close())

		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.ExecContext(t.Context(), "insert into pauses values (3)")
		require.NoError(t, err)
		time.Sleep(2 * forgets)
		_, err = tx.ExecContext(driver.WithCommit(t.Context()), "insert into pauses values (4)")
		require.ErrorIs(t, err, driver.ErrSessionLost)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(tx.Commit()))

		var n int
		require.NoError(t, db.QueryRowContext(t.Context(), "select count(*) from pauses").Scan(&n))
		require.Equal(t, 2, n)
		drivertest.CheckIdle(t, db)
	})
}

func TestTxConnAfterRefusedBegin(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		_, err := r.node.Fail(simnode.Commands("begin"), "57014", 1)
		require.NoError(t, err)
		tx, err := r.Begin(r.ctx)
		require.NoError(t, err)
		_, err = tx.Conn().Exec(r.ctx, insertItem, 1)
		end := tx.Commit(r.ctx)
		requireItems(t, r)
		require.Error(t, err)
		requireSQLState(t, end, "57014")
	})
}

func TestTxConnWithoutNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onRig(t, "", func(t *testing.T, r *rig) {
		for _, node := range r.sim.Nodes() {
			node.Freeze()
		}
		virtualtime.Sleep(5 * time.Second)
		tx := begin(t, r)
		require.NotNil(t, tx.Conn())
		require.ErrorContains(t, tx.Conn().QueryRow(r.ctx, "select 1").Scan(nil), "closed")
		require.ErrorIs(t, tx.Commit(r.ctx), cluster.ErrNoNode)
	})
}

func TestWriteThroughRowsConnIsNotRepeated(t *testing.T) {
	for keys, want := range map[string]cluster.Outcome{"": cluster.CommitSent, tableFence: cluster.Committed, xidFence: cluster.Committed} {
		onRig(t, keys, func(t *testing.T, r *rig) {
			_, err := r.node.DropCommitReply(simnode.AfterCommit, 1)
			require.NoError(t, err)
			err = r.RunTx(r.ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
				rows, _ := tx.Query(ctx, "select 1")
				rows.Close()
				_, err := rows.Conn().Exec(ctx, insertItem, 1)
				return err
			})
			requireItems(t, r, 1)
			require.Equal(t, want, cluster.OutcomeOf(err), "%v", err)
		})
	}
}

const readWrite = pgx.LargeObjectModeRead | pgx.LargeObjectModeWrite

// The calls of LargeObjects are statements of the transaction, with its errors and outcomes.
func TestLargeObjectErrors(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t))
		t.Cleanup(p.close)
		ctx, tx := t.Context(), begin(t, p)
		objects := tx.LargeObjects()
		oid, err := objects.Create(ctx, 0)
		require.NoError(t, err)
		object, err := objects.Open(ctx, oid, readWrite)
		require.NoError(t, err)

		for range 2 {
			savepoint, err := tx.Begin(ctx)
			require.NoError(t, err)
			_, err = objects.Open(ctx, 1, readWrite)
			require.IsType(t, new(cluster.OpError), err)
			require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
			requireSQLState(t, err, "42704")
			requireSQLState(t, object.Truncate(0), "25P02")
			require.NoError(t, savepoint.Rollback(ctx))
			require.NoError(t, object.Truncate(3), "the objects outlive an error")
			ofSavepoint := savepoint.LargeObjects()
			require.Same(t, pgx.ErrTxClosed, ofSavepoint.Unlink(ctx, oid))
		}

		expired, cancel := context.WithDeadline(ctx, time.Unix(1, 0))
		defer cancel()
		for _, over := range []context.Context{ended(), expired} {
			err = objects.Unlink(over, oid)
			require.ErrorIs(t, err, over.Err())
			require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
		}
		require.NoError(t, tx.Rollback(ctx))
		require.Same(t, pgx.ErrTxClosed, object.Close())
	})
}

func TestLargeObjectKeepsEveryByte(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	content := make([]byte, 1<<20)
	for i := range content {
		content[i] = byte(i % 251)
	}
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			p := openOurPool(t, drivertest.SharedDSN(t)+"&default_query_exec_mode="+mode)
			t.Cleanup(p.close)
			require.NoError(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error {
				objects := tx.LargeObjects()
				oid, err := objects.Create(t.Context(), 0)
				require.NoError(t, err)
				object, err := objects.Open(t.Context(), oid, readWrite)
				require.NoError(t, err)
				n, err := object.Write(content)
				require.NoError(t, err)
				require.Equal(t, len(content), n)
				_, err = object.Seek(0, io.SeekStart)
				require.NoError(t, err)
				read, err := io.ReadAll(object)
				require.NoError(t, err)
				require.True(t, bytes.Equal(content, read))
				require.NoError(t, object.Close())
				return objects.Unlink(t.Context(), oid)
			}))
		})
	}
}

// With pgx, Begin itself waits for a connection.
func TestTxConnOnAFullPoolWaitsAsLongAsBeginCould(t *testing.T) {
	const beginTimeout, busyFor = time.Second, 10 * time.Second
	for name, c := range map[string]struct {
		// beforeConn runs between Begin and Conn, and gets the cancel function of Begin's context.
		beforeConn func(cancel func())
		wait       time.Duration
	}{
		"at once":              {func(func()) {}, beginTimeout},
		"later":                {func(func()) { virtualtime.Sleep(beginTimeout / 2) }, beginTimeout},
		"context is cancelled": {func(cancel func()) { cancel() }, beginTimeout},
		"deadline has passed":  {func(func()) { virtualtime.Sleep(2 * beginTimeout) }, busyFor},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool, held := openFullPool(t)
				ctx, cancel := context.WithTimeout(t.Context(), beginTimeout)
				defer cancel()
				tx, err := pool.Begin(ctx)
				require.NoError(t, err)
				defer tx.Rollback(t.Context())
				c.beforeConn(cancel)
				defer time.AfterFunc(busyFor, held.Release).Stop()
				began := time.Now()
				conn := tx.Conn()
				require.InDelta(t, c.wait, time.Since(began), float64(beginTimeout/10))
				if c.wait == busyFor {
					require.NoError(t, tx.Commit(t.Context()))
					return
				}
				require.True(t, conn.IsClosed())
				require.ErrorIs(t, tx.Commit(t.Context()), context.DeadlineExceeded)
			})
		})
	}
}

func TestTxConnIgnoresTheDeadlineOfAnEarlierBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const beginTimeout = time.Second
		pool, held := openFullPool(t)
		ctx, cancel := context.WithTimeout(t.Context(), beginTimeout)
		defer cancel()
		for range 8 { // the next call usually gets the same checkout
			tx, err := pool.Begin(ctx)
			require.NoError(t, err)
			require.NoError(t, tx.Rollback(ctx))
		}
		time.AfterFunc(2*beginTimeout, held.Release)
		require.NoError(t, pool.RunTx(t.Context(), nil, func(_ context.Context, tx pgx.Tx) error {
			require.False(t, tx.Conn().IsClosed())
			return nil
		}))
	})
}

// openFullPool returns a pool, and its only connection.
func openFullPool(t *testing.T) (*cluster.Cluster, *cluster.Conn) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
	db := drivertest.OpenSim(t, sim, true, "max_conns_per_node=1", "acquire_timeout=1m")
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	pool := drivertest.ClusterOf(t, db)
	held, err := pool.Acquire(t.Context())
	require.NoError(t, err)
	t.Cleanup(held.Release)
	return pool, held
}

// Nothing can cancel Conn, so outage_wait ends its wait even if the deadline of Begin is later.
func TestTxConnWaitsForOutageWaitAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		require.NoError(t, db.Ping())
		sim.Node(1).Kill()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		tx, err := drivertest.ClusterOf(t, db).Begin(ctx)
		require.NoError(t, err)
		defer tx.Rollback(t.Context())
		began := time.Now()
		require.True(t, tx.Conn().IsClosed())
		require.InDelta(t, outageWait, time.Since(began), float64(time.Second))
		require.ErrorIs(t, tx.Commit(t.Context()), cluster.ErrNoNode)
	})
}
