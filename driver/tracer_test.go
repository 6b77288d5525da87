package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// traceLog is a tracer that writes down the queries, prepares and connects that
// it is told of. Every end must be that of a start.
type traceLog struct {
	mu       sync.Mutex
	events   []string
	prepares int
	connects int
	open     int
}

type startKey struct{}

func (r *traceLog) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open++
	_ = conn.PgConn().PID() // must be there
	args := data.Args
	for len(args) > 0 {
		_, mode := args[0].(pgx.QueryExecMode)
		_, formats := args[0].(pgx.QueryResultFormatsByOID) // stdlib's own
		if !mode && !formats {
			break
		}
		args = args[1:]
	}
	return context.WithValue(ctx, startKey{}, fmt.Sprint(data.SQL, args))
}

func (r *traceLog) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open--
	result := data.CommandTag.String()
	if data.Err != nil {
		result = "error"
	}
	r.events = append(r.events, fmt.Sprint(ctx.Value(startKey{}), " = ", result))
}

func (r *traceLog) TracePrepareStart(ctx context.Context, _ *pgx.Conn, _ pgx.TracePrepareStartData) context.Context {
	return ctx
}

func (r *traceLog) TracePrepareEnd(context.Context, *pgx.Conn, pgx.TracePrepareEndData) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prepares++
}

func (r *traceLog) TraceConnectStart(ctx context.Context, _ pgx.TraceConnectStartData) context.Context {
	return ctx
}

func (r *traceLog) TraceConnectEnd(_ context.Context, data pgx.TraceConnectEndData) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connects++
}

// take returns what was recorded, and forgets it. pgx's stdlib says "begin
// isolation level …" or "begin" as we do, and may prepare one text twice.
func (r *traceLog) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := r.events
	r.events = nil
	return out
}

// tracedWork is what both drivers do in TestTracers.
func tracedWork(t *testing.T, db *sql.DB) {
	t.Helper()
	ctx := context.Background()
	var n int
	_, err := db.Exec("create temp table traced (n int)")
	require.NoError(t, err)
	for range 2 { // the second time from the cache
		_, err = db.Exec("insert into traced values ($1), ($2)", 1, 2)
		require.NoError(t, err)
		require.NoError(t, db.QueryRow("select count(*) from traced where n = $1", 1).Scan(&n))
	}
	_, err = db.Exec("select 1; select 2, 3")
	require.NoError(t, err)
	_, err = db.Exec("select $1::int / 0", 1)
	require.Error(t, err)
	_, err = db.Exec("no such statement $1", 1)
	require.Error(t, err)
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelSerializable})
	require.NoError(t, err)
	for range 2 {
		_, err = tx.Exec("update traced set n = n + $1", 1)
		require.NoError(t, err)
	}
	require.NoError(t, tx.Commit())
	tx, err = db.Begin()
	require.NoError(t, err)
	_, err = tx.Exec("delete from traced where n = $1", 2)
	require.NoError(t, err)
	require.NoError(t, tx.Rollback())
}

// Tracers are told the same queries, arguments, tags and failures as by pgx's
// stdlib, in all modes.
func TestTracers(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			mine, theirs := &traceLog{}, &traceLog{}
			ours := drivertest.OpenWith(t, drivertest.WithParams(dsn, "session_reset=off", "max_conns_per_node=1", "default_query_exec_mode="+mode),
				func(c *driver.Config) { c.Nodes[0].Conn.Tracer = mine })
			tracedWork(t, ours)
			config, err := pgx.ParseConfig(drivertest.WithParams(dsn, "default_query_exec_mode="+mode))
			require.NoError(t, err)
			config.Tracer = theirs
			control := stdlib.OpenDB(*config)
			control.SetMaxOpenConns(1)
			tracedWork(t, control)
			require.NoError(t, control.Close())
			want := theirs.take()
			require.Contains(t, strings.Join(want, "\n"), "update traced set n = n + $1[1] = UPDATE 4")
			require.Equal(t, want, mine.take(), mode)
			require.Zero(t, mine.open, "every start has an end")
			require.Positive(t, mine.connects)
			require.Equal(t, theirs.prepares > 0, mine.prepares > 0, mode)
		}
	})
}

// COMMIT that travels with the last statement is told too, and so are BEGIN
// before Raw and the ROLLBACK after a failed transaction.
func TestTracersOfTransactions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		rec := &traceLog{}
		db := drivertest.OpenWith(t, drivertest.SharedDSN(t), func(c *driver.Config) { c.Nodes[0].Conn.Tracer = rec })
		ctx := context.Background()
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.ExecContext(driver.WithCommit(ctx), "select 1")
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.Equal(t, []string{"begin[] = BEGIN", "commit[] = COMMIT", "select 1[] = SELECT 1"}, rec.take())

		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		tx, err = conn.BeginTx(ctx, nil)
		require.NoError(t, err)
		require.NoError(t, conn.Raw(func(dc any) error {
			pc, err := dc.(driver.PgxConn).PgxConn(ctx)
			if err == nil {
				_, err = pc.Exec(ctx, "select 2")
			}
			return err
		}))
		_, err = tx.Exec("select 1/0")
		require.Error(t, err)
		require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)
		require.NoError(t, conn.Close())
		require.Equal(t, []string{"begin[] = BEGIN", "select 2[] = SELECT 1", "select 1/0[] = error", "commit[] = error"}, rec.take())
		require.Zero(t, rec.open)
	})
}

// Notices of statements reach OnNotice of the node's configuration, and
// notifications WaitForNotification of the connection that Raw gives.
func TestNoticesAndNotifications(t *testing.T) {
	longtest.NeedsRealTime(t)
	var mu sync.Mutex
	var notices []string
	db := drivertest.OpenWith(t, drivertest.SharedDSN(t), func(c *driver.Config) {
		c.Nodes[0].Conn.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
			mu.Lock()
			defer mu.Unlock()
			notices = append(notices, n.Message)
		}
	})
	_, err := db.Exec("do $$ begin raise notice 'hear %', 7; end $$")
	require.NoError(t, err)
	mu.Lock()
	require.Equal(t, []string{"hear 7"}, notices)
	mu.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.Raw(func(dc any) error {
		pc, err := dc.(driver.PgxConn).PgxConn(ctx)
		if err != nil {
			return err
		}
		if _, err = pc.Exec(ctx, "listen parity"); err != nil {
			return err
		}
		if _, err = db.Exec("select pg_notify('parity', 'news')"); err != nil { // on another connection
			return err
		}
		n, err := pc.WaitForNotification(ctx)
		if err == nil {
			require.Equal(t, "news", n.Payload)
		}
		return err
	}))
}

// SendBatch and large objects on the pinned connection are part of the
// sql.Tx around them.
func TestRawInTransaction(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		ctx := context.Background()
		_, err := db.Exec("drop table if exists raw_tx; create table raw_tx (n int)")
		require.NoError(t, err)
		conn, err := db.Conn(ctx)
		require.NoError(t, err)
		defer conn.Close()
		var object uint32
		for _, commit := range []bool{false, true} {
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			require.NoError(t, conn.Raw(func(dc any) error {
				pc, err := dc.(driver.PgxConn).PgxConn(ctx)
				if err != nil {
					return err
				}
				b := &pgx.Batch{}
				b.Queue("insert into raw_tx values ($1)", 1)
				b.Queue("insert into raw_tx values ($1)", 2)
				if err := pc.SendBatch(ctx, b).Close(); err != nil {
					return err
				}
				return pc.QueryRow(ctx, "select lo_from_bytea(0, $1)", []byte("large")).Scan(&object)
			}))
			var n int
			require.NoError(t, tx.QueryRow("select count(*) from raw_tx").Scan(&n))
			require.Equal(t, 2, n)
			if commit {
				require.NoError(t, tx.Commit())
			} else {
				require.NoError(t, tx.Rollback())
			}
			require.NoError(t, conn.QueryRowContext(ctx, "select count(*) from raw_tx").Scan(&n))
			require.Equal(t, map[bool]int{true: 2, false: 0}[commit], n)
			var objects int
			require.NoError(t, conn.QueryRowContext(ctx, "select count(*) from pg_largeobject_metadata where oid = $1", object).Scan(&objects))
			require.Equal(t, map[bool]int{true: 1, false: 0}[commit], objects)
		}
	})
}

type callerKey struct{}

// callLog is a tracer that writes down what ends, with the caller's value of its context.
type callLog struct {
	mu        sync.Mutex
	events    []string
	connected map[*pgx.Conn]bool
	strangers int // statements on a connection whose connect wasn't seen
	refused   int // failed connects
}

func (l *callLog) note(ctx context.Context, conn *pgx.Conn, what any, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.connected[conn] {
		l.strangers++
	}
	l.events = append(l.events, fmt.Sprintf("%v for %v: scan failed %v, failed %v",
		what, ctx.Value(callerKey{}), errors.As(err, new(pgx.ScanArgError)), err != nil))
}

func (l *callLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	return context.WithValue(ctx, startKey{}, data.SQL)
}

func (l *callLog) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryEndData) {
	l.note(ctx, conn, ctx.Value(startKey{}), data.Err)
}

func (l *callLog) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}

func (l *callLog) TraceBatchQuery(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchQueryData) {
	l.note(ctx, conn, data.SQL, data.Err)
}

func (l *callLog) TraceBatchEnd(ctx context.Context, conn *pgx.Conn, data pgx.TraceBatchEndData) {
	l.note(ctx, conn, "batch", data.Err)
}

func (l *callLog) TraceConnectStart(ctx context.Context, _ pgx.TraceConnectStartData) context.Context {
	return ctx
}

func (l *callLog) TraceConnectEnd(_ context.Context, data pgx.TraceConnectEndData) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if data.Err != nil {
		l.refused++
	}
	l.connected[data.Conn] = true
}

func newCallLog() *callLog { return &callLog{connected: map[*pgx.Conn]bool{}} }

// tracedPool is what pgxpool and the cluster have in common.
type tracedPool interface {
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	Begin(context.Context) (pgx.Tx, error)
}

// scansAndRollbacks is what both pools do in TestTracersSeeFailedScansAndRollbacks.
func scansAndRollbacks(t *testing.T, pool tracedPool) {
	ctx := context.WithValue(t.Context(), callerKey{}, "caller")
	var n int
	require.NoError(t, pool.QueryRow(ctx, "select 1").Scan(&n))
	require.Error(t, pool.QueryRow(ctx, "select 'a'").Scan(&n))
	require.Error(t, pool.QueryRow(ctx, "select 1, 2").Scan(&n))
	require.ErrorIs(t, pool.QueryRow(ctx, "select 1 where false").Scan(&n), pgx.ErrNoRows)
	require.Error(t, pool.QueryRow(ctx, "insert into traced_scans values ('a') returning v").Scan(&n)) // read ahead
	rows, _ := pool.Query(ctx, "select 'a' from generate_series(1, 3)")
	_, err := pgx.CollectRows(rows, pgx.RowTo[int])
	require.Error(t, err)

	for _, second := range []string{"select 2", "select 'b'", "select 1 / (random() * 0)::int"} {
		b := new(pgx.Batch)
		b.Queue("select 1")
		b.Queue(second).QueryRow(func(row pgx.Row) error { return row.Scan(&n) })
		b.Queue("select 3")
		require.Equal(t, second == "select 2", pool.SendBatch(ctx, b).Close() == nil)
	}

	tx, err := pool.Begin(ctx)
	require.NoError(t, err)
	require.Error(t, tx.QueryRow(ctx, "select 'c'").Scan(&n))
	require.NoError(t, tx.Rollback(context.WithValue(ctx, callerKey{}, "the caller of Rollback")))
}

func TestTracersSeeFailedScansAndRollbacks(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		_, err := drivertest.OpenPgx(t).Exec("create table if not exists traced_scans (v text)")
		require.NoError(t, err)
		mine, theirs := newCallLog(), newCallLog()
		config, err := pgxpool.ParseConfig(dsn)
		require.NoError(t, err)
		config.ConnConfig.Tracer = theirs
		control, err := pgxpool.NewWithConfig(t.Context(), config)
		require.NoError(t, err)
		defer control.Close()
		scansAndRollbacks(t, control)
		require.Contains(t, theirs.events, "select 'a' for caller: scan failed true, failed true")

		db := drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.Nodes[0].Conn.Tracer = mine })
		scansAndRollbacks(t, drivertest.ClusterOf(t, db))
		require.Equal(t, theirs.events, mine.events)
		mine.mu.Lock()
		defer mine.mu.Unlock()
		require.Zero(t, mine.strangers, "the prober's connection, which the pool has taken, was traced too")
	})
}

// A tracer such as otelpgx records nothing without the caller's span in the context.
func TestTracersGetTheCallersContextForRollback(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		mine, theirs := newCallLog(), newCallLog()
		config, err := pgx.ParseConfig(dsn)
		require.NoError(t, err)
		config.Tracer = theirs
		control := stdlib.OpenDB(*config)
		defer control.Close()
		ours := drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.Nodes[0].Conn.Tracer = mine })
		for _, db := range []*sql.DB{control, ours} {
			ctx := context.WithValue(t.Context(), callerKey{}, "caller")
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, "select 1")
			require.NoError(t, err)
			require.NoError(t, tx.Rollback())
		}
		require.Contains(t, theirs.events, "rollback for caller: scan failed false, failed false")
		require.Equal(t, theirs.events, mine.events)
	})
}

// Operations don't dial a node that is down, so the prober's failures are what a tracer sees.
func TestTracersSeeFailedConnects(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	log := newCallLog()
	var down atomic.Bool
	db := drivertest.OpenWith(t, drivertest.WithParams(drivertest.SharedDSN(t), "application_name=traced_connects"), func(c *driver.Config) {
		c.Nodes[0].Conn.Tracer = log
		c.DialFunc = cluster.DialFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
			if down.Load() {
				return nil, errors.New("unreachable")
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		})
	})
	require.NoError(t, db.Ping())
	down.Store(true)
	_, err := drivertest.OpenPgx(t).Exec("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'traced_connects'")
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		log.mu.Lock()
		defer log.mu.Unlock()
		return log.refused >= 5
	}, 20*time.Second, 10*time.Millisecond)
}
