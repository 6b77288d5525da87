package client_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// program is one client of contended rows, with both of the driver's interfaces.
type program struct {
	db   *sql.DB
	pool *cluster.Cluster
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
	synctest.Test(t, func(t *testing.T) {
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
		return driver.RunTx(ctx, p.db, &driver.TxOptions{Isolation: level}, func(ctx context.Context, tx *sql.Tx) error {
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
			opts := &cluster.RunOptions{Isolation: pgx.RepeatableRead}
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

// TestContentionGetsThrough prints the attempts for each commit of contended work without a key. Each
// further program adds attempts, and so do transactions that hold the row for long.
//
//	go test ./internal/testonly/suites/client -run TestContentionGetsThrough -v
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

// No limit of the driver's turns contention into errors.
func TestContentionIsNoError(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Run("more callers than key_queue", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) { a.getsThrough(1200, 1, statement) })
	})
	t.Run("no deadline", func(t *testing.T) {
		inArena(t, 3, false, func(t *testing.T, a *arena) {
			a.deadline = 0
			require.NoError(t, a.run(9, 25, readAndWrite(driver.TxOptions{})).err)
		})
	})
	t.Run("few handles", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.programs[0].db.SetMaxOpenConns(4)
			require.Less(t, a.getsThrough(16, 15, readAndWrite(driver.TxOptions{})).longest, time.Second)
		})
	})
	t.Run("attempts shorter than the queue", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.getsThrough(32, 8, readAndWrite(driver.TxOptions{AttemptTimeout: 100 * time.Millisecond}))
		})
	})
	t.Run("one key in three programs", func(t *testing.T) {
		inArena(t, 3, false, func(t *testing.T, a *arena) {
			require.NoError(t, a.run(9, 40, readAndWrite(driver.TxOptions{Key: "t/1"})).err)
		})
	})
	t.Run("connections that have been used", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			require.NoError(t, a.run(8, 20, func(ctx context.Context, p program, _ *rand.Rand) error {
				conn, err := p.db.Conn(ctx)
				require.NoError(t, err)
				defer conn.Close()
				_, err = conn.ExecContext(ctx, "set application_name = 'mine'")
				require.NoError(t, err)
				_, err = conn.ExecContext(ctx, increment+" and current_setting('application_name') = 'mine'")
				return err
			}).err)
		})
	})
}

// failUpdates makes some nodes answer that many updates, or all, with a conflict. It returns
// the functions that end the faults.
func (a *arena) failUpdates(times int, nodes ...int) (undos []simnode.Undo) {
	for _, node := range nodes {
		undo, err := a.sim.Node(node).Fail(simnode.Commands("update"), "40001", times)
		require.NoError(a, err)
		undos = append(undos, undo)
	}
	return undos
}

// retry_max_attempts limits conflicts if it is set, or if nothing else does.
func TestAttemptsOfAConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		params   []string
		deadline time.Duration
		attempts int
	}{
		"a deadline":            {deadline: time.Minute},
		"no deadline":           {attempts: 30},
		"the default, set":      {params: []string{"retry_max_attempts=30"}, deadline: time.Minute, attempts: 30},
		"conflict_affinity=off": {params: []string{"conflict_affinity=off"}, deadline: time.Minute, attempts: 30},
	} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.deadline = c.deadline
				a.failUpdates(35, 1, 2, 3)
				err := a.run(1, 1, statement).err
				if c.attempts == 0 {
					require.NoError(t, err)
					return
				}
				var op *driver.OpError
				require.ErrorAs(t, err, &op)
				require.Equal(t, []any{"40001", c.attempts}, []any{op.SQLState, op.Attempts})
			}, c.params...)
		})
	}
}

// Conflicts that nothing wins are a failure of the cluster, and the budget ends them.
func TestBudgetEndsConflictsWithoutAWinner(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for name, do := range map[string]work{"statements": statement, "transactions": transfer(sql.LevelDefault)} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.failUpdates(0, 1, 2, 3)
				const operations = 400
				f := a.run(40, operations/40, do)
				require.Equal(t, operations, f.failed)
				require.ErrorContains(t, f.err, "40001")
				require.True(t, driver.IsRetryable(f.err))
				// The budget's rate suffices for the last goroutine, which then uses all of its time.
				require.Less(t, f.waited/operations, a.deadline/10)
				// The budget's savings, its rate and a fifth of all attempts; and the attempts until the limiters are disabled.
				attempts := (f.attempts - 1) * operations
				require.Less(t, attempts, operations+100+10*f.took.Seconds()+attempts/5+32)
			})
		})
	}
}

// A program whose attempts all fail disables its queue. That also happens while other programs
// keep the row busy, so the queue must return with the first success.
func TestQueueReturnsAfterASuccess(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, do := range map[string]work{"statements": statement, "transactions": readAndWrite(driver.TxOptions{})} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.disableQueue(do)
				a.getsThrough(8, 80, do)
			})
		})
	}
}

// disableQueue lets all attempts of some work conflict until its limiters are disabled.
func (a *arena) disableQueue(do work) {
	undos := a.failUpdates(0, 1, 2, 3)
	a.deadline = 5 * time.Second
	require.Equal(a, 2, a.run(2, 1, do).failed)
	for _, undo := range undos {
		undo()
	}
}

func TestRollbackLeavesTheQueueDisabled(t *testing.T) {
	inArena(t, 1, false, func(t *testing.T, a *arena) {
		a.disableQueue(readAndWrite(driver.TxOptions{}))
		p := a.programs[0]
		entered := p.pool.Stats().Keys.Entered
		for range 20 {
			tx, err := p.db.Begin()
			require.NoError(t, err)
			require.NoError(t, tx.QueryRow("select n from t where id = $1", 1).Scan(new(int)))
			require.NoError(t, tx.Rollback())
		}
		require.Equal(t, entered, p.pool.Stats().Keys.Entered)
	})
}

// home returns the node to which contended work goes.
func (a *arena) home() int {
	a.run(8, 5, statement)
	var node int
	require.NoError(a, driver.RunTx(driver.WithKey(a.Context(), "\x00home"), a.programs[0].db, nil, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "show simnode.node_id").Scan(&node)
	}))
	return node
}

func TestContendedWorkOutlivesItsNode(t *testing.T) {
	t.Run("dead", func(t *testing.T) {
		inArena(t, 3, false, func(t *testing.T, a *arena) {
			a.sim.Node(a.home()).Kill()
			virtualtime.Sleep(2 * time.Second)
			a.getsThrough(9, 60, statement)
		})
	})
	t.Run("only conflicts", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.failUpdates(0, a.home())
			require.NoError(t, a.run(1, 3, statement).err)
		})
	})
	t.Run("a commit on another node doesn't bring the work back", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.failUpdates(0, a.home())
			f := a.run(2, 10, statement)
			require.NoError(t, f.err)
			require.Less(t, f.took, 5*time.Second, "disabling the queue takes about three seconds")
		})
	})
}

// ownRows is a run in which each goroutine changes a row of its own. It returns how many
// nodes had a fair share of the work.
func (a *arena) ownRows(times int, change func(ctx context.Context, db *sql.DB, row int32) error) (f figures, nodes int) {
	var rows sync.Map // by the goroutine's generator
	var last atomic.Int32
	before := a.programs[0].pool.Stats().Nodes
	f = a.getsThrough(12, times, func(ctx context.Context, p program, rng *rand.Rand) error {
		row, known := rows.Load(rng)
		if !known {
			row = 100 + last.Add(1)
			rows.Store(rng, row)
		}
		return change(ctx, p.db, row.(int32))
	})
	for i, n := range a.programs[0].pool.Stats().Nodes {
		if int(n.Picks-before[i].Picks) > f.done/6 {
			nodes++
		}
	}
	return f, nodes
}

func TestOtherWorkStaysFree(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	byStatement := func(ctx context.Context, db *sql.DB, row int32) error {
		_, err := db.ExecContext(ctx, "update t set n = n + 1 where id = $1", row)
		return err
	}
	t.Run("other rows of the same statement", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.getsThrough(16, 10, func(ctx context.Context, p program, _ *rand.Rand) error { return byStatement(ctx, p.db, 1) })
			entered := a.programs[0].pool.Stats().Keys.Entered
			_, nodes := a.ownRows(10, byStatement)
			require.Equal(t, 3, nodes)
			require.Equal(t, entered, a.programs[0].pool.Stats().Keys.Entered)
		}, "balancer=round_robin") // the default would avoid a node on which the first attempts have queued
	})
	t.Run("transactions that only begin alike", func(t *testing.T) {
		alike := func(ctx context.Context, db *sql.DB, row int32) error {
			return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "set local lock_timeout = '5s'")
				if err == nil {
					_, err = tx.ExecContext(ctx, "update t set n = n + 1 where id = $1", row)
				}
				return err
			})
		}
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			free, _ := a.ownRows(10, alike)
			a.run(4, 5, func(ctx context.Context, p program, _ *rand.Rand) error { return alike(ctx, p.db, 1) })
			f, _ := a.ownRows(50, alike)
			require.Less(t, f.took, 3*5*free.took, "one at a time would take twelve times as long")
			_, nodes := a.ownRows(10, alike)
			require.Equal(t, 3, nodes, "although the load has never paused")
		})
	})
}

// sealedID is a Valuer without an exported field.
type sealedID struct{ id *int32 }

func (s sealedID) Value() (sqldriver.Value, error) { return int64(*s.id), nil }

// opening returns the first statement of a transaction on a row, with its arguments.
type opening func(row int32) (string, []any)

func openings() map[string]opening {
	const read = "select n from t where id = $1"
	return map[string]opening{
		"SET LOCAL": func(int32) (string, []any) { return "set local lock_timeout = '5s'", nil },
		"slice":     func(row int32) (string, []any) { return "select n from t where id = any($1)", []any{[]int32{row}} },
		"pgtype":    func(row int32) (string, []any) { return read, []any{pgtype.Int4{Int32: row, Valid: true}} },
		"Valuer":    func(row int32) (string, []any) { return read, []any{sealedID{&row}} },
	}
}

// change runs a transaction that increments a row, and then calls last.
func (o opening) change(ctx context.Context, db *sql.DB, row int32, last func(*sql.Tx) error) error {
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		query, args := o(row)
		if _, err := tx.ExecContext(ctx, query, args...); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "update t set n = n + 1 where id = $1", row); err != nil {
			return err
		}
		return last(tx)
	})
}

func (o opening) increment(ctx context.Context, db *sql.DB, row int32) error {
	return o.change(ctx, db, row, func(*sql.Tx) error { return nil })
}

// requireNoQueue requires that transactions on rows of their own take no turns.
func (a *arena) requireNoQueue(o opening) {
	entered := a.programs[0].pool.Stats().Keys.Entered
	a.ownRows(1, o.increment)
	require.Equal(a, entered, a.programs[0].pool.Stats().Keys.Entered)
}

func TestDeadlockQueuesNoOtherWork(t *testing.T) {
	for name, o := range openings() {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				errs := make(chan error)
				for row := range int32(2) {
					go func() { // ends with its transaction
						errs <- o.change(t.Context(), a.programs[0].db, 1+row, func(tx *sql.Tx) error {
							virtualtime.Sleep(200 * time.Millisecond)
							_, err := tx.Exec("update t set n = n + 1 where id = $1", 2-row)
							return err
						})
					}()
				}
				require.NoError(t, errors.Join(<-errs, <-errs))
				require.Positive(t, a.conflicts())
				a.requireNoQueue(o)
			}, "max_writers=1")
		})
	}
}

// lookalikes returns ways to run an update of a row, whose beginnings don't tell which row that is.
// Each takes 20 ms, and is retried after a conflict.
func lookalikes() map[string]func(ctx context.Context, p program, update func() string, row int32) error {
	const setTenant = "select set_config('app.tenant', $1, true)"
	serializable := sql.TxOptions{Isolation: sql.LevelSerializable}
	ways := make(map[string]func(context.Context, program, func() string, int32) error)
	for name, o := range map[string]opening{
		"SET LOCAL":  openings()["SET LOCAL"],
		"Valuer":     openings()["Valuer"],
		"savepoint":  func(int32) (string, []any) { return "savepoint s", nil },
		"read":       func(int32) (string, []any) { return "select n from t where id = 200", nil },
		"set_config": func(row int32) (string, []any) { return setTenant, []any{fmt.Sprint(row % 3)} },
	} {
		body := func(tx *sql.Tx, update string, row int32) error {
			query, args := o(row)
			if _, err := tx.Exec(query, args...); err != nil {
				return err
			}
			virtualtime.Sleep(20 * time.Millisecond)
			return errorOnly(tx.Exec(update, row))
		}
		ways[name+" in RunTx"] = func(ctx context.Context, p program, update func() string, row int32) error {
			return driver.RunTx(ctx, p.db, &driver.TxOptions{TxOptions: serializable}, func(_ context.Context, tx *sql.Tx) error {
				return body(tx, update(), row)
			})
		}
		ways[name+" in a loop"] = func(ctx context.Context, p program, update func() string, row int32) error {
			for {
				tx, err := p.db.BeginTx(ctx, &serializable)
				if err != nil {
					return err
				}
				if err = body(tx, update(), row); err == nil {
					return tx.Commit()
				}
				if tx.Rollback() != nil || !driver.IsRetryable(err) {
					return err
				}
			}
		}
	}
	return ways
}

func TestRareConflictsQueueNoOtherWork(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const conflictPercent = 8
	for name, run := range lookalikes() {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				_, err := a.sim.Fail(simnode.Statements("% as conflicting %"), "40001", 0)
				require.NoError(t, err)
				var last atomic.Int32
				a.getsThrough(12, 16, func(ctx context.Context, p program, rng *rand.Rand) error {
					return run(ctx, p, func() string {
						if rng.IntN(100) < conflictPercent {
							return "update t as conflicting set n = n + 1 where id = $1"
						}
						return "update t set n = n + 1 where id = $1"
					}, last.Add(1))
				})
				require.Positive(t, a.conflicts())
				require.Zero(t, a.programs[0].pool.Stats().Keys.Waited)
			})
		})
	}
}

// Outside a transaction too, the driver may be unable to tell the rows apart.
func TestOneConflictQueuesNoSimilarAutocommitWork(t *testing.T) {
	const update = "update t set n = n + 1 where id = $1"
	for name, run := range map[string]func(context.Context, *cluster.Cluster, int32) error{
		"Valuer": func(ctx context.Context, pool *cluster.Cluster, row int32) error {
			_, err := pool.Exec(ctx, update, sealedID{&row})
			return err
		},
		"batch": func(ctx context.Context, pool *cluster.Cluster, row int32) error {
			var b pgx.Batch
			b.Queue("select set_config('app.tenant', 'a', true)")
			b.Queue(update, row)
			return pool.SendBatch(ctx, &b).Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				pool := a.programs[0].pool
				a.failUpdates(1, 1)
				require.NoError(t, run(driver.WithNode(t.Context(), a.sim.Node(1).Addr()), pool, 1))
				entered := pool.Stats().Keys.Entered
				require.NoError(t, run(t.Context(), pool, 2))
				require.Equal(t, entered, pool.Stats().Keys.Entered)
			})
		})
	}
}

func TestConflictQueuesOnlyTheSameValues(t *testing.T) {
	for _, name := range []string{"slice", "pgtype"} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				o, p := openings()[name], a.programs[0]
				const frequentConflicts = 10
				a.failUpdates(frequentConflicts, 1)
				require.NoError(t, o.increment(driver.WithNode(t.Context(), a.sim.Node(1).Addr()), p.db, 1))
				a.requireNoQueue(o)

				entered := p.pool.Stats().Keys.Entered
				require.NoError(t, o.increment(t.Context(), p.db, 1))
				require.Greater(t, p.pool.Stats().Keys.Entered, entered)
			})
		})
	}
}

// Work that the holder of a turn waits for gets through, whether the driver can see that or not.
func TestLearnedTurnsDontDeadlock(t *testing.T) {
	t.Run("in the context of RunTx", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			a.run(8, 2, readAndWrite(driver.TxOptions{}))
			p, began := a.programs[0], time.Now()
			require.NoError(t, driver.RunTx(t.Context(), p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, tx.QueryRowContext(ctx, "select n from t where id = $1", 1).Scan(new(int)))
				require.Positive(t, p.pool.Stats().Keys.Keys, "it has the turn")
				return readAndWrite(driver.TxOptions{})(ctx, p, nil)
			}))
			require.Less(t, time.Since(began), 100*time.Millisecond)
		})
	})
	for name, deadline := range map[string]time.Duration{"unseen": 0, "unseen, with little time": 400 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.run(8, 2, readAndWrite(driver.TxOptions{}))
				outer, err := a.programs[0].db.Begin()
				require.NoError(t, err)
				require.NoError(t, outer.QueryRow("select n from t where id = $1", 1).Scan(new(int)))
				require.Positive(t, a.programs[0].pool.Stats().Keys.Keys, "it has the turn")
				a.deadline = deadline
				f := a.run(2, 1, readAndWrite(driver.TxOptions{}))
				require.NoError(t, f.err)
				require.Less(t, f.longest, 3*time.Second, "each of two lanes has stood still once")
				require.NoError(t, outer.Rollback())
			})
		})
	}
}

// onOneServer returns programs on one PostgreSQL server.
func onOneServer(t *testing.T, programs int, params ...string) *arena {
	_, err := drivertest.OpenPgx(t).Exec("drop table if exists t cascade; " + arenaTable + "; analyze t")
	require.NoError(t, err)
	a := &arena{T: t, deadline: time.Minute}
	for range programs {
		db := drivertest.OpenShared(t, params...)
		a.programs = append(a.programs, program{db, drivertest.ClusterOf(t, db)})
	}
	return a
}

// On one server there is no node to choose, and the queue alone prevents the conflicts.
func TestContentionOnOneServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	all := contendedWork()
	for _, name := range []string{"statement", "serializable", "other texts", "batch"} {
		for _, programs := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/programs=%d", name, programs), func(t *testing.T) {
				onOneServer(t, programs, "default_transaction_isolation=serializable").getsThrough(18, 100, all[name])
			})
		}
	}
}

// Each deadlock costs the server's deadlock_timeout, so the queue must soon stop provoking them.
func TestDeadlocksOnOneServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, name := range []string{"transfers", "serializable transfers"} {
		t.Run(name, func(t *testing.T) { onOneServer(t, 1).getsThrough(16, 100, contendedWork()[name]) })
	}
}

func TestConflictAfterRowsInAUsedSession(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, _ *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOnly(db.Exec("create table t (id int primary key, n int); insert into t values (1, 0)")))
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { // ends with its updates
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				conn, err := db.Conn(ctx)
				if !assert.NoError(t, err) {
					return
				}
				defer conn.Close()
				assert.NoError(t, errorOnly(conn.ExecContext(ctx, "select 1")))
				for range 10 {
					assert.NoError(t, conn.QueryRowContext(ctx, "update t set n = n + 1 where id = 1 returning n").Scan(new(int)))
				}
			})
		}
		all.Wait()
		var n int
		require.NoError(t, db.QueryRow("select n from t").Scan(&n))
		require.Equal(t, 80, n)
	})
}

// Another attempt would wait again, because the victim still holds its session's lock.
func TestDeadlockOfSessionLocksIsReported(t *testing.T) {
	longtest.NeedsRealTime(t) // its statements wait for each other
	t.Parallel()
	db := drivertest.OpenDSN(t, pgtest.Start(t, pgtest.Options{Settings: map[string]string{"deadlock_timeout": "50ms"}}).DSN())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var conns [2]*sql.Conn
	for i := range conns {
		var err error
		conns[i], err = db.Conn(ctx)
		require.NoError(t, err)
		require.NoError(t, errorOnly(conns[i].ExecContext(ctx, "select pg_advisory_lock($1)", i)))
	}
	var errs [2]error
	var all sync.WaitGroup
	for i, conn := range conns {
		all.Go(func() { // ends when one of the two has given up
			defer conn.Close()
			_, errs[i] = conn.ExecContext(ctx, "select pg_advisory_lock($1)", 1-i)
		})
	}
	all.Wait()
	require.Contains(t, errs, nil)
	require.ErrorContains(t, errors.Join(errs[:]...), "40P01")
}

// The types of these IDs have a Value method, and no exported field.
type (
	flatID  struct{ n int64 }
	sliceID struct{ n []int64 }
	mapID   struct{ n map[string]int64 }
	// lockedID counts the calls of its method.
	lockedID struct {
		mu       sync.Mutex
		n, calls int64
	}
)

func (id flatID) Value() (sqldriver.Value, error)  { return id.n, nil }
func (id sliceID) Value() (sqldriver.Value, error) { return id.n[0], nil }
func (id mapID) Value() (sqldriver.Value, error)   { return id.n["id"], nil }

func (id *lockedID) Value() (sqldriver.Value, error) {
	id.mu.Lock()
	defer id.mu.Unlock()
	id.calls++
	return id.n, nil
}

func idTypes() map[string]func(n int64) any {
	return map[string]func(int64) any{
		"integer": func(n int64) any { return n },
		"struct":  func(n int64) any { return flatID{n} },
		"pointer": func(n int64) any { return &flatID{n} },
		"slice":   func(n int64) any { return sliceID{[]int64{n}} },
		"map":     func(n int64) any { return mapID{map[string]int64{"id": n}} },
		"mutex":   func(n int64) any { return &lockedID{n: n} },
	}
}

// slowIncrement reads a row, works for 5 ms, and writes the row.
func slowIncrement(tx *sql.Tx, id any) error {
	var n int
	if err := tx.QueryRow("select n from t where id = $1", id).Scan(&n); err != nil {
		return err
	}
	virtualtime.Sleep(5 * time.Millisecond)
	return errorOnly(tx.Exec("update t set n = $1 where id = $2", n+1, id))
}

func slowIncrementInRunTx(ctx context.Context, db *sql.DB, maxAttempts int, id any) error {
	opts := &driver.TxOptions{Isolation: sql.LevelRepeatableRead, MaxAttempts: maxAttempts}
	return driver.RunTx(ctx, db, opts, func(_ context.Context, tx *sql.Tx) error { return slowIncrement(tx, id) })
}

func slowIncrementInALoop(ctx context.Context, db *sql.DB, id any) error {
	for {
		tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
		if err != nil {
			return err
		}
		if err = slowIncrement(tx, id); err == nil {
			err = tx.Commit()
		}
		_ = tx.Rollback() // it may have ended
		if !driver.IsRetryable(err) {
			return err
		}
	}
}

// longestBesideHotRows returns the longest call on rows of their own, while six callers meet at hot rows.
func (a *arena) longestBesideHotRows(hotRows int64, change func(row int64) error) (longest time.Duration) {
	const hotCallers, otherCallers = 6, 4
	var running sync.WaitGroup
	var mu sync.Mutex // guards longest
	start := time.Now()
	for g := range int64(hotCallers + otherCallers) {
		running.Go(func() { // ends with its time
			row := 1 + g%hotRows
			if g >= hotCallers {
				row = 100 + g
				virtualtime.Sleep(200 * time.Millisecond) // the hot rows are known by then
				assert.NoError(a, change(row))            // it may have to log in
			}
			for time.Since(start) < 500*time.Millisecond {
				began := time.Now()
				assert.NoError(a, change(row))
				mu.Lock()
				if g >= hotCallers {
					longest = max(longest, time.Since(began))
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return longest
}

func TestHotRowQueuesNoOtherRowWhateverTheTypeOfItsID(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const unqueued = 15 * time.Millisecond // 5 ms of work, and a commit's round trips among the nodes
	for name, id := range idTypes() {
		for _, c := range []struct {
			ownLoop bool
			hotRows int64
			mode    string
		}{
			{true, 1, "cache_statement"}, {true, 2, "cache_statement"}, {false, 1, "exec"}, {false, 2, "cache_statement"}, {true, 1, "simple_protocol"},
		} {
			t.Run(fmt.Sprintf("%s/%+v", name, c), func(t *testing.T) {
				inArena(t, 1, false, func(t *testing.T, a *arena) {
					longest := a.longestBesideHotRows(c.hotRows, func(row int64) error {
						if c.ownLoop {
							return slowIncrementInALoop(t.Context(), a.programs[0].db, id(row))
						}
						return slowIncrementInRunTx(t.Context(), a.programs[0].db, 0, id(row))
					})
					require.Positive(t, a.conflicts())
					require.Less(t, longest, unqueued)
				}, "max_writers=1", "default_query_exec_mode="+c.mode)
			})
		}
	}
}

func TestQueueCallsNoValuer(t *testing.T) {
	calls := func(params ...string) int64 {
		id := &lockedID{n: 1}
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			const frequentConflicts = 10
			a.failUpdates(frequentConflicts, 1)
			require.NoError(t, slowIncrementInRunTx(driver.WithNode(t.Context(), a.sim.Node(1).Addr()), a.programs[0].db, 0, id))
		}, params...)
		return id.calls
	}
	require.Equal(t, calls("conflict_affinity=off"), calls())
}

// A document that can't be read differs from call to call, and another argument names the row.
func TestHotRowGetsThroughBesideAnUnreadArgument(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const update = "update t set n = n + 1 where id = $1 and n <> $2"
	for name, run := range map[string]func(context.Context, *cluster.Cluster, any) error{
		"statement": func(ctx context.Context, pool *cluster.Cluster, document any) error {
			return errorOnly(pool.Exec(ctx, update, 1, document))
		},
		"batch": func(ctx context.Context, pool *cluster.Cluster, document any) error {
			var b pgx.Batch
			b.Queue(update, 1, document)
			return pool.SendBatch(ctx, &b).Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.getsThrough(8, 50, func(ctx context.Context, p program, rng *rand.Rand) error {
					return run(ctx, p.pool, &lockedID{n: -1 - rng.Int64N(1e9)})
				})
			})
		})
	}
}

func TestFewAttemptsSufficeOnAHotRow(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, writers := range []string{"max_writers=1", "max_writers=3"} {
		for _, callers := range []int{2, 4, 8} {
			for _, think := range []time.Duration{0, 10 * time.Millisecond, 50 * time.Millisecond} {
				t.Run(fmt.Sprint(writers, "/", callers, "/", think), func(t *testing.T) {
					inArena(t, 1, false, func(t *testing.T, a *arena) {
						f := a.run(callers, 20, func(ctx context.Context, p program, rng *rand.Rand) error {
							virtualtime.Sleep(time.Duration(rng.Float64() * float64(think)))
							return slowIncrementInRunTx(ctx, p.db, 3, 1)
						})
						require.NoError(t, f.err, "%d failed", f.failed)
					}, writers)
				})
			}
		}
	}
}

// Transactions on different rows begin alike. Were they all to queue, they would take twelve times as long or more.
func TestRareConflictsOfWorkWithFewAttempts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	run := func(conflictPercent, maxAttempts int) (f figures) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			_, err := a.sim.Fail(simnode.Statements("% as conflicting %"), "40001", 0)
			require.NoError(t, err)
			var last atomic.Int32
			f = a.run(12, 100, func(ctx context.Context, p program, rng *rand.Rand) error {
				row := 1 + last.Add(1)%200
				return driver.RunTx(ctx, p.db, &driver.TxOptions{MaxAttempts: maxAttempts}, func(_ context.Context, tx *sql.Tx) error {
					if _, err := tx.Exec("set local lock_timeout = '5s'"); err != nil {
						return err
					}
					virtualtime.Sleep(20 * time.Millisecond)
					if rng.IntN(100) < conflictPercent {
						return errorOnly(tx.Exec("update t as conflicting set n = n + 1 where id = $1", row))
					}
					return errorOnly(tx.Exec("update t set n = n + 1 where id = $1", row))
				})
			})
		})
		return f
	}
	require.Less(t, run(8, 3).took, 2*run(8, 0).took)
	unlimited := run(15, 0)
	for _, maxAttempts := range []int{1, 10} {
		assert.Less(t, run(15, maxAttempts).longest, unlimited.longest*3/2, "%d attempts", maxAttempts)
	}
}

func TestHotRowQueuesWhateverTheTypeOfItsNewValue(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const update = "update t set n = n + $1 where id = $2"
	for _, mode := range []string{"cache_statement", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				f := a.getsThrough(16, 30, func(ctx context.Context, p program, _ *rand.Rand) error {
					return errorOnly(p.db.ExecContext(ctx, update, &flatID{1}, 1))
				})
				require.Less(t, f.longest, 500*time.Millisecond)
			}, "default_query_exec_mode="+mode)
		})
	}
	t.Run("three attempts", func(t *testing.T) {
		inArena(t, 1, false, func(t *testing.T, a *arena) {
			opts := &driver.TxOptions{Isolation: sql.LevelRepeatableRead, MaxAttempts: 3}
			f := a.getsThrough(8, 30, func(ctx context.Context, p program, _ *rand.Rand) error {
				return driver.RunTx(ctx, p.db, opts, func(_ context.Context, tx *sql.Tx) error {
					_, err := tx.Exec(update, &flatID{1}, 1)
					virtualtime.Sleep(5 * time.Millisecond)
					return err
				})
			})
			require.Less(t, f.longest, time.Second)
		}, "max_writers=1")
	})
}

// amount has the fields of shopspring's Decimal.
type amount struct {
	digits   *big.Int
	exponent int32
}

func (a amount) Value() (sqldriver.Value, error) {
	scale := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(a.exponent)), nil)
	return scale.Mul(scale, a.digits).String(), nil
}

func TestHotRowQueuesWithADecimal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const update = "update t set n = n - $2 where id = $1 and n >= $2"
	opts := &driver.TxOptions{Isolation: sql.LevelRepeatableRead}
	for _, param := range []string{"max_writers=1", "max_writers=3", "default_query_exec_mode=simple_protocol"} {
		t.Run(param, func(t *testing.T) {
			inArena(t, 1, false, func(t *testing.T, a *arena) {
				a.deadline = time.Second
				f := a.run(12, 20, func(ctx context.Context, p program, _ *rand.Rand) error {
					return driver.RunTx(ctx, p.db, opts, func(ctx context.Context, tx *sql.Tx) error {
						_, err := tx.ExecContext(ctx, update, 1, amount{digits: big.NewInt(-1)})
						virtualtime.Sleep(5 * time.Millisecond)
						return err
					})
				})
				require.NoError(t, f.err, "%d failed", f.failed)
			}, param)
		})
	}
}
