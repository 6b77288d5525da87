package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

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
