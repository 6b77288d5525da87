package simnode_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// BenchmarkFilledTable changes a table of 100,000 rows and undoes the change, on three nodes and on PostgreSQL.
// It reports the processor time of this process, and its ratio to that of PostgreSQL's backend. A node builds
// an index when it first reads it, so the cases differ in how many nodes run a query in between. It needs Linux.
//
//	go test ./simnode -run '^$' -bench FilledTable -benchtime 10x
func BenchmarkFilledTable(b *testing.B) {
	const (
		orders = `create table orders (id bigint primary key, customer int not null, code text, total numeric);
			create index on orders (customer);
			insert into orders select i, i % 20000, md5(i::text), i % 1000 from generate_series(1, 100000) i`
		byCode = "select * from orders where code = md5('7')"
	)
	sim, err := simnode.Start(b.Context(), simnode.Config{})
	require.NoError(b, err)
	defer func() { require.NoError(b, sim.Close()) }()
	connect := func(dsn string) *pgx.Conn {
		conn, err := pgx.Connect(b.Context(), dsn)
		require.NoError(b, err)
		b.Cleanup(func() { _ = conn.Close(context.Background()) })
		return conn
	}
	exec := func(conn *pgx.Conn, sql string) {
		_, err := conn.Exec(b.Context(), sql)
		require.NoError(b, err, sql)
	}
	nodes := []*pgx.Conn{connect(toNode(sim, 1)), connect(toNode(sim, 2)), connect(toNode(sim, 3))}
	postgres := connect(pgtest.Start(b, pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB", "max_parallel_workers": "0"}}).DSN())
	backendTime := func() (nanoseconds time.Duration) {
		row := postgres.QueryRow(b.Context(), "select split_part(pg_read_file('/proc/self/schedstat'), ' ', 1)::bigint")
		require.NoError(b, row.Scan((*int64)(&nanoseconds)))
		return nanoseconds
	}
	exec(nodes[0], orders)
	exec(postgres, orders)
	for _, c := range []struct {
		name, change, query, undo string
		readers                   int
	}{
		{"column", "alter table orders add note text not null default ''", "select * from orders where id = 7", "alter table orders drop note", 3},
		{"index", "create index i on orders (code)", byCode, "drop index i", 0},
		{"index", "create index i on orders (code)", byCode, "drop index i", 1},
		{"index", "create index i on orders (code)", byCode, "drop index i", 3},
		{"unique", "create unique index i on orders (code)", byCode, "drop index i", 3},
	} {
		run := func(conns ...*pgx.Conn) {
			exec(conns[0], c.change)
			for _, conn := range conns[:c.readers] {
				exec(conn, c.query)
			}
			exec(conns[0], c.undo)
		}
		b.Run(fmt.Sprint(c.name, "/readers=", c.readers), func(b *testing.B) {
			b.ReportAllocs()
			began := longtest.CPUTime()
			for b.Loop() {
				run(nodes...)
			}
			simulated, began := longtest.CPUTime()-began, backendTime()
			for range b.N {
				run(postgres, postgres, postgres)
			}
			b.ReportMetric(simulated.Seconds()*1e3/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(simulated)/float64(backendTime()-began), "of-postgres")
		})
	}
}
