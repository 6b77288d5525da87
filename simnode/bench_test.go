package simnode_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// benchRows is the size of the table; every statement goes to one row by key.
const benchRows = 1000

// BenchmarkPointRead measures prepared reads by primary key over TCP, on a cluster
// of three nodes and on PostgreSQL in the same run.
//
//	go test ./simnode -run '^$' -bench 'PointRead|Update$|SerialInsert' -benchtime 6x
func BenchmarkPointRead(b *testing.B) {
	onBoth(b, func(b *testing.B, conn *pgx.Conn, i int64) error {
		var v string
		return conn.QueryRow(b.Context(), "select v from bench where id = $1", i%benchRows).Scan(&v)
	})
}

// BenchmarkUpdate measures one-row updates by primary key over TCP: a quorum
// commit of three nodes and six storage nodes each, or PostgreSQL's commit with
// fsync off.
// Expect the simulator to be slower, because one process does the work of all those nodes.
func BenchmarkUpdate(b *testing.B) {
	onBoth(b, func(b *testing.B, conn *pgx.Conn, i int64) error {
		// Neighbouring connections get rows far apart, so that few wait for each other.
		_, err := conn.Exec(b.Context(), "update bench set n = n + 1 where id = $1", i*7919%benchRows)
		return err
	})
}

// BenchmarkSerialInsert measures one-row inserts whose key comes from a sequence.
func BenchmarkSerialInsert(b *testing.B) {
	onBoth(b, func(b *testing.B, conn *pgx.Conn, i int64) error {
		_, err := conn.Exec(b.Context(), "insert into entries (n) values ($1)", i)
		return err
	})
}

// operation is statement number i of a benchmark.
type operation func(b *testing.B, conn *pgx.Conn, i int64) error

// onBoth measures with one connection, with a small pool and with a large one.
func onBoth(b *testing.B, op operation) {
	for _, n := range []int{1, 8, 32} {
		b.Run(fmt.Sprint(n), func(b *testing.B) { inTurns(b, n, op) })
	}
}

// inTurns lets the two servers take turns, because the speed of a shared machine changes within
// seconds. One iteration is a round on each; the medians are reported.
func inTurns(b *testing.B, connections int, op operation) {
	theirs := pgtest.Start(b, pgtest.Options{}).DSN()
	sim, err := simnode.Start(b.Context(), simnode.Config{})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, sim.Close()) })
	simulated, real := clients(b, "postgres://postgres@"+sim.Node(1).Addr()+"/postgres?sslmode=disable", connections), clients(b, theirs, connections)
	var ours, postgres, ratios []float64
	for b.Loop() {
		x, y := round(b, simulated, op), round(b, real, op)
		ours, postgres, ratios = append(ours, x), append(postgres, y), append(ratios, x/y)
	}
	for unit, all := range map[string][]float64{"ops/s-simulator": ours, "ops/s-PostgreSQL": postgres, "ratio": ratios} {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
}

// clients makes the tables and opens n connections.
func clients(b *testing.B, dsn string, n int) []*pgx.Conn {
	conns := make([]*pgx.Conn, n)
	for i := range conns {
		conn, err := pgx.Connect(b.Context(), dsn)
		require.NoError(b, err)
		b.Cleanup(func() { _ = conn.Close(context.Background()) })
		conns[i] = conn
	}
	_, err := conns[0].Exec(b.Context(), fmt.Sprintf(`create table bench(id int primary key, v text not null, n int not null);
		create table entries(id bigserial primary key, n int not null);
		insert into bench select i, 'value ' || i, 0 from generate_series(0, %d) i`, benchRows-1))
	require.NoError(b, err)
	return conns
}

// round gives the operations per second of all connections together. It is long enough to
// contain several garbage collections.
func round(b *testing.B, conns []*pgx.Conn, op operation) float64 {
	const operations = 10000
	var next atomic.Int64
	var all sync.WaitGroup
	began := time.Now()
	for _, conn := range conns {
		all.Go(func() { // ends with the round's last operation
			for i := next.Add(1); i <= operations; i = next.Add(1) {
				if err := op(b, conn, i); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	return operations / time.Since(began).Seconds()
}

// BenchmarkStart measures a cluster of three nodes from nothing to ready. The
// parser is loaded at the first statement and not here.
//
//	go test ./simnode -run '^$' -bench Start -benchtime 2s
func BenchmarkStart(b *testing.B) {
	for b.Loop() {
		sim, err := simnode.Start(b.Context(), simnode.Config{})
		require.NoError(b, err)
		require.NoError(b, sim.Close())
	}
}
