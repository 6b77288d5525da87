package driver_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

type costConn interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Release()
}

// costPool is pgxpool's pool or ours.
type costPool[C costConn] interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	Begin(context.Context) (pgx.Tx, error)
	Acquire(context.Context) (C, error)
}

type poolOp struct {
	name string
	run  func(context.Context) error
}

func poolOps[C costConn](p costPool[C]) []poolOp {
	const write, read = "insert into written values ($1)", "select v from known where id = $1"
	return []poolOp{
		{"Exec", func(ctx context.Context) error {
			_, err := p.Exec(ctx, write, 3)
			return err
		}},
		{"QueryRow", func(ctx context.Context) error { return p.QueryRow(ctx, read, 3).Scan(new(int)) }},
		{"QueryRow of a write", func(ctx context.Context) error { return p.QueryRow(ctx, read+" for update", 3).Scan(new(int)) }},
		{"CollectRows", func(ctx context.Context) error {
			rows, _ := p.Query(ctx, read, 3)
			_, err := pgx.CollectRows(rows, pgx.RowTo[int])
			return err
		}},
		{"Acquire and Exec", func(ctx context.Context) error {
			conn, err := p.Acquire(ctx)
			if err == nil {
				_, err = conn.Exec(ctx, write, 3)
				conn.Release()
			}
			return err
		}},
		{"transaction of one statement", func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, p, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, write, 3)
				return err
			})
		}},
		{"batch of four", func(ctx context.Context) error {
			b := new(pgx.Batch)
			for range 2 {
				b.Queue(write, 3)
				b.Queue(read, 3)
			}
			return p.SendBatch(ctx, b).Close()
		}},
	}
}

// instantPools returns the same operations on both pools, against the server without cost.
func instantPools(t testing.TB) (ours, theirs []poolOp) {
	longtest.CheckClock(t)
	var s instant
	const dsn = "postgres://u@one:1/db?sslmode=disable"
	c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{drivertest.Patient(dsn + "&probe_interval=1m")}, DialFunc: s.dial})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	config, err := pgxpool.ParseConfig(dsn)
	require.NoError(t, err)
	config.MaxConns, config.ConnConfig.DialFunc = costGoroutines, s.dial
	config.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	p, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	return poolOps(c), poolOps(p)
}

// BenchmarkPool is BenchmarkCost/canned for pgx's interface. It prints a table of
// docs/internals/measurements.md:
//
//	go test ./driver -run '^$' -bench 'Pool$' -benchtime 200x -v
func BenchmarkPool(b *testing.B) {
	lines := []string{
		"| operation | goroutines | CPU of pgxpool, µs | of anywriter, µs | more, µs | allocations of pgxpool | of anywriter |",
		"|---|---|---|---|---|---|---|",
	}
	ours, theirs := instantPools(b)
	for i, op := range ours {
		for _, goroutines := range []int{1, costGoroutines} {
			b.Run(fmt.Sprintf("%s/%d", op.name, goroutines), func(b *testing.B) {
				c := compare(b, 800/goroutines, gang{goroutines, theirs[i].run}, gang{goroutines, op.run})
				b.ReportMetric(float64(c[1].cpu-c[0].cpu)/1e3, "more-cpu-µs")
				lines = append(lines, fmt.Sprintf("| %s | %d | %s | %s | %s | %.1f | %.1f |", op.name, goroutines,
					micros(c[0].cpu), micros(c[1].cpu), micros(c[1].cpu-c[0].cpu), c[0].allocs, c[1].allocs))
			})
		}
	}
	b.Log("\n" + strings.Join(lines, "\n"))
}

// No operation allocates more often than through pgxpool, except for those that need a new
// pgconn.Batch: a transaction, whose BEGIN shares a flush with the first statement, and a batch.
// pgxpool sends a batch through a pipeline, which reuses its memory.
func TestPoolAllocations(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		if longtest.Race {
			t.Skip("the race detector allocates")
		}
		ours, theirs := instantPools(t)
		for i, op := range ours {
			got, want := allocations(t, gang{1, op.run}), allocations(t, gang{1, theirs[i].run})
			want += map[string]float64{"transaction of one statement": 1, "batch of four": 8}[op.name]
			require.LessOrEqual(t, math.Floor(got), math.Floor(want), op.name)
		}
	})
}
