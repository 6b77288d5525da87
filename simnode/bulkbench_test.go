package simnode_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

const bulkRows = 1_000_000

// bulkCase is one statement over a million rows of the table bulk.
type bulkCase struct {
	name, setup string
	sql         string             // "": COPY
	key         func(i int) string // of a row of COPY
}

// BenchmarkBulk writes a million rows in one transaction, on three nodes and on
// PostgreSQL. Meanwhile another client, on another node, updates a row every 5 ms.
//
//	go test ./simnode -run '^$' -bench Bulk -benchtime 1x
//
// The times vary much between runs, and some work is put off. If a load has rising keys and no secondary
// index, a node puts its rows into the tree when it first reads them. A transaction decodes the rows
// of its own load when it first reads them.
func BenchmarkBulk(b *testing.B) {
	const keyed = "create table bulk (id int primary key, v text, n int);"
	insert := fmt.Sprintf("insert into bulk select i, 'value ' || i, 0 from generate_series(1, %d) i", bulkRows)
	random := rand.NewPCG(1, 1)
	uuid := func(int) string { return fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()) }
	for _, c := range []bulkCase{
		{name: "insert", setup: keyed, sql: insert},
		{name: "copy", setup: keyed, key: strconv.Itoa},
		{name: "keyless", setup: "create table bulk (id int, v text, n int)", key: strconv.Itoa},
		{name: "index", setup: keyed + "create index on bulk (n)", key: strconv.Itoa},
		{name: "unique", setup: keyed + "create unique index on bulk (v)", key: strconv.Itoa},
		{name: "uuid", setup: "create table bulk (id uuid primary key, v text, n int)", key: uuid},
		{name: "foreign", setup: keyed + "alter table bulk add foreign key (n) references parent", key: strconv.Itoa},
		{name: "update", setup: keyed + insert, sql: "update bulk set n = n + 1"},
		{name: "delete", setup: keyed + insert, sql: "delete from bulk"},
	} {
		b.Run(c.name+"/simnode", func(b *testing.B) {
			sim, err := simnode.Start(b.Context(), simnode.Config{})
			require.NoError(b, err)
			defer func() { require.NoError(b, sim.Close()) }()
			bulk(b, toNode(sim, 1), toNode(sim, 2), c)
		})
		b.Run(c.name+"/postgresql", func(b *testing.B) {
			dsn := pgtest.Start(b, pgtest.Options{}).DSN()
			bulk(b, dsn, dsn, c)
		})
	}
}

// run sends the statement.
func (c bulkCase) run(ctx context.Context, conn *pgx.Conn, data []byte) (err error) {
	if c.sql != "" {
		_, err = conn.Exec(ctx, c.sql)
	} else {
		_, err = conn.PgConn().CopyFrom(ctx, bytes.NewReader(data), "copy bulk from stdin")
	}
	return err
}

func bulk(b *testing.B, dsn, otherDSN string, c bulkCase) {
	data := make([]byte, 0, 24*bulkRows)
	for i := 0; c.key != nil && i < bulkRows; i++ {
		data = fmt.Appendf(data, "%s\tvalue %d\t%d\n", c.key(i), i, i%1000)
	}
	ctx := b.Context()
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(b, err)
	defer func() { _ = conn.Close(ctx) }()
	other, err := pgx.Connect(ctx, otherDSN)
	require.NoError(b, err)
	defer func() { _ = other.Close(ctx) }()
	_, err = other.Exec(ctx, `create table small as select 0 as n;
		create table parent (n int primary key); insert into parent select generate_series(0, 999)`)
	require.NoError(b, err)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	var waits []time.Duration
	failed := 0
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		_, err = conn.Exec(ctx, "drop table if exists bulk;"+c.setup)
		require.NoError(b, err)
		b.StartTimer()
		done := make(chan error, 1)
		go func() { done <- c.run(ctx, conn, data) }() // ends with the transaction
		for ; len(done) == 0; <-tick.C {
			began := time.Now()
			if _, err := other.Exec(ctx, "update small set n = n + 1"); err != nil {
				failed++
			}
			waits = append(waits, time.Since(began))
		}
		require.NoError(b, <-done)
	}
	slices.Sort(waits)
	b.ReportMetric(float64(b.N*bulkRows)/b.Elapsed().Seconds(), "rows/s")
	b.ReportMetric(waits[len(waits)*99/100].Seconds()*1e3, "ms-p99-of-other")
	b.ReportMetric(float64(failed), "failed-of-other")
}
