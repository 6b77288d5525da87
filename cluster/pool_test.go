package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// querier is what pools, connections and transactions have in common.
type querier interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
	Begin(context.Context) (pgx.Tx, error)
}

type beginner interface {
	querier
	BeginTx(context.Context, pgx.TxOptions) (pgx.Tx, error)
	Ping(context.Context) error
}

type poolConn interface {
	beginner
	Release()
	Hijack() *pgx.Conn
	Conn() *pgx.Conn
}

type poolStat interface {
	AcquireCount() int64
	AcquiredConns() int32
	CanceledAcquireCount() int64
	IdleConns() int32
	MaxConns() int32
	NewConnsCount() int64
	TotalConns() int32
}

// anyPool is pgxpool's pool or ours. It has one connection, so that a leak stops the test.
type anyPool struct {
	beginner
	acquireFunc  func(context.Context, func(poolConn) error) error
	stat         func() poolStat
	reset, close func()
	traced       *traceLog
}

func anyPoolOf[C poolConn, S poolStat](p interface {
	beginner
	AcquireFunc(context.Context, func(C) error) error
	Stat() S
	Reset()
	Close()
}, traced *traceLog,
) *anyPool {
	return &anyPool{
		beginner: p, stat: func() poolStat { return p.Stat() }, reset: p.Reset, close: p.Close, traced: traced,
		acquireFunc: func(ctx context.Context, fn func(poolConn) error) error {
			return p.AcquireFunc(ctx, func(c C) error { return fn(c) })
		},
	}
}

func (p *anyPool) withConn(t *testing.T, fn func(poolConn)) {
	t.Helper()
	require.NoError(t, p.acquireFunc(t.Context(), func(c poolConn) error { fn(c); return nil }))
}

func nameApplication(_ context.Context, config *pgx.ConnConfig) error {
	config.RuntimeParams["application_name"] = "hooked"
	return nil
}

func prepareDouble(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Prepare(ctx, "double", "select 2 * $1::int")
	return err
}

// patientKeys keep a stalled machine from looking like a failure.
const patientKeys = "&acquire_timeout=60s&dial_timeout=60s&probe_interval=60s"

func openOurPool(t *testing.T, dsn string, changes ...func(*cluster.Config)) *anyPool {
	longtest.CheckClock(t)
	config, err := cluster.ParseConfig(dsn + "&max_conns_per_node=1&min_idle=0" + patientKeys)
	require.NoError(t, err)
	traced := new(traceLog)
	config.BeforeConnect, config.AfterConnect, config.Nodes[0].Conn.Tracer = nameApplication, prepareDouble, traced
	for _, change := range changes {
		change(&config)
	}
	p, err := cluster.NewWithConfig(ended(), config)
	require.NoError(t, err)
	return anyPoolOf(p, traced)
}

func openPgxpool(t *testing.T, dsn string) *anyPool {
	config, err := pgxpool.ParseConfig(dsn + "&pool_max_conns=1")
	require.NoError(t, err)
	traced := new(traceLog)
	config.BeforeConnect, config.AfterConnect, config.ConnConfig.Tracer = nameApplication, prepareDouble, traced
	p, err := pgxpool.NewWithConfig(ended(), config)
	require.NoError(t, err)
	return anyPoolOf(p, traced)
}

// ended returns a context that has been cancelled.
func ended() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func mustExec(t *testing.T, q querier, sql string, args ...any) pgconn.CommandTag {
	t.Helper()
	tag, err := q.Exec(t.Context(), sql, args...)
	require.NoError(t, err)
	return tag
}

func scanned[T any](t *testing.T, q querier, sql string, args ...any) (v T) {
	t.Helper()
	require.NoError(t, q.QueryRow(t.Context(), sql, args...).Scan(&v))
	return v
}

const (
	createItems = "create table items (id int primary key, name text, day date)"
	insertItem  = "insert into items (id) values ($1)"
)

// requireItems compares the table's keys.
func requireItems(t *testing.T, q querier, want ...int) {
	t.Helper()
	rows, _ := q.Query(t.Context(), "select id from items")
	got, err := pgx.CollectRows(rows, pgx.RowTo[int])
	require.NoError(t, err)
	require.ElementsMatch(t, want, got)
}

func requireSQLState(t *testing.T, err error, code string) {
	t.Helper()
	var pgErr *pgconn.PgError
	require.ErrorAs(t, err, &pgErr)
	require.Equal(t, code, pgErr.Code, "%v", err)
}

var errMine = errors.New("the application's own error")

// TestAsPgxpool runs the same tests on pgxpool and on the cluster.
func TestAsPgxpool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	openCluster := func(t *testing.T, dsn string) *anyPool { return openOurPool(t, dsn) }
	for name, open := range map[string]func(*testing.T, string) *anyPool{"pgxpool": openPgxpool, "cluster": openCluster} {
		t.Run(name, func(t *testing.T) {
			p := open(t, server.DSN())
			mustExec(t, p, "drop table if exists items; "+createItems)
			for _, cases := range []map[string]func(*testing.T, *anyPool){connCases(), txCases(), batchCases(), everywhere()} {
				runCases(t, p, cases)
			}
			p.close()
			p.close()
			_, err := p.Exec(t.Context(), "select 1")
			require.Error(t, err)
			_, err = p.Begin(t.Context())
			require.Error(t, err)
			require.Error(t, p.Ping(t.Context()))
			require.Zero(t, p.stat().TotalConns())
			for _, mode := range []string{
				"default_query_exec_mode=cache_describe", "default_query_exec_mode=describe_exec",
				"default_query_exec_mode=exec", "default_query_exec_mode=simple_protocol",
			} {
				p := open(t, server.DSN()+"&"+mode)
				runCases(t, p, map[string]func(*testing.T, *anyPool){mode: func(t *testing.T, p *anyPool) { inAnyMode(t, p) }})
				p.close()
			}
		})
	}
	t.Run("fenced", func(t *testing.T) { // its question shares a flush with the first write
		p := openOurPool(t, server.DSN()+xidFence)
		runCases(t, p, everywhere())
		runCases(t, p, txCases())
		p.close()
	})
	t.Run("schema change", func(t *testing.T) { afterSchemaChange(t, server.DSN()) })
	t.Run("PgBouncer", func(t *testing.T) { behindBouncer(t, server) })
}

func runCases(t *testing.T, p *anyPool, cases map[string]func(*testing.T, *anyPool)) {
	for name, test := range cases {
		mustExec(t, p, "delete from items")
		require.True(t, t.Run(name, func(t *testing.T) { test(t, p) }))
		require.Eventually(t, func() bool { return p.stat().AcquiredConns() == 0 }, time.Minute, time.Millisecond, "%s keeps its connection", name)
	}
}

const backendPID = "select pg_backend_pid()"

// replaced returns a test that a connection isn't used again after spoil.
func replaced(spoil func(*testing.T, *anyPool, poolConn)) func(*testing.T, *anyPool) {
	return func(t *testing.T, p *anyPool) {
		var pid int
		p.withConn(t, func(c poolConn) {
			pid = scanned[int](t, c, backendPID)
			spoil(t, p, c)
		})
		require.NotEqual(t, pid, scanned[int](t, p, backendPID))
		requireItems(t, p)
	}
}

func connCases() map[string]func(*testing.T, *anyPool) {
	return map[string]func(*testing.T, *anyPool){
		"Stat": statFollowsUse, "Hijack": hijackLeavesPool, "many goroutines": manyGoroutines, "tracers": tracersAreCalled,
		"AcquireFunc returns the error": func(t *testing.T, p *anyPool) {
			require.Equal(t, errMine, p.acquireFunc(t.Context(), func(poolConn) error { return errMine }))
		},
		"hooks": func(t *testing.T, p *anyPool) {
			require.Equal(t, "hooked", scanned[string](t, p, "show application_name"))
			require.Equal(t, 42, scanned[int](t, p, "double", 21))
			require.NoError(t, p.SendBatch(t.Context(), batchOf("double", 1, 2)).Close())
		},
		"a connection is one session": func(t *testing.T, p *anyPool) {
			p.withConn(t, func(c poolConn) {
				require.NoError(t, c.Ping(t.Context()))
				mustExec(t, c, "listen news")
				mustExec(t, c, "notify news, 'hello'")
				got, err := c.Conn().WaitForNotification(t.Context())
				require.NoError(t, err)
				require.Equal(t, "hello", got.Payload)
				c.Release()
			})
		},
		"a panicking scanner frees the connection": func(t *testing.T, p *anyPool) {
			require.Panics(t, func() { _ = p.QueryRow(t.Context(), "select 1").Scan(panicky{}) })
		},
		"released in a transaction": replaced(func(t *testing.T, _ *anyPool, c poolConn) {
			tx, err := c.Begin(t.Context())
			require.NoError(t, err)
			mustExec(t, tx, insertItem, 1)
		}),
		"released in a failed transaction": replaced(func(t *testing.T, _ *anyPool, c poolConn) {
			mustExec(t, c, "begin")
			_, err := c.Exec(t.Context(), "select 1/0")
			requireSQLState(t, err, "22012")
		}),
		"released with open rows": replaced(func(t *testing.T, _ *anyPool, c poolConn) {
			_, err := c.Query(context.Background(), "select generate_series(1, 10)")
			require.NoError(t, err)
			_, err = c.Exec(t.Context(), insertItem, 1)
			require.Error(t, err)
		}),
		"released closed": replaced(func(t *testing.T, _ *anyPool, c poolConn) {
			require.NoError(t, c.Conn().Close(t.Context()))
			require.Error(t, c.Ping(t.Context()))
			require.True(t, c.Conn().IsClosed())
		}),
		"Reset in use": replaced(func(t *testing.T, p *anyPool, c poolConn) {
			p.reset()
			require.NoError(t, c.Ping(t.Context()))
		}),
		"Reset idle": replaced(func(_ *testing.T, p *anyPool, c poolConn) {
			c.Release()
			p.reset()
		}),
	}
}

type panicky struct{}

func (panicky) Scan(any) error { panic("in Scan") }

func statFollowsUse(t *testing.T, p *anyPool) {
	before := p.stat()
	require.EqualValues(t, 1, before.MaxConns())
	require.Positive(t, before.NewConnsCount())
	rows, err := p.Query(t.Context(), "select generate_series(1, 3)")
	require.NoError(t, err)
	during := p.stat()
	require.Equal(t, []int32{1, 0, 1}, []int32{during.AcquiredConns(), during.IdleConns(), during.TotalConns()})
	require.Greater(t, during.AcquireCount(), before.AcquireCount())
	require.ErrorIs(t, p.acquireFunc(ended(), nil), context.Canceled)
	for rows.Next() { // the last one frees the connection
	}
	after := p.stat()
	require.Equal(t, []int32{0, 1, 1}, []int32{after.AcquiredConns(), after.IdleConns(), after.TotalConns()})
	require.Equal(t, before.CanceledAcquireCount()+1, after.CanceledAcquireCount())
}

func hijackLeavesPool(t *testing.T, p *anyPool) {
	var own *pgx.Conn
	p.withConn(t, func(c poolConn) { own = c.Hijack() })
	require.Zero(t, p.stat().TotalConns())
	require.NotEqual(t, scanned[int](t, p, backendPID), scanned[int](t, own, backendPID))
	require.NoError(t, own.Close(t.Context()))
}

func manyGoroutines(t *testing.T, p *anyPool) {
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() { // ends with its statement
			rows, _ := p.Query(t.Context(), insertItem+" returning id", i)
			got, err := pgx.CollectExactlyOneRow(rows, pgx.RowTo[int])
			assert.NoError(t, err)
			assert.Equal(t, i, got)
			rows.Close() // its memory serves another goroutine by now
			assert.False(t, rows.Next())
		})
	}
	wg.Wait()
}

// traceLog notes the tracers' calls for contexts that have it as a key.
type traceLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *traceLog) note(ctx context.Context, format string, args ...any) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Value(l) != nil {
		l.lines = append(l.lines, fmt.Sprintf(format, args...))
	}
	return ctx
}

func (l *traceLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, d pgx.TraceQueryStartData) context.Context {
	return l.note(ctx, "%s %v", d.SQL, d.Args)
}

func (l *traceLog) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, d pgx.TraceQueryEndData) {
	l.note(ctx, "%v", d.CommandTag)
}

func (l *traceLog) TraceBatchStart(ctx context.Context, _ *pgx.Conn, d pgx.TraceBatchStartData) context.Context {
	return l.note(ctx, "batch of %d", d.Batch.Len())
}

func (l *traceLog) TraceBatchQuery(ctx context.Context, _ *pgx.Conn, d pgx.TraceBatchQueryData) {
	l.note(ctx, "%v %v failed=%v", d.Args, d.CommandTag, d.Err != nil)
}

func (l *traceLog) TraceBatchEnd(ctx context.Context, _ *pgx.Conn, d pgx.TraceBatchEndData) {
	l.note(ctx, "batch failed=%v", d.Err != nil)
}

func (l *traceLog) TraceCopyFromStart(ctx context.Context, _ *pgx.Conn, d pgx.TraceCopyFromStartData) context.Context {
	return l.note(ctx, "copy %v %v", d.TableName, d.ColumnNames)
}

func (l *traceLog) TraceCopyFromEnd(ctx context.Context, _ *pgx.Conn, d pgx.TraceCopyFromEndData) {
	l.note(ctx, "%v", d.CommandTag)
}

func tracersAreCalled(t *testing.T, p *anyPool) {
	ctx := context.WithValue(t.Context(), p.traced, true)
	require.NoError(t, p.QueryRow(ctx, "select $1::int", 7).Scan(nil))
	requireSQLState(t, p.SendBatch(ctx, batchOf(insertItem, 1, 1, 2)).Close(), "23505")
	require.NoError(t, copyItems(ctx, p, 1, 2))
	p.traced.mu.Lock()
	defer p.traced.mu.Unlock()
	require.Equal(t, []string{
		"select $1::int [7]", "SELECT 1",
		"batch of 3", "[1] INSERT 0 1 failed=false", "[1]  failed=true", "batch failed=true",
		"copy [items] [id]", "COPY 2",
	}, p.traced.lines)
}
