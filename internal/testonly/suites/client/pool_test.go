package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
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
	p, err := cluster.Open(ended(), config)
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

// batchOf queues a statement once for each argument.
func batchOf(sql string, args ...any) *pgx.Batch {
	b := new(pgx.Batch)
	for _, arg := range args {
		b.Queue(sql, arg)
	}
	return b
}

func copyItems(ctx context.Context, q querier, ids ...int) error {
	source := pgx.CopyFromSlice(len(ids), func(i int) ([]any, error) { return []any{ids[i]}, nil })
	n, err := q.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"id"}, source)
	if err == nil && int(n) != len(ids) {
		return fmt.Errorf("%d rows of %d were copied", n, len(ids))
	}
	return err
}

func queryIsOneCommand(t *testing.T, p *anyPool) {
	const two = "select 1; insert into items values (1)"
	for _, args := range [][]any{nil, {pgx.NamedArgs{}}, {pgx.QueryExecModeDescribeExec}, {pgx.QueryExecModeExec}} {
		query := func(q querier) error { return q.QueryRow(t.Context(), two, args...).Scan(nil) }
		requireSQLState(t, query(p), "42601")
		requireSQLState(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error { return query(tx) }), "42601")
	}
	requireItems(t, p)
	require.Equal(t, 1, scanned[int](t, p, two, pgx.QueryExecModeSimpleProtocol))
	requireItems(t, p, 1)
}

// everywhere runs statements on the pool, a connection, a transaction and a savepoint.
func everywhere() map[string]func(*testing.T, *anyPool) {
	cases := map[string]func(*testing.T, *anyPool){"a query is one command": queryIsOneCommand}
	for name, test := range map[string]func(*testing.T, querier){
		"statements": inAnyMode, "values": valuesAndFormats, "errors of rows": errorsOfRows, "long results": longResults,
	} {
		cases[name+" on the pool"] = func(t *testing.T, p *anyPool) { test(t, p) }
		cases[name+" on a connection"] = func(t *testing.T, p *anyPool) { p.withConn(t, func(c poolConn) { test(t, c) }) }
		cases[name+" in a transaction"] = func(t *testing.T, p *anyPool) { test(t, begin(t, p)) }
		cases[name+" in a savepoint"] = func(t *testing.T, p *anyPool) { test(t, begin(t, begin(t, p))) }
	}
	return cases
}

func inAnyMode(t *testing.T, q querier) {
	type item struct {
		ID   int
		Name *string
		Day  pgtype.Date
	}
	ctx, empty, day := t.Context(), "", pgtype.Date{Time: time.Date(2020, 2, 29, 0, 0, 0, 0, time.UTC), Valid: true}
	n, err := q.CopyFrom(ctx, pgx.Identifier{"public", "items"}, []string{"id", "name", "day"},
		pgx.CopyFromRows([][]any{{1, "", "2020-02-29"}, {"2", nil, day}}))
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	require.NoError(t, copyItems(ctx, q))
	require.EqualValues(t, 1, mustExec(t, q, "insert into items (id) values (@id)", pgx.NamedArgs{"id": 3}).RowsAffected())
	want := []item{{1, &empty, day}, {2, nil, day}, {ID: 3}}
	check := func(rows pgx.Rows) error {
		got, err := pgx.CollectRows(rows, pgx.RowToStructByName[item])
		require.NoError(t, err)
		require.ElementsMatch(t, want, got)
		require.EqualValues(t, 3, rows.CommandTag().RowsAffected())
		return nil
	}
	for _, sql := range []string{"select * from items", "update items set name = name returning *"} {
		rows, _ := q.Query(ctx, sql)
		require.NoError(t, check(rows))
	}
	require.Equal(t, pgx.ErrNoRows, q.QueryRow(ctx, "select 1 where false").Scan(nil))
	b := new(pgx.Batch)
	b.Queue("update items set name = $1 where id = $2", "", 1).Exec(func(tag pgconn.CommandTag) error { n = tag.RowsAffected(); return nil })
	b.Queue("select * from items where id > @id", pgx.NamedArgs{"id": 0}).Query(check)
	b.Queue(insertItem, 4)
	results := q.SendBatch(ctx, b)
	require.NoError(t, results.Close())
	require.NoError(t, results.Close())
	require.Nil(t, results.Tx())
	require.EqualValues(t, 1, n)
	requireItems(t, q, 1, 2, 3, 4)
}

func valuesAndFormats(t *testing.T, q querier) {
	rows, _ := q.Query(t.Context(), `select row(1, 'a'::text) r, array[1, 2] a, '{"k": 1}'::jsonb j, null n, '0/1'::pg_lsn l`)
	require.NotNil(t, rows.Conn())
	got, err := pgx.CollectOneRow(rows, pgx.RowToMap)
	require.NoError(t, err)
	require.Equal(t, map[string]any{
		"r": []any{int32(1), "a"}, "a": []any{int32(1), int32(2)}, "j": map[string]any{"k": 1.0}, "n": nil, "l": "0/1",
	}, got)
	for _, c := range []struct {
		option any
		want   string
	}{
		{pgx.QueryExecModeCacheStatement, "\x00\x07"},
		{pgx.QueryExecModeDescribeExec, "\x00\x07"},
		{pgx.QueryExecModeSimpleProtocol, "7"},
		{pgx.QueryResultFormats{pgx.TextFormatCode}, "7"},
		{pgx.QueryResultFormatsByOID{pgtype.Int4OID: pgx.BinaryFormatCode}, "7"},
	} {
		rows, _ := q.Query(t.Context(), "select @n::int2", pgx.NamedArgs{"n": 7}, c.option)
		require.True(t, rows.Next(), rows.Err())
		require.Equal(t, c.want, string(rows.RawValues()[0]), "%v", c.option)
		rows.Close()
	}
	for _, sql := range []string{"select name from items", "delete from items returning name"} {
		rows, _ = q.Query(t.Context(), sql)
		require.Equal(t, "name", rows.FieldDescriptions()[0].Name)
		require.False(t, rows.Next())
	}
	require.Equal(t, "SELECT 2", mustExec(t, q, "select 1; values (1), (2)").String())
	mustExec(t, q, "")
}

func errorsOfRows(t *testing.T, q querier) {
	ctx, n := t.Context(), 0
	var wrong pgx.ScanArgError
	require.ErrorAs(t, q.QueryRow(ctx, "select 1, 'x'").Scan(&n, &n), &wrong)
	require.Equal(t, 1, wrong.ColumnIndex)
	require.ErrorContains(t, q.QueryRow(ctx, "select 1, 2").Scan(&n), "got 2 and 1")
	require.ErrorContains(t, q.QueryRow(ctx, "select 'x'::bytea").Scan(new(pgtype.DriverBytes)), "DriverBytes")
	rows, _ := q.Query(ctx, "select 1")
	require.Error(t, rows.Scan(&n), "before Next")
	require.False(t, rows.Next())
	rows, _ = q.Query(ctx, "select 6 / i from generate_series(2, 0, -1) i")
	_, err := pgx.ForEachRow(rows, []any{&n}, func() error { return nil })
	requireSQLState(t, err, "22012")
	require.Equal(t, 6, n)
	rows, err = q.Query(ctx, "selec")
	requireSQLState(t, err, "42601")
	require.False(t, rows.Next())
	require.Equal(t, err, rows.Err())
}

// longRows returns that many rows of a kilobyte. A hundred are more than is read ahead.
const longRows = "select i, repeat('x', 1000) from generate_series(1, $1::int) i"

func longResults(t *testing.T, q querier) {
	results := q.SendBatch(t.Context(), batchOf(longRows, 2, 100, 0, 100, 3))
	for _, want := range []int{2, 100, 0} {
		rows, _ := results.Query()
		i, seen := 0, 0
		_, err := pgx.ForEachRow(rows, []any{&i, nil}, func() error { seen++; require.Equal(t, seen, i); return nil })
		require.NoError(t, err)
		require.Equal(t, want, seen)
	}
	require.NoError(t, results.QueryRow().Scan(nil, nil))
	tag, err := results.Exec()
	require.NoError(t, err)
	require.EqualValues(t, 3, tag.RowsAffected())
	_, err = results.Exec()
	require.ErrorContains(t, err, "no more results")
	require.NoError(t, results.Close())
	_, err = q.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id", "name"},
		pgx.CopyFromSlice(5, func(i int) ([]any, error) { return []any{i, strings.Repeat("y", 25_000*i)}, nil }))
	require.NoError(t, err)
	require.Equal(t, 250_000, scanned[int](t, q, "select sum(length(name)) from items"))
}

func batchCases() map[string]func(*testing.T, *anyPool) {
	return map[string]func(*testing.T, *anyPool){
		"a batch fails at its statement, as a whole": func(t *testing.T, p *anyPool) {
			for _, rows := range []int{1, 100} {
				b := batchOf(longRows, rows)
				b.Queue(insertItem, 1)
				b.Queue(insertItem, 1)
				results := p.SendBatch(t.Context(), b)
				for range 2 {
					_, err := results.Exec()
					require.NoError(t, err)
				}
				requireSQLState(t, results.QueryRow().Scan(), "23505")
				requireSQLState(t, results.Close(), "23505")
				requireItems(t, p)
			}
		},
		"a batch that can't be sent": func(t *testing.T, p *anyPool) {
			require.Error(t, p.SendBatch(t.Context(), batchOf(insertItem, 1, struct{}{})).Close())
			require.ErrorIs(t, p.SendBatch(ended(), batchOf(insertItem, 1)).Close(), context.Canceled)
			b := batchOf("select 1 + $1", 1)
			b.Queue("select 2 + $1", 1)
			b.Queue("select * from absent")
			requireSQLState(t, p.SendBatch(t.Context(), b).Close(), "42P01")
			require.Equal(t, 3, scanned[int](t, p, "select 2 + $1", 1))
			requireItems(t, p)
		},
		"an empty batch": func(t *testing.T, p *anyPool) {
			require.NoError(t, p.SendBatch(t.Context(), new(pgx.Batch)).Close())
		},
		"a callback's error undoes nothing": func(t *testing.T, p *anyPool) {
			b := batchOf(insertItem, 1, 2)
			b.QueuedQueries[0].Exec(func(pgconn.CommandTag) error { return errMine })
			require.Equal(t, errMine, p.SendBatch(t.Context(), b).Close())
			requireItems(t, p, 1, 2)
		},
		"a batch with more texts than the cache holds": func(t *testing.T, p *anyPool) {
			for range 2 {
				b, sum := new(pgx.Batch), 0
				for i := range 520 {
					b.Queue(fmt.Sprint("select ", i)).QueryRow(func(row pgx.Row) (err error) { err = row.Scan(&i); sum += i; return err })
				}
				require.NoError(t, p.SendBatch(t.Context(), b).Close())
				require.Equal(t, 520*519/2, sum)
			}
		},
		"a COPY fails as a whole": func(t *testing.T, p *anyPool) {
			requireSQLState(t, copyItems(t.Context(), p, 1, 2, 1), "23505")
			_, err := p.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) { return []any{nil}, nil }))
			requireSQLState(t, err, "23502") // the server's error stops an endless source
			for _, source := range []pgx.CopyFromSource{
				pgx.CopyFromRows([][]any{{1}, {2, 3}}), pgx.CopyFromRows([][]any{{1}, {"x"}}),
				pgx.CopyFromFunc(func() ([]any, error) { return nil, errMine }),
			} {
				_, err := p.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id"}, source)
				requireSQLState(t, err, "57014")
			}
			requireItems(t, p)
		},
	}
}

// afterSchemaChange reads a column whose type changes, in the end to one without a binary
// form in pgx.
func afterSchemaChange(t *testing.T, dsn string) {
	for _, keys := range []string{"", "&default_query_exec_mode=cache_describe", "&statement_cache_capacity=0"} {
		p := openOurPool(t, dsn+keys)
		for _, value := range [][2]string{{"7", "int"}, {"8", "bigint"}, {"0/1", "pg_lsn"}} {
			mustExec(t, p, fmt.Sprintf("drop table if exists shifty; create table shifty as select '%s'::%s v", value[0], value[1]))
			require.Equal(t, value[0], scanned[string](t, p, "table shifty"))
			b, got := batchOf("select $1::int", 1), ""
			b.Queue("select v from shifty").QueryRow(func(row pgx.Row) error { return row.Scan(&got) })
			require.NoError(t, p.SendBatch(t.Context(), b).Close())
			require.Equal(t, value[0], got)
		}
		p.close()
	}
}

// behindBouncer lets two programs take turns in one server session.
func behindBouncer(t *testing.T, server *pgtest.Server) {
	longtest.CheckClock(t)
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
	for range 2 {
		p, err := cluster.New(t.Context(), bouncer.DSN()+patientKeys)
		require.NoError(t, err)
		defer p.Close()
		b := batchOf("select $1::int", 1)
		b.Queue("delete from items")
		require.NoError(t, p.SendBatch(t.Context(), b).Close())
		require.NoError(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error {
			_, err := tx.Prepare(t.Context(), "one", "select 1")
			require.Equal(t, 1, scanned[int](t, tx, "one"))
			return err
		}))
		inAnyMode(t, p)
		requireSQLState(t, copyItems(t.Context(), p, 5, 1), "23505")
		requireItems(t, p, 1, 2, 3, 4)
	}
}

// begin opens a transaction that ends with the test at the latest.
func begin(t *testing.T, q querier) pgx.Tx {
	t.Helper()
	tx, err := q.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	return tx
}

func txCases() map[string]func(*testing.T, *anyPool) {
	return map[string]func(*testing.T, *anyPool){
		"savepoints": savepointsNest, "an ended transaction": endedTx, "a failed transaction": failedTx, "TxOptions": txOptionsApply,
		"BeginTx fails": beginFails, "Tx.Conn": rawInTx, "Tx.Prepare": prepareInTx, "large objects": largeObjects,
		"Batch.BeginTx on the pool":     func(t *testing.T, p *anyPool) { batchBegins(t, p) },
		"Batch.BeginTx on a connection": func(t *testing.T, p *anyPool) { p.withConn(t, func(c poolConn) { batchBegins(t, c) }) },
	}
}

func savepointsNest(t *testing.T, p *anyPool) {
	ctx := t.Context()
	require.NoError(t, pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
		require.NoError(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			mustExec(t, tx, insertItem, 1)
			requireSQLState(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
				mustExec(t, tx, insertItem, 2)
				return copyItems(ctx, tx, 1)
			}), "23505")
			return nil
		}))
		return copyItems(ctx, tx, 3)
	}))
	require.Equal(t, errMine, pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
		require.NoError(t, pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return copyItems(ctx, tx, 4) }))
		return errMine
	}))
	requireItems(t, p, 1, 3)
}

func endedTx(t *testing.T, p *anyPool) {
	ctx := t.Context()
	outer := begin(t, p)
	inner := begin(t, outer)
	require.NoError(t, outer.Commit(ctx))
	next := begin(t, p)
	mustExec(t, next, insertItem, 1)
	for _, tx := range []pgx.Tx{outer, inner} {
		_, execErr := tx.Exec(ctx, insertItem, 2)
		_, beginErr := tx.Begin(ctx)
		_, prepareErr := tx.Prepare(ctx, "", "select 1")
		for _, err := range []error{
			execErr, beginErr, prepareErr, tx.QueryRow(ctx, "select 1").Scan(nil), copyItems(ctx, tx, 2),
			tx.SendBatch(ctx, batchOf(insertItem, 2)).Close(), tx.Rollback(ctx), tx.Commit(ctx),
		} {
			require.Equal(t, pgx.ErrTxClosed, err)
		}
	}
	require.NoError(t, next.Commit(ctx))
	requireItems(t, p, 1)
}

func failedTx(t *testing.T, p *anyPool) {
	for _, sql := range []string{"select 1/0", "selec"} {
		tx := begin(t, p)
		require.Error(t, tx.QueryRow(t.Context(), sql).Scan(nil))
		requireSQLState(t, copyItems(t.Context(), tx, 1), "25P02")
		require.ErrorIs(t, tx.Commit(t.Context()), pgx.ErrTxCommitRollback)
	}
	tx := begin(t, p)
	tx.QueryRow(context.Background(), insertItem+" returning id", 1)
	require.Error(t, tx.Commit(t.Context()), "a result is open")
	tx = begin(t, p)
	mustExec(t, tx, insertItem, 2)
	require.ErrorIs(t, tx.Commit(ended()), context.Canceled)
	requireItems(t, p)
}

func txOptionsApply(t *testing.T, p *anyPool) {
	for want, opts := range map[string]pgx.TxOptions{
		"serializable on on":      {IsoLevel: pgx.Serializable, AccessMode: pgx.ReadOnly, DeferrableMode: pgx.Deferrable},
		"repeatable read off off": {IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadWrite},
		"read committed on off":   {BeginQuery: "begin; set transaction read only"},
		"read committed off off":  {CommitQuery: "insert into items values (1); commit"},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		tx, err := p.BeginTx(ctx, opts)
		cancel()
		require.NoError(t, err)
		require.Equal(t, want, scanned[string](t, tx, "select concat_ws(' ', current_setting('transaction_isolation'), "+
			"current_setting('transaction_read_only'), current_setting('transaction_deferrable'))"))
		require.NoError(t, tx.Commit(t.Context()))
	}
	requireItems(t, p, 1)
}

func beginFails(t *testing.T, p *anyPool) {
	for code, opts := range map[string]pgx.TxOptions{
		"42601": {IsoLevel: "splendid"},
		"22012": {BeginQuery: "begin; select 1/0"},
		"57P01": {BeginQuery: "select pg_terminate_backend(pg_backend_pid())"},
	} {
		tx, err := p.BeginTx(t.Context(), opts)
		requireSQLState(t, err, code)
		require.Nil(t, tx)
		requireItems(t, p)
	}
	_, err := p.Begin(ended())
	require.ErrorIs(t, err, context.Canceled)
}

func rawInTx(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	mustExec(t, tx.Conn(), insertItem, 1)
	requireItems(t, tx, 1)
	require.NoError(t, tx.Rollback(t.Context()))
	p.withConn(t, func(c poolConn) {
		raw := c.Conn()
		tx := begin(t, c)
		mustExec(t, raw, insertItem, 2)
		require.NoError(t, tx.Rollback(t.Context()))
	})
	requireItems(t, p)
}

func prepareInTx(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	desc, err := tx.Prepare(t.Context(), "add", insertItem)
	require.NoError(t, err)
	require.Len(t, desc.ParamOIDs, 1)
	mustExec(t, tx, desc.Name, 1)
	require.NoError(t, tx.SendBatch(t.Context(), batchOf("add", 2, 3)).Close())
	requireItems(t, tx, 1, 2, 3)
	_, err = tx.Prepare(t.Context(), "bad", "selec")
	requireSQLState(t, err, "42601")
}

func largeObjects(t *testing.T, p *anyPool) {
	tx := begin(t, p)
	objects := tx.LargeObjects()
	oid, err := objects.Create(t.Context(), 0)
	require.NoError(t, err)
	object, err := objects.Open(t.Context(), oid, pgx.LargeObjectModeRead|pgx.LargeObjectModeWrite)
	require.NoError(t, err)
	_, err = io.WriteString(object, "large")
	require.NoError(t, err)
	_, err = object.Seek(1, io.SeekStart)
	require.NoError(t, err)
	rest, err := io.ReadAll(object)
	require.NoError(t, err)
	require.Equal(t, "arge", string(rest))
	require.NoError(t, tx.Commit(t.Context()))
	require.ErrorIs(t, object.Close(), pgx.ErrTxClosed)
	require.Equal(t, []byte("large"), scanned[[]byte](t, p, "select lo_get($1)", oid))
}

func batchBegins(t *testing.T, q querier) {
	ctx := t.Context()
	send := func(ctx context.Context, opts pgx.TxOptions, ids ...int) pgx.BatchResults {
		b := new(pgx.Batch)
		b.BeginTx(opts)
		for _, id := range ids {
			b.Queue(insertItem, id)
		}
		return q.SendBatch(ctx, b)
	}
	results := send(ctx, pgx.TxOptions{IsoLevel: pgx.Serializable}, 1)
	tag, err := results.Exec()
	require.NoError(t, err)
	require.Equal(t, "BEGIN", tag.String())
	require.NoError(t, results.Close())
	require.Equal(t, "serializable", scanned[string](t, results.Tx(), "show transaction_isolation"))
	require.NoError(t, results.Tx().Commit(ctx))
	require.NoError(t, results.Close())

	results = send(ctx, pgx.TxOptions{}, 2, 1)
	requireSQLState(t, results.Close(), "23505")
	require.NoError(t, results.Tx().Rollback(ctx))

	results = send(ctx, pgx.TxOptions{})
	require.NoError(t, results.Close())
	mustExec(t, results.Tx(), insertItem, 3)
	require.NoError(t, results.Tx().Rollback(ctx))

	results = send(ctx, pgx.TxOptions{BeginQuery: "begun"}, 4)
	requireSQLState(t, results.Close(), "42601")
	require.Equal(t, pgx.ErrTxClosed, results.Tx().Rollback(ctx))
	requireItems(t, q, 1)

	results = send(ended(), pgx.TxOptions{}, 5)
	require.ErrorIs(t, results.Close(), context.Canceled)
	require.Equal(t, pgx.ErrTxClosed, results.Tx().Rollback(ctx))
}

// The source may be a query on another database.
func TestErrorOfCopySourceIsNotTheNodes(t *testing.T) {
	for _, code := range []string{"XXA00", "40003", "40001", "57P01", "25006"} {
		t.Run(code, func(t *testing.T) {
			onRig(t, "", func(t *testing.T, r *rig) {
				foreign := &pgconn.PgError{Severity: "ERROR", Code: code}
				_, err := r.CopyFrom(r.ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) { return nil, foreign }))
				require.ErrorIs(t, err, foreign)
				require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
				require.Same(t, r.node, r.served(t, func() { require.NoError(t, r.writeTwo("Exec")) }))
				require.False(t, cluster.IsRetryable(err))
			})
		})
	}
}

func TestCopySourceFindsItsTransactionBusy(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		tx := begin(t, r)
		var inner error
		n, err := tx.CopyFrom(r.ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromSlice(1, func(int) ([]any, error) {
			_, inner = tx.Exec(r.ctx, insertItem, 2)
			return []any{1}, nil
		}))
		require.NoError(t, err)
		require.NoError(t, tx.Commit(r.ctx))
		require.EqualValues(t, 1, n)
		require.Equal(t, cluster.NotSent, cluster.OutcomeOf(inner))
		requireItems(t, r, 1)
	})
}

// rig is a pool on three simulated nodes, in virtual time.
type rig struct {
	*cluster.Cluster
	sim *simnode.Sim
	// ctx has a key that leads to node as long as that is well.
	ctx  context.Context
	node *simnode.Node
}

const (
	tableFence = "&commit_fence=table"
	xidFence   = "&commit_fence=xid"
)

func onRig(t *testing.T, keys string, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, sim.Close()) })
		config := cluster.Config{DSNs: []string{sim.DSN() + keys}, DialFunc: sim.Dial, Seed: 1}
		if keys == tableFence {
			require.NoError(t, cluster.InstallFence(t.Context(), config))
		}
		r := &rig{sim: sim, ctx: cluster.WithKey(t.Context(), "k")}
		r.Cluster, err = cluster.Open(t.Context(), config)
		require.NoError(t, err)
		t.Cleanup(r.Close)
		mustExec(t, r, "create table items (id int)") // no key, so that a second write would show
		r.node = r.served(t, func() { require.NoError(t, r.QueryRow(r.ctx, "select 1").Scan(nil)) })
		test(t, r)
		synctest.Wait()
		require.Zero(t, r.Leases())
	})
}

// served returns the one node that gives work a connection.
func (r *rig) served(t *testing.T, work func()) (node *simnode.Node) {
	before := r.Stats()
	work()
	for i, n := range r.Stats().Nodes {
		if n.Picks > before.Nodes[i].Picks {
			require.Nil(t, node)
			node = r.sim.Node(i + 1)
		}
	}
	return node
}

func (r *rig) retries() (n int64) {
	for _, node := range r.Stats().Nodes {
		n += node.Retries
	}
	return n
}

// writeTwo inserts the items 1 and 2 in one of the ways that there are.
func (r *rig) writeTwo(way string) error {
	const both = "insert into items values (1), (2)"
	switch way {
	case "Exec":
		_, err := r.Exec(r.ctx, both)
		return err
	case "QueryRow":
		return r.QueryRow(r.ctx, both+" returning id").Scan(nil)
	case "batch":
		return r.SendBatch(r.ctx, batchOf(insertItem, 1, 2)).Close()
	case "long batch": // read as sqlc does, without the error of Close
		b := batchOf(longRows, 100)
		b.Queue(both)
		results := r.SendBatch(r.ctx, b)
		defer results.Close()
		_, _ = results.Exec()
		_, err := results.Exec()
		return err
	case "COPY":
		return copyItems(r.ctx, r, 1, 2)
	case "BeginFunc":
		return pgx.BeginFunc(r.ctx, r, func(tx pgx.Tx) error { return copyItems(r.ctx, tx, 1, 2) })
	case "WithCommit":
		return r.RunTx(r.ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
			return tx.SendBatch(cluster.WithCommit(ctx), batchOf(insertItem, 1, 2)).Close()
		})
	default:
		return r.RunTx(r.ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
			return tx.SendBatch(ctx, batchOf(insertItem, 1, 2)).Close()
		})
	}
}

// TestPoolOutcomes spoils the first commit of every kind of write, and compares the outcome
// with the table.
func TestPoolOutcomes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const conflict = simnode.CommitPointUnknown
	for way, retried := range map[string]bool{
		"Exec": true, "QueryRow": true, "batch": true, "RunTx": true, "WithCommit": true,
		"long batch": false, "COPY": false, "BeginFunc": false,
	} {
		undone := cluster.DefinitelyAborted
		if retried {
			undone = cluster.Committed
		}
		for _, c := range []struct {
			keys  string
			point simnode.CommitPoint
			want  cluster.Outcome
		}{
			{"", conflict, undone},
			{"", simnode.BeforeCommit, cluster.CommitSent},
			{"", simnode.AfterCommit, cluster.CommitSent},
			{tableFence, simnode.BeforeCommit, undone},
			{tableFence, simnode.AfterCommit, cluster.Committed},
			{xidFence, simnode.BeforeCommit, undone},
			{xidFence, simnode.AfterCommit, cluster.Committed},
		} {
			if c.keys == xidFence && way != "RunTx" && way != "COPY" {
				continue
			}
			t.Run(fmt.Sprint(way, " ", c.point, c.keys), func(t *testing.T) {
				onRig(t, c.keys, func(t *testing.T, r *rig) {
					var err error
					if c.point == conflict {
						_, err = r.node.RejectCommits(1)
					} else {
						_, err = r.node.DropCommitReply(c.point, 1)
					}
					require.NoError(t, err)
					err = r.writeTwo(way)
					require.Equal(t, c.want, cluster.OutcomeOf(err), "%v", err)
					require.Equal(t, c.want == cluster.DefinitelyAborted, cluster.IsRetryable(err), "%v", err)
					require.False(t, c.want == cluster.CommitSent && pgconn.SafeToRetry(err))
					require.Equal(t, c.want == cluster.Committed && c.point != simnode.AfterCommit, r.retries() > 0)
					if c.want == cluster.Committed || c.point == simnode.AfterCommit {
						requireItems(t, r, 1, 2)
					} else {
						requireItems(t, r)
					}
				})
			})
		}
	}
}

func TestPoolRoutes(t *testing.T) {
	onRig(t, "&read_from=prefer_replicas", func(t *testing.T, r *rig) {
		replica, ctx := r.sim.Node(3), t.Context()
		replica.SetReadOnly()
		<-time.After(2 * time.Second)
		mixed := batchOf(longRows, 1)
		mixed.Queue(insertItem, 1)
		read := func(tx pgx.Tx) error { return tx.QueryRow(ctx, "select 1").Scan(nil) }
		raw := func(c *cluster.Conn) error { return c.Conn().Ping(ctx) }
		for i, c := range []struct {
			reads bool
			work  func() error
		}{
			{true, func() error { return r.QueryRow(ctx, "select @n::int", pgx.NamedArgs{"n": 1}).Scan(nil) }},
			{true, func() error { return r.SendBatch(ctx, batchOf(longRows, 1, 2)).Close() }},
			{true, func() error { return pgx.BeginTxFunc(ctx, r, pgx.TxOptions{AccessMode: pgx.ReadOnly}, read) }},
			{true, func() error { return r.AcquireFunc(cluster.WithReadOnly(ctx), raw) }},
			{false, func() error { return r.SendBatch(ctx, mixed).Close() }},
			{false, func() error { return copyItems(ctx, r, 1) }},
			{false, func() error { return pgx.BeginFunc(ctx, r, read) }},
			{false, func() error { return r.AcquireFunc(ctx, raw) }},
		} {
			require.Equal(t, c.reads, replica == r.served(t, func() { require.NoError(t, c.work()) }), "case %d", i)
		}
		<-time.After(time.Second) // the sessions are reset
	})
}

func TestPoolTriesAnotherNode(t *testing.T) {
	for first, work := range map[string]func(*rig) error{
		"select": func(r *rig) error { return r.SendBatch(r.ctx, batchOf(longRows, 1, 2)).Close() },
		"insert": func(r *rig) error { return r.SendBatch(cluster.WithIdempotent(r.ctx), batchOf(insertItem, 1)).Close() },
	} {
		onRig(t, "", func(t *testing.T, r *rig) {
			_, err := r.node.CutBefore(simnode.Commands(first), 1)
			require.NoError(t, err)
			require.NoError(t, work(r))
			require.EqualValues(t, 1, r.retries())
		})
	}
	onRig(t, "", func(t *testing.T, r *rig) {
		r.node.Freeze() // COPY finds that out before it reads its source
		require.NoError(t, r.writeTwo("COPY"))
		require.EqualValues(t, 1, r.retries())
		requireItems(t, r, 1, 2)
	})
}

func TestBatchThatCommitsItselfIsNotRepeated(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		_, err := r.node.Fail(simnode.Commands("delete"), "40001", 1)
		require.NoError(t, err)
		b := new(pgx.Batch)
		for _, sql := range []string{"begin", "insert into items values (1)", "commit", "delete from items"} {
			b.Queue(sql)
		}
		require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(r.SendBatch(r.ctx, b).Close()))
		requireItems(t, r, 1)
	})
}

func TestUnfinishedCopyIsAborted(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		copyUntil := func(third func() error) error {
			rows := 0
			_, err := r.CopyFrom(cluster.WithIdempotent(r.ctx), pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) {
				if rows++; rows == 3 {
					return []any{rows}, third()
				}
				return []any{rows}, nil
			}))
			require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err), "%v", err)
			requireItems(t, r)
			return err
		}
		require.ErrorIs(t, copyUntil(func() error { return io.EOF }), io.EOF)
		require.ErrorContains(t, copyUntil(func() error { panic("no more") }), "row 3: panic in the source of rows: no more")
		require.True(t, cluster.IsRetryable(copyUntil(func() error { r.node.Reset(); <-time.After(time.Millisecond); return nil })))
	})
}

func TestCopyEndsWithItsContext(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(r.ctx, 25*time.Millisecond)
		defer cancel()
		began := time.Now()
		_, err := r.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) {
			<-time.After(10 * time.Millisecond)
			return []any{1}, nil
		}))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
		require.Less(t, time.Since(began), 40*time.Millisecond)
		requireItems(t, r)
	})
}

func TestPoolTakesTurnsOnKeys(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		mustExec(t, r, insertItem, 0)
		add := func(q querier) error { return q.SendBatch(r.ctx, batchOf("update items set id = id + $1", 1)).Close() }
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() { // ends after two writes
				assert.NoError(t, add(r))
				assert.NoError(t, pgx.BeginFunc(r.ctx, r, func(tx pgx.Tx) error { return add(tx) }))
			})
		}
		wg.Wait()
		requireItems(t, r, 16)
		require.Zero(t, r.retries())
	})
}

func TestPoolRefusesMisuse(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		ctx := t.Context()
		require.ErrorContains(t, r.SendBatch(ctx, nil).Close(), "is nil")
		require.ErrorContains(t, r.SendBatch(ctx, batchOf("copy items from stdin", 1)).Close(), "CopyFrom")
		_, err := r.CopyFrom(ctx, nil, nil, nil)
		require.ErrorContains(t, err, "needs a table")
		_, err = r.BeginTx(ctx, pgx.TxOptions{BeginQuery: "select 1"})
		require.ErrorContains(t, err, "no transaction open")
		_, explained := cluster.ExplainError(r.QueryRow(ctx, "select 1/0").Scan(nil))
		require.True(t, explained)

		conn, err := r.Acquire(ctx)
		require.NoError(t, err)
		require.NoError(t, conn.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { return copyItems(ctx, tx, 1) }))
		require.NotEmpty(t, conn.Explain().Node)
		tx := begin(t, conn)
		rows, _ := tx.Query(context.Background(), insertItem+" returning id", 2)
		conn.Release()
		require.False(t, rows.Next())
		require.ErrorContains(t, rows.Err(), "still open")
		require.Equal(t, pgx.ErrTxClosed, tx.Commit(ctx))
		require.ErrorContains(t, conn.Ping(ctx), "released")

		require.Panics(t, func() {
			_ = r.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { panic(tx.QueryRow(ctx, insertItem+" returning id", 3)) })
		})
		b := batchOf(longRows, 100)
		b.QueuedQueries[0].QueryRow(func(pgx.Row) error { panic("in a callback") })
		require.Panics(t, func() { _ = r.SendBatch(ctx, b).Close() })
		requireItems(t, r, 1)
	})
}

func TestPoolStatCountsWaits(t *testing.T) {
	onRig(t, "&max_conns_per_node=1&min_idle=0&probe_interval=1m", func(t *testing.T, r *rig) {
		ctx := cluster.WithNode(t.Context(), r.node.Addr())
		conn, err := r.Acquire(ctx)
		require.NoError(t, err)
		before := r.Stat()
		time.AfterFunc(50*time.Millisecond, conn.Release)
		require.NoError(t, r.QueryRow(ctx, "select 1").Scan(nil))
		after := r.Stat()
		require.EqualValues(t, 3, after.MaxConns())
		require.Equal(t, before.EmptyAcquireCount()+1, after.EmptyAcquireCount())
		require.Equal(t, before.AcquireDuration()+50*time.Millisecond, after.EmptyAcquireWaitTime())
	})
}

func TestBatchThatCommitsItsTransaction(t *testing.T) {
	for _, closed := range []bool{true, false} {
		onRig(t, "", func(t *testing.T, r *rig) {
			_, err := r.node.Fail(simnode.Commands("delete"), "40001", 1)
			require.NoError(t, err)
			tx, err := r.Begin(r.ctx)
			require.NoError(t, err)
			b := new(pgx.Batch)
			for _, sql := range []string{"insert into items values (1)", "commit", "delete from items"} {
				b.Queue(sql)
			}
			if results := tx.SendBatch(r.ctx, b); closed {
				require.Error(t, results.Close())
			}
			err = tx.Commit(r.ctx)
			requireItems(t, r, 1)
			require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err), "closed %v: %v", closed, err)
			require.False(t, cluster.IsRetryable(err))
		})
	}
}
