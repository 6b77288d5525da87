package driver_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// This file has the part "shapes" of BenchmarkCost: calls that are large, concurrent or raw.

// shapePool is pgxpool's pool or ours.
type shapePool interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	Begin(context.Context) (pgx.Tx, error)
	Ping(context.Context) error
}

// client has both interfaces of this driver, or of pgx.
type client struct {
	db   *sql.DB
	pool shapePool
	// acquire calls a function with a *pgx.Conn of pool.
	acquire func(context.Context, func(*pgx.Conn) error) error
}

func acquireBy[C interface {
	Conn() *pgx.Conn
	Release()
}](acquire func(context.Context) (C, error),
) func(context.Context, func(*pgx.Conn) error) error {
	return func(ctx context.Context, use func(*pgx.Conn) error) error {
		conn, err := acquire(ctx)
		if err != nil {
			return err
		}
		defer conn.Release()
		return use(conn.Conn())
	}
}

// These conditions on pg_stat_activity select the sessions of each client.
const ourSessions, theirSessions = "application_name like 'ours%'", "application_name = 'theirs'"

// openClients opens both clients with pools of the same size.
func openClients(t testing.TB, dsn string, conns int) (ours, theirs client) {
	ourDSN, theirDSN := drivertest.WithParams(dsn, "application_name=ours"), drivertest.WithParams(dsn, "application_name=theirs")
	// drivertest.OpenDSN would set acquire_timeout, which costs each waiting caller a timer.
	var err error
	ours.db, err = sql.Open("anywriter", drivertest.WithParams(ourDSN, fmt.Sprint("max_conns_per_node=", conns), "probe_interval=1m"))
	require.NoError(t, err)
	ourPool := drivertest.ClusterOf(t, ours.db)
	ours.pool, ours.acquire = ourPool, acquireBy(ourPool.Acquire)

	theirPool, err := pgxpool.New(t.Context(), drivertest.WithParams(theirDSN, fmt.Sprint("pool_max_conns=", conns)))
	require.NoError(t, err)
	t.Cleanup(theirPool.Close)
	theirs.pool, theirs.acquire = theirPool, acquireBy(theirPool.Acquire)
	theirs.db, err = sql.Open("pgx", theirDSN)
	require.NoError(t, err)
	for _, db := range []*sql.DB{ours.db, theirs.db} {
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		db.SetMaxOpenConns(conns)
		db.SetMaxIdleConns(conns)
	}
	return ours, theirs
}

// shape is a kind of work whose cost is compared with pgx's.
type shape struct {
	name string
	// callers is the number of goroutines, and calls what each does in one round.
	callers, calls int
	run            func(context.Context, client) error
}

// on returns the shape's callers on one client. Each call has a deadline.
func (s shape) on(c client) gang {
	return gang{s.callers, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return s.run(ctx, c)
	}}
}

// label is an argument with a Value method.
type label struct{ text string }

func (l label) Value() (sqldriver.Value, error) { return l.text, nil }

const (
	readOneRow   = "select v from known where id = $1"
	insertOneRow = "insert into shaped values ($1, $2)"
	createShaped = "drop table if exists shaped; create unlogged table shaped (n bigint, s text)"
)

func queryOnConn(ctx context.Context, c client) error {
	return c.acquire(ctx, func(conn *pgx.Conn) error { return conn.QueryRow(ctx, readOneRow, 3).Scan(new(int)) })
}

// readAsTenant is a request that makes a setting on a sql.Conn, so that its session is reset afterwards.
func readAsTenant(ctx context.Context, c client) error {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.ExecContext(ctx, "select set_config('app.tenant', $1, false)", "a"); err != nil {
		return err
	}
	return conn.QueryRowContext(ctx, readOneRow, 3).Scan(new(int))
}

// roundTripShapes take more round trips than with pgx, unless the driver takes care.
var roundTripShapes = []shape{
	{"query on Conn", 1, 20, queryOnConn},
	{"query in Raw", 1, 20, func(ctx context.Context, c client) error {
		conn, err := c.db.Conn(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
		return conn.Raw(func(raw any) error {
			return raw.(interface{ Conn() *pgx.Conn }).Conn().QueryRow(ctx, readOneRow, 3).Scan(new(int))
		})
	}},
	{"20 texts and a query on Conn", 1, 2, func(ctx context.Context, c client) error {
		for i := range 20 {
			if err := c.pool.QueryRow(ctx, fmt.Sprint("select $1::int + ", i), 3).Scan(new(int)); err != nil {
				return err
			}
		}
		return queryOnConn(ctx, c)
	}},
	{"Tx.Prepare before each of 20 rows", 1, 2, func(ctx context.Context, c client) error {
		return pgx.BeginFunc(ctx, c.pool, func(tx pgx.Tx) error {
			for i := range 20 {
				if _, err := tx.Prepare(ctx, "add", insertOneRow); err != nil {
					return err
				}
				if _, err := tx.Exec(ctx, "add", i, "row"); err != nil {
					return err
				}
			}
			return nil
		})
	}},
}

// execShapes returns an Exec by each interface. text is called for each call.
func execShapes(name string, text func() string, args ...any) []shape {
	return []shape{
		{name + ", DB", 1, 4, func(ctx context.Context, c client) error {
			_, err := c.db.ExecContext(ctx, text(), args...)
			return err
		}},
		{name + ", pool", 1, 4, func(ctx context.Context, c client) error {
			_, err := c.pool.Exec(ctx, text(), args...)
			return err
		}},
	}
}

// batchShape is a batch that repeats one text. args returns the arguments of each statement.
func batchShape(name, text string, statements int, args func(i int) []any) shape {
	return shape{fmt.Sprint("batch of ", statements, " ", name), 1, 1, func(ctx context.Context, c client) error {
		var batch pgx.Batch
		for i := range statements {
			batch.Queue(text, args(i)...)
		}
		return c.pool.SendBatch(ctx, &batch).Close()
	}}
}

func largeBatchShapes() []shape {
	const statements = 100_000
	return []shape{
		batchShape("writes", insertOneRow, statements, func(i int) []any { return []any{i, "row"} }),
		batchShape("reads", readOneRow, statements, func(int) []any { return []any{3} }),
	}
}

// processorShapes take as many round trips as with pgx, except for a new literal text.
func processorShapes() (shapes []shape) {
	for _, callers := range []int{16, 200} {
		shapes = append(shapes,
			shape{fmt.Sprint(callers, " callers, DB"), callers, 800 / callers, func(ctx context.Context, c client) error {
				return c.db.QueryRowContext(ctx, readOneRow, 3).Scan(new(int))
			}},
			shape{fmt.Sprint(callers, " callers, pool"), callers, 800 / callers, func(ctx context.Context, c client) error {
				return c.pool.QueryRow(ctx, readOneRow, 3).Scan(new(int))
			}})
	}
	shapes = append(shapes,
		shape{"a tenant on a Conn, 8 callers", 8, 50, readAsTenant},
		shape{"Ping, DB", 1, 200, func(ctx context.Context, c client) error { return c.db.PingContext(ctx) }},
		shape{"Ping, pool", 1, 200, func(ctx context.Context, c client) error { return c.pool.Ping(ctx) }})
	var placeholders, literals []string
	var args []any
	for i := range 1000 {
		placeholders = append(placeholders, fmt.Sprintf("($%d, $%d)", 2*i+1, 2*i+2))
		literals = append(literals, fmt.Sprintf("(%d, 'row number %d')", i, i))
		args = append(args, i, label{fmt.Sprint("row number ", i)})
	}
	withArgs := "insert into shaped values " + strings.Join(placeholders, ", ")
	shapes = append(shapes, execShapes("1000 Valuers", func() string { return withArgs }, args...)...)
	rows, texts := strings.Join(literals, ", "), 0
	shapes = append(shapes, execShapes("1000 literal rows", func() string {
		texts++ // each text is new, as an ORM's are
		return fmt.Sprintf("insert into shaped values (%d, 'first'), %s", texts, rows)
	})...)
	return append(shapes, largeBatchShapes()...)
}

// benchShapes measures the shapes against PostgreSQL. Only server-ratio counts the processor time of its sessions.
// It misses that of a session which ends meanwhile, as the first ones of a DB do:
//
//	go test ./driver -run '^$' -bench 'Cost$/shapes/(Conn|Raw|Prepare|callers|1000_)' -benchtime 60x
//	go test ./driver -run '^$' -bench 'Cost$/shapes/Ping' -benchtime 600x
//	go test ./driver -run '^$' -bench 'Cost$/shapes/(batch_of|large)' -benchtime 1x
func benchShapes(b *testing.B) {
	server := drivertest.Shared(b)
	dsn, addr := server.DSN(), server.Addr()
	ours, theirs := openClients(b, dsn, costGoroutines)
	costTables(b, theirs.db)
	measure := func(b *testing.B, s shape) {
		_, err := theirs.db.Exec(createShaped)
		require.NoError(b, err)
		for _, c := range []client{theirs, ours} { // logins don't count for the server
			require.NoError(b, s.on(c).run(1))
		}
		oursBefore, theirsBefore := sessionTimes(b, server, ourSessions), sessionTimes(b, server, theirSessions)
		c := compare(b, s.calls, s.on(theirs), s.on(ours))
		if ofPgx := timeSince(b, server, theirSessions, theirsBefore); ofPgx > 0 { // only Linux tells
			b.ReportMetric(float64(timeSince(b, server, ourSessions, oursBefore))/float64(ofPgx), "server-ratio")
		}
		b.ReportMetric(float64(c[0].wall)/float64(c[1].wall), "rate-ratio")
		b.ReportMetric(float64(c[0].cpu)/1e3, "pgx-cpu-µs")
		b.ReportMetric(float64(c[1].cpu)/float64(c[0].cpu), "cpu-ratio")
		b.ReportMetric(c[1].bytes/c[0].bytes, "bytes-ratio")
	}
	for _, s := range roundTripShapes {
		b.Run(s.name, func(b *testing.B) {
			measure(b, s)
			proxy := drivertest.StartProxy(b, addr)
			ours, theirs := openClients(b, strings.Replace(dsn, addr, proxy.Addr().String(), 1), 1)
			b.ReportMetric(roundTrips(b, proxy, s.on(theirs)), "pgx-trips")
			b.ReportMetric(roundTrips(b, proxy, s.on(ours)), "trips")
		})
	}
	for _, s := range processorShapes() {
		b.Run(s.name, func(b *testing.B) { measure(b, s) })
	}
	for _, s := range largeShapes(32 << 20) {
		b.Run(s.name, func(b *testing.B) {
			for b.Loop() {
				ours, theirs := openClients(b, dsn, 1)
				b.ReportMetric(float64(keptBytes(b, s, theirs))/1e6, "pgx-kept-MB")
				b.ReportMetric(float64(keptBytes(b, s, ours))/1e6, "kept-MB")
				require.NoError(b, ours.db.Close())
				require.NoError(b, theirs.db.Close())
			}
		})
	}
}

// roundTrips returns the round trips of one call, with those that follow it in the background.
func roundTrips(b *testing.B, proxy *faultproxy.Proxy, g gang) float64 {
	const calls = 100
	count := func() int64 {
		return proxy.Messages(faultproxy.ToServer, 'S') + proxy.Messages(faultproxy.ToServer, 'Q')
	}
	require.NoError(b, g.run(2))
	before := count()
	require.NoError(b, g.run(calls))
	return float64(count()-before) / calls
}

// largeShapes have one argument, result or text of a size in bytes, by each interface.
func largeShapes(size int) (shapes []shape) {
	type call func(ctx context.Context, text string, args ...any) error
	large := func() string { return strings.Repeat("x", size) }
	repeat := fmt.Sprintf("repeat('x', %d)", size)
	calls := map[string]func(client) call{
		"Exec of a DB": func(c client) call {
			return func(ctx context.Context, text string, args ...any) error {
				_, err := c.db.ExecContext(ctx, text, args...)
				return err
			}
		},
		"Query of a DB": func(c client) call {
			return func(ctx context.Context, text string, args ...any) error {
				return c.db.QueryRowContext(ctx, text, args...).Scan(new(any))
			}
		},
		"Query of a pool": func(c client) call {
			return func(ctx context.Context, text string, args ...any) error {
				return c.pool.QueryRow(ctx, text, args...).Scan(new(any))
			}
		},
		"batch": func(c client) call {
			return func(ctx context.Context, text string, args ...any) error {
				var batch pgx.Batch
				batch.Queue(text, args...)
				return c.pool.SendBatch(ctx, &batch).Close()
			}
		},
	}
	for _, name := range []string{"Exec of a DB", "Query of a DB", "Query of a pool", "batch"} {
		add := func(what string, run func(context.Context, call) error) {
			shapes = append(shapes, shape{"large " + what + ", " + name, 1, 1, func(ctx context.Context, c client) error {
				return run(ctx, calls[name](c))
			}})
		}
		add("argument", func(ctx context.Context, run call) error { return run(ctx, "select length($1)", large()) })
		add("Valuer", func(ctx context.Context, run call) error { return run(ctx, "select length($1)", label{large()}) })
		add("result", func(ctx context.Context, run call) error { return run(ctx, "select "+repeat) })
		add("bytea", func(ctx context.Context, run call) error { return run(ctx, "select "+repeat+"::bytea") })
		add("result of a write", func(ctx context.Context, run call) error {
			return run(ctx, "insert into shaped values (1) returning "+repeat)
		})
		add("text", func(ctx context.Context, run call) error { return run(ctx, "select length('"+large()+"')") })
	}
	return shapes
}

// keptBytes returns by how much one call lets the heap grow while its connection is idle.
func keptBytes(t testing.TB, s shape, c client) int64 {
	heap := func() int64 {
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its content for one cycle
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, text := range []string{createShaped, "select 1"} {
		_, err := c.pool.Exec(t.Context(), text)
		require.NoError(t, err)
		require.NoError(t, c.db.QueryRow("select 1").Scan(new(int)))
	}
	before := heap()
	require.NoError(t, s.on(c).run(1), s.name)
	return heap() - before
}

func TestIdleConnectionKeepsNothingLarge(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const sizeBytes, maxKeptBytes = 2 << 20, 1 << 20
	drivertest.WithShared(t, func(t *testing.T) {
		ours, _ := openClients(t, drivertest.SharedDSN(t), 1)
		for _, s := range largeShapes(sizeBytes) {
			assert.Less(t, keptBytes(t, s, ours), int64(maxKeptBytes), s.name)
		}
	})
}

func TestLargeBatchAllocatesLittleMoreThanPgx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	if longtest.Race {
		t.Skip("the race detector allocates")
	}
	drivertest.WithShared(t, func(t *testing.T) {
		ours, theirs := openClients(t, drivertest.SharedDSN(t), 1)
		costTables(t, theirs.db)
		_, err := ours.db.Exec(createShaped)
		require.NoError(t, err)
		const maxRatio = 1.5
		for _, s := range largeBatchShapes() {
			assert.LessOrEqual(t, s.on(ours).measure(t, 1).bytes/s.on(theirs).measure(t, 1).bytes, maxRatio, s.name)
		}
	})
}
