package cluster_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// program is one client of contended rows, with both of the driver's interfaces.
type program struct {
	db   *sql.DB
	pool *cluster.Pool
}

// arena is programs that share the table t, whose column n begins at 0.
type arena struct {
	*testing.T
	sim      *simnode.Sim
	programs []program
	deadline time.Duration // of each operation; 0 is none
}

const arenaTable = "create table t (id int primary key, n int); insert into t select i, 0 from generate_series(1, 200) i"

// unnamed is a connection on which no error names a row.
type unnamed struct{ net.Conn }

func (c unnamed) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	copy(p, bytes.ReplaceAll(p[:n], []byte("Conflict on "), []byte("No details. ")))
	return n, err
}

// inArena runs a test with programs on three nodes with links of 0.5 to 1 ms, in virtual time.
// Each program lists the nodes in another order.
func inArena(t *testing.T, programs int, named bool, test func(t *testing.T, a *arena), params ...string) {
	t.Helper()
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 500 * time.Microsecond, Jitter: 500 * time.Microsecond})
		a := &arena{T: t, sim: sim, deadline: 30 * time.Second}
		for i := range programs {
			config := drivertest.Config(t, drivertest.WithParams(sim.DSN(), params...))
			config.Nodes = slices.Concat(config.Nodes[i%3:], config.Nodes[:i%3])
			config.Seed = uint64(i + 1)
			config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := sim.Dial(ctx, network, address)
				if err != nil || named {
					return conn, err
				}
				return unnamed{conn}, nil
			}
			db := sql.OpenDB(driver.NewConnector(config))
			defer func() { require.NoError(t, db.Close()) }()
			a.programs = append(a.programs, program{db, drivertest.ClusterOf(t, db)})
		}
		_, err := a.programs[0].db.Exec(arenaTable)
		require.NoError(t, err)
		test(t, a)
		for _, p := range a.programs {
			keys := p.pool.Stats().Keys
			require.Equal(t, []int{0, 0}, []int{keys.Keys, keys.Waiting}, "no turn is left")
		}
	})
}

// work is one operation. It adds 1 to the sum of t.
type work func(ctx context.Context, p program, rng *rand.Rand) error

// figures are the results of a run.
type figures struct {
	done, failed  int
	err           error
	attempts      float64 // for each operation
	took, longest time.Duration
	waited        time.Duration // by all operations together
}

// run lets goroutines, spread over the programs, each do the work some times.
func (a *arena) run(goroutines, times int, do work) (f figures) {
	var mu sync.Mutex // guards f
	var running sync.WaitGroup
	conflicts, sum, began := a.conflicts(), a.sum(), time.Now()
	for g := range goroutines {
		running.Go(func() { // ends after its rounds
			rng := rand.New(rand.NewPCG(uint64(g), 18))
			for range times {
				ctx, cancel := context.WithCancel(context.Background())
				if a.deadline > 0 {
					cancel()
					ctx, cancel = context.WithTimeout(context.Background(), a.deadline)
				}
				start := time.Now()
				err := do(ctx, a.programs[g%len(a.programs)], rng)
				cancel()
				mu.Lock()
				f.waited += time.Since(start)
				if f.longest = max(f.longest, time.Since(start)); err == nil {
					f.done++
				} else {
					f.failed, f.err = f.failed+1, err
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	f.took, f.attempts = time.Since(began), 1+float64(a.conflicts()-conflicts)/float64(goroutines*times)
	a.Logf("%d done, %d failed, %.3f attempts each, in %v, the longest %v", f.done, f.failed, f.attempts, f.took, f.longest)
	require.Equal(a, f.done, a.sum()-sum)
	return f
}

// getsThrough requires that all of a run succeeds, with 1.2 attempts at most.
func (a *arena) getsThrough(goroutines, times int, do work) figures {
	a.Helper()
	f := a.run(goroutines, times, do)
	require.NoError(a, f.err, "%d failed", f.failed)
	require.LessOrEqual(a, f.attempts, 1.2)
	return f
}

func (a *arena) conflicts() (n int64) {
	for _, p := range a.programs {
		for _, node := range p.pool.Stats().Nodes {
			n += node.Conflicts
		}
	}
	return n
}

func (a *arena) sum() (n int) {
	require.NoError(a, a.programs[0].db.QueryRow("select sum(n) from t").Scan(&n))
	return n
}

const increment = "update t set n = n + 1 where id = 1"

func statement(ctx context.Context, p program, _ *rand.Rand) error {
	_, err := p.db.ExecContext(ctx, increment)
	return err
}

// readAndWrite returns a transaction that reads row 1 and then writes it.
func readAndWrite(opts driver.TxOptions) work {
	opts.Isolation = sql.LevelSerializable
	return func(ctx context.Context, p program, _ *rand.Rand) error {
		return driver.RunTx(ctx, p.db, &opts, func(ctx context.Context, tx *sql.Tx) error {
			var n int
			if err := tx.QueryRowContext(ctx, "select n from t where id = $1", 1).Scan(&n); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "update t set n = $1 where id = 1", n+1)
			return err
		})
	}
}

// transfer returns a transaction that moves an amount between two of four rows.
func transfer(level sql.IsolationLevel) work {
	return func(ctx context.Context, p program, rng *rand.Rand) error {
		rows, amount := rng.Perm(4), rng.IntN(1000)
		return driver.RunTx(ctx, p.db, &driver.TxOptions{TxOptions: sql.TxOptions{Isolation: level}}, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "update t set n = n - $1 where id = $2", amount, 1+rows[0]); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "update t set n = n + $1 where id = $2", amount+1, 1+rows[1])
			return err
		})
	}
}

// contendedWork returns the ways in which programs meet at a few rows.
func contendedWork() map[string]work {
	return map[string]work{
		"statement": statement,
		"returning": func(ctx context.Context, p program, _ *rand.Rand) error {
			return p.pool.QueryRow(ctx, increment+" returning n").Scan(new(int))
		},
		"batch": func(ctx context.Context, p program, rng *rand.Rand) error {
			b := new(pgx.Batch)
			b.Queue("select $1::int", rng.Int32())
			b.Queue("update t set n = n + 1 where id = $1", 1)
			return p.pool.SendBatch(ctx, b).Close()
		},
		"other arguments": func(ctx context.Context, p program, rng *rand.Rand) error {
			_, err := p.db.ExecContext(ctx, "update t set n = n + 1 where id = $1 and n <> $2", 1, -1-rng.IntN(1e9))
			return err
		},
		"other texts": func(ctx context.Context, p program, rng *rand.Rand) error {
			where := []string{"id = 1", "id in (1)", "1 = id", "id between 1 and 1"}[rng.IntN(4)]
			_, err := p.db.ExecContext(ctx, fmt.Sprintf("/* %d */ update t set n = n + 1 where %s and n > -%d", rng.Int(), where, 1+rng.IntN(1e9)))
			return err
		},
		"RunTx": func(ctx context.Context, p program, _ *rand.Rand) error {
			return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, increment)
				return err
			})
		},
		"serializable": readAndWrite(driver.TxOptions{}),
		"pgx's RunTx": func(ctx context.Context, p program, rng *rand.Rand) error {
			opts := &cluster.RunOptions{TxOptions: cluster.TxOptions{Isolation: pgx.RepeatableRead}}
			return p.pool.RunTx(ctx, opts, func(ctx context.Context, tx pgx.Tx) error {
				if _, err := tx.Exec(ctx, "select $1::text", fmt.Sprint("request ", rng.Int())); err != nil {
					return err
				}
				_, err := tx.Exec(cluster.WithCommit(ctx), increment)
				return err
			})
		},
		"transfers":              transfer(sql.LevelDefault),
		"serializable transfers": transfer(sql.LevelSerializable),
	}
}

// The defaults get a hot row through, where conflict_affinity=off fails most of the work.
func TestHotRowGetsThrough(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inArena(t, 1, false, func(t *testing.T, a *arena) { a.getsThrough(16, 100, statement) })
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		f := a.run(16, 20, statement)
		require.Greater(t, f.failed, f.done)
		require.ErrorContains(t, f.err, "40001")
		require.Zero(t, a.programs[0].pool.Stats().Keys.Entered)
	}, "conflict_affinity=off")
}

func TestHotRowGetsThroughBehindAnyStatement(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, o := range openings() {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.getsThrough(8, 50, func(ctx context.Context, p program, _ *rand.Rand) error { return o.increment(ctx, p.db, 1) })
			})
		})
	}
}

func TestContentionGetsThrough(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for name, do := range contendedWork() {
		for _, programs := range []int{1, 3} {
			for _, named := range []bool{true, false} {
				t.Run(fmt.Sprintf("%s/programs=%d/named=%v", name, programs, named), func(t *testing.T) {
					inArena(t, programs, named, func(t *testing.T, a *arena) { a.getsThrough(18, 60, do) })
				})
			}
		}
	}
}
