package simtest_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// shop returns a schema of ten tables, of which orders has so many rows.
func shop(rows int) string {
	sql := fmt.Sprintf(`create table orders(id serial primary key, code text unique, customer int not null, total numeric check (total >= 0));
		create index on orders(customer);
		insert into orders(code, customer, total) select 'PO-' || i, i %% 100, i from generate_series(1, %d) i;`, rows)
	for i := range 9 {
		sql += fmt.Sprintf("create table detail%d(id serial primary key, order_id int references orders, note text unique);", i)
	}
	return sql
}

// BenchmarkFreshCopy holds New, with the end of its test, against CREATE DATABASE … TEMPLATE without its
// DROP. Of PostgreSQL's two strategies the faster counts. The server has the settings of package pgtest:
// fsync, full_page_writes and autovacuum are off.
func BenchmarkFreshCopy(b *testing.B) {
	server := pgtest.Start(b, pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}})
	if server.Major() < 15 {
		b.Skip("CREATE DATABASE … STRATEGY needs PostgreSQL 15")
	}
	admin, err := pgx.Connect(b.Context(), server.DSN())
	require.NoError(b, err)
	defer admin.Close(b.Context())
	run := func(b *testing.B, sql string) time.Duration {
		began := time.Now()
		_, err := admin.Exec(b.Context(), sql)
		require.NoError(b, err)
		return time.Since(began)
	}
	for _, rows := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint("rows=", rows), func(b *testing.B) {
			schema, template := sqlText(shop(rows)), admin.Config()
			template.Database = "shop"
			run(b, "create database shop")
			defer run(b, "drop database shop")
			conn, err := pgx.ConnectConfig(b.Context(), template)
			require.NoError(b, err)
			_, err = conn.Exec(b.Context(), shop(rows))
			require.NoError(b, err)
			require.NoError(b, conn.Close(b.Context()))
			fresh := func() { require.False(b, runInner(b, func(t testing.TB) { simtest.New(t, schema) }).failed) }
			fresh() // builds the schema

			const copies = 10
			var walLog, fileCopy time.Duration
			for range copies {
				walLog += run(b, "create database copy template shop strategy wal_log")
				run(b, "drop database copy")
				fileCopy += run(b, "create database copy template shop strategy file_copy")
				run(b, "drop database copy")
			}
			b.ReportAllocs()
			for b.Loop() {
				fresh()
			}
			postgres := min(walLog, fileCopy) / copies
			b.ReportMetric(float64(postgres), "postgres-ns/op")
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(postgres), "of-postgres")
		})
	}
}

// TestMemoryIsFlat runs 10,000 tests that write, by each kind of connection, three at a time.
func TestMemoryIsFlat(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	const update = "update orders set customer = 0 where id = 7"
	schema := sqlText(shop(1_000))
	ways := []func(*simtest.DB) error{
		func(db *simtest.DB) error { _, err := db.SQL().Exec(update); return err },
		func(db *simtest.DB) error { _, err := db.Pool().Exec(t.Context(), update); return err },
		func(db *simtest.DB) error { return execOn(t.Context(), db.DSN(), update) },
	}
	heapAfter := func(tests int) int64 {
		var all sync.WaitGroup
		for _, write := range ways {
			all.Go(func() {
				for i := 0; i < tests && !t.Failed(); i += len(ways) {
					test := runInner(t, func(inner testing.TB) { assert.NoError(t, write(simtest.New(inner, schema))) })
					assert.False(t, test.failed, test.log.String())
				}
			})
		}
		all.Wait()
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // for sync.Pool
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	tests := 10_000
	if longtest.Race {
		tests = 1_000
	}
	early, late := heapAfter(tests/10), heapAfter(tests-tests/10)
	t.Logf("the heap has %d KiB after %d tests, and %d KiB after %d", early>>10, tests/10, late>>10, tests)
	require.Less(t, late-early, int64(512<<10), "60 bytes for each test")
}
