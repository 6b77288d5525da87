package multimaster

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// lockFixture has a table, a function that locks, and knows the one writer.
type lockFixture struct {
	nodes
	// port is that of the node that max_writers=1 chooses, and index is its place in the list.
	port  string
	index int
}

func newLockFixture(t *testing.T, n nodes) lockFixture {
	db := n.open(t, "max_writers=1")
	for _, statement := range []string{
		"create table t (id serial primary key, v int)", "insert into t (id, v) values (0, 0)",
		"create function take_lock() returns void language sql as 'select pg_advisory_xact_lock(1)'",
	} {
		_, err := db.Exec(statement)
		require.NoError(t, err)
	}
	port := value(t, db, "select "+portSQL)
	return lockFixture{n, port, slices.IndexFunc(n.addrs, func(addr string) bool { return portOf(addr) == port })}
}

// spread opens a pool that takes the nodes in turn.
func (f lockFixture) spread(t *testing.T, params ...string) *sql.DB {
	return f.open(t, append(params, "balancer=round_robin")...)
}

// beginElsewhere returns a transaction that has written on another node than the one writer.
func (f lockFixture) beginElsewhere(t *testing.T, db *sql.DB) *sql.Tx {
	for range draws {
		tx, err := db.Begin()
		require.NoError(t, err)
		if value(t, tx, "insert into t (v) values (1) returning "+portSQL) != f.port {
			return tx
		}
		require.NoError(t, tx.Rollback())
	}
	require.FailNow(t, "all transactions begin on the one writer")
	return nil
}

var lockingStatements = []string{
	"select from t where id = 0 for update",
	"select from t where id = 0 for share",
	"select from t where id = 0 FOR NO KEY UPDATE skip locked",
	"with r as (select id from t for key share) update t set v = 1 from r where t.id = r.id and false",
	"select pg_advisory_xact_lock(1)",
	"select pg_catalog.pg_try_advisory_lock_shared(1)",
	"lock table t",
	"notify news",
	"select pg_notify('news', '')",
	"select take_lock()",
	"do $$ begin perform pg_advisory_xact_lock(1); end $$",
	"select 1; select from t for update",
}

func TestLocksGoToOneNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		db := f.spread(t)
		inTx := func(ctx context.Context, opts *sql.TxOptions, first string) []string {
			return portsOf(func() string {
				tx, err := db.BeginTx(ctx, opts)
				require.NoError(t, err)
				defer func() { require.NoError(t, tx.Rollback()) }()
				_, err = tx.ExecContext(ctx, first)
				require.NoError(t, err, first)
				return value(t, tx, "select "+portSQL)
			})
		}
		one := []string{f.port}
		for _, first := range append(lockingStatements, "set transaction isolation level serializable") {
			assert.Equal(t, one, inTx(t.Context(), nil, first), first)
		}
		assert.Equal(t, one, inTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable}, "select 1"))
		assert.Equal(t, one, inTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable, ReadOnly: true}, "select 1"))
		for _, key := range []string{"a", "b", "c", "d"} {
			assert.Equal(t, one, inTx(driver.WithKey(t.Context(), key), nil, lockingStatements[0]))
		}
		assert.Equal(t, one, portsOf(func() string { return value(t, db, "select "+portSQL+" from pg_notify('news', '')") }))

		other := f.addrs[(f.index+1)%3]
		assert.Equal(t, []string{portOf(other)}, inTx(driver.WithNode(t.Context(), other), nil, lockingStatements[0]))
		for _, first := range []string{"select 'for update'", "update t set v = 1", "set local work_mem = '8MB'"} {
			assert.Len(t, inTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead}, first), 3, first)
		}

		c := drivertest.ClusterOf(t, db)
		assert.Equal(t, one, portsOf(func() (port string) {
			batch := new(pgx.Batch)
			batch.Queue("update t set v = 1 returning " + portSQL).QueryRow(func(row pgx.Row) error { return row.Scan(&port) })
			batch.Queue("select from t for update")
			require.NoError(t, c.SendBatch(t.Context(), batch).Close())
			return port
		}))
		assert.Equal(t, one, portsOf(func() (port string) {
			conn, err := c.Acquire(t.Context())
			require.NoError(t, err)
			defer conn.Release()
			require.NoError(t, conn.Conn().QueryRow(t.Context(), "select "+portSQL).Scan(&port))
			return port
		}))
	})
}

func TestSerializableByDefaultUsesOneNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		usesOneNode := func(db *sql.DB) {
			t.Helper()
			assert.Equal(t, []string{f.port}, portsOf(func() string { return value(t, db, "select "+portSQL) }))
		}
		usesOneNode(f.spread(t, "default_transaction_isolation=serializable"))
		usesOneNode(f.spread(t, "multimaster.wait_peer_commits=off"))
		usesOneNode(drivertest.OpenWith(t, f.dsn("balancer=round_robin", rareProbes), func(c *driver.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "set session characteristics as transaction isolation level serializable")
				return err
			}
		}))
		f.exec(t, "alter role app set default_transaction_isolation = serializable")
		usesOneNode(f.spread(t))
	})
}

// settingConnector is a wrapper that runs a statement on each new connection.
type settingConnector struct {
	*driver.Connector
	statement string
}

func (c settingConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err == nil {
		_, err = conn.(sqldriver.ExecerContext).ExecContext(ctx, c.statement, nil)
	}
	return conn, err
}

func TestSerializableByWrapperUsesOneNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		connector := driver.NewConnector(drivertest.Config(t, drivertest.Patient(f.dsn("balancer=round_robin", rareProbes))))
		db := sql.OpenDB(settingConnector{connector, "set default_transaction_isolation = serializable"})
		defer db.Close()
		assert.Equal(t, []string{f.port}, portsOf(func() string { return value(t, db, "select "+portSQL) }))
	})
}

func TestLateLockIsAConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		for _, statement := range lockingStatements {
			db := f.spread(t)
			tx := f.beginElsewhere(t, db)
			_, err := tx.Exec(statement)
			drivertest.RequireState(t, err, "40001")
			assert.True(t, driver.IsRetryable(err), statement)
			require.Error(t, tx.Commit(), statement)
			assert.Equal(t, "1", value(t, db, "select count(*) from t"))

			assert.Equal(t, []string{f.port}, portsOf(func() (port string) {
				require.NoError(t, driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
					port = value(t, tx, "select "+portSQL)
					return nil
				}))
				return port
			}))
			assert.Len(t, portsOf(func() string { return value(t, db, "select "+portSQL) }), 3)
			require.NoError(t, db.Close())
		}
	})
}

// Two programs increment a counter under a lock that isn't the first statement of its transaction.
func TestRunTxRetriesOnTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		increment := func(ctx context.Context, tx *sql.Tx) error {
			var port string
			var v int
			if err := tx.QueryRowContext(ctx, "select "+portSQL).Scan(&port); err != nil {
				return err
			}
			if err := tx.QueryRowContext(ctx, "select v from t where id = 0 for update").Scan(&v); err != nil {
				return err
			}
			assert.Equal(t, f.port, port)
			_, err := tx.ExecContext(ctx, "update t set v = $1 where id = 0", v+1)
			return err
		}
		var all sync.WaitGroup
		for range 2 {
			db := f.spread(t)
			for range 3 {
				all.Go(func() { // ends after its transactions
					for range 5 {
						assert.NoError(t, driver.RunTx(t.Context(), db, nil, increment))
					}
				})
			}
		}
		all.Wait()
		assert.Equal(t, "30", value(t, f.open(t), "select v from t where id = 0"))
	})
}

func TestConnMovesToTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		db := f.spread(t)
		for _, first := range []string{"select 1", "insert into t (v) values (1)", "set work_mem = '8MB'", "begin"} {
			assert.Equal(t, []string{f.port}, portsOf(func() string {
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				defer conn.Close()
				_, err = conn.ExecContext(t.Context(), first)
				require.NoError(t, err)
				return value(t, conn, "select "+portSQL+" from pg_advisory_xact_lock(1)")
			}), first)
		}

		// The connections to the one writer have a lastval of their own by now.
		other := f.spread(t)
		for range draws {
			conn, err := other.Conn(t.Context())
			require.NoError(t, err)
			var port, id, last string
			require.NoError(t, conn.QueryRowContext(t.Context(), "insert into t (v) values (1) returning id, "+portSQL).Scan(&id, &port))
			err = conn.QueryRowContext(t.Context(), "select lastval() from pg_advisory_xact_lock(1)").Scan(&last)
			if port == f.port {
				assert.Equal(t, id, last)
			} else {
				drivertest.RequireState(t, err, "55000")
			}
			require.NoError(t, conn.Close())
		}
	})
}

func TestListenerHearsEveryNotification(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		listener, err := drivertest.ClusterOf(t, f.spread(t)).Acquire(t.Context())
		require.NoError(t, err)
		defer listener.Release()
		_, err = listener.Exec(t.Context(), "listen news")
		require.NoError(t, err)
		db := f.spread(t)
		for range draws {
			_, err := db.Exec("select pg_notify('news', " + portSQL + ")")
			require.NoError(t, err)
			news, err := listener.Conn().WaitForNotification(t.Context())
			require.NoError(t, err)
			assert.Equal(t, f.port, news.Payload)
		}
	})
}

func TestOneWriterFailsOver(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := startStandIn(t)
	f := newLockFixture(t, s.nodes)
	db, single := f.openProbing(t, "balancer=round_robin"), f.openProbing(t, "max_writers=1")
	lock := "select " + portSQL + " from pg_advisory_xact_lock(1)"

	// A moment offline doesn't cost the node its place: the lock waits for it.
	s.offline[f.index].Store(true)
	awaitStats(t, db, f.index, func(n cluster.NodeStats) bool { return !n.GetsWrites })
	_, err := db.ExecContext(drivertest.Briefly(t), lock)
	require.ErrorIs(t, err, driver.ErrNoNode)
	require.ErrorContains(t, err, "not online")

	next := value(t, db, lock)
	assert.NotEqual(t, f.port, next)
	assert.Equal(t, value(t, single, "select "+portSQL), next)

	// A session with state can release its lock after the first node's return, but takes no new one.
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	assert.Equal(t, "true", value(t, conn, "select pg_try_advisory_lock(2)"))
	s.offline[f.index].Store(false)
	awaitStats(t, db, f.index, func(n cluster.NodeStats) bool { return n.State.String() == "Up" })
	assert.Equal(t, f.port, value(t, db, lock))
	assert.Equal(t, "true", value(t, conn, "select pg_advisory_unlock(2) -- job_lock"))
	_, err = conn.ExecContext(t.Context(), "select pg_advisory_lock(2)")
	require.ErrorContains(t, err, "ties it to another node")
	assert.True(t, driver.OutcomeOf(err).SafeToRepeat())
}

func TestStateDoesNotHideALateLock(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	f := newLockFixture(t, startStandIn(t).nodes)
	for _, change := range []string{"set search_path = public", "select set_config('app.tenant', 'a', false)", "select nextval('t_id_seq')"} {
		for _, lock := range []string{"select take_lock()", lockingStatements[0]} {
			db := f.spread(t, "session_reset=strict")
			tx := f.beginElsewhere(t, db)
			_, err := tx.Exec(change)
			require.NoError(t, err)
			_, err = tx.Exec(lock)
			drivertest.RequireState(t, err, "40001")
			require.Error(t, tx.Commit())
			require.NoError(t, db.Close())
		}
	}
}

func TestRunTxOnAConnRetriesASessionLock(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	f := newLockFixture(t, startStandIn(t).nodes)
	db := f.spread(t)
	for range draws {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		value(t, conn, "select 1")
		require.NoError(t, driver.RunTx(t.Context(), conn, nil, func(ctx context.Context, tx *sql.Tx) error {
			value(t, tx, "select 1")
			_, err := tx.ExecContext(ctx, "select pg_advisory_lock_shared(5)")
			return err
		}))
		assert.Equal(t, f.port, value(t, conn, "select "+portSQL))
		require.NoError(t, conn.Close())
	}
}

// A migration tool takes a lock as its first statement. Here the one writer answers later than the others.
func TestFirstLockWaitsForTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	f := newLockFixture(t, startStandIn(t).nodes)
	proxy := drivertest.StartProxy(t, f.addrs[f.index])
	proxy.SetLatency(faultproxy.ToServer, 30*time.Millisecond)
	far := nodes{addrs: slices.Clone(f.addrs)}
	far.addrs[f.index] = proxy.Addr().String()
	db := openDB(t, "anywriter", far.dsn("commit_fence=table"))
	assert.Equal(t, f.port, value(t, db, "select "+portSQL+" from pg_advisory_xact_lock(1)"))
}

func TestFirstLockDoesNotWaitForAFrozenNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	f := newLockFixture(t, startStandIn(t).nodes)
	proxy := drivertest.StartProxy(t, f.addrs[f.index])
	defer proxy.Freeze()()
	frozen := nodes{addrs: slices.Clone(f.addrs)}
	frozen.addrs[f.index] = proxy.Addr().String()
	assert.NotEqual(t, f.port, value(t, openDB(t, "anywriter", frozen.dsn()), "select "+portSQL+" from pg_advisory_xact_lock(1)"))
}
