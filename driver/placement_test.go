package driver_test

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// nodeSQL gives the number of the simulated node that runs it. Node 1 is the one writer.
const nodeSQL = "current_setting('simnode.node_id')"

const (
	// writeSQL is a write that conflicts with no other.
	writeSQL = "insert into log (v) values (0) returning " + nodeSQL
	// incrementSQL conflicts with itself on any other node.
	incrementSQL = "update counter set n = n + 1 returning " + nodeSQL
)

var (
	oneWriterOnly = []string{"1"}
	allNodes      = []string{"1", "2", "3"}
)

// writers is a DB on three simulated nodes, with the tables of writeSQL and incrementSQL.
type writers struct {
	t   *testing.T
	sim *simnode.Sim
	db  *sql.DB
}

func onWriters(t *testing.T, params []string, test func(t *testing.T, w writers)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// With a seed, a sequential program takes the nodes in turn.
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond, Seed: 1})
		db := drivertest.OpenSim(t, sim, true, params...)
		defer func() { require.NoError(t, db.Close()) }()
		execOK(t, db, "create table log (id bigserial primary key, v int); create table counter (id int primary key, n int); insert into counter values (1, 0)")
		db.SetMaxIdleConns(100)
		test(t, writers{t, sim, db})
		drivertest.CheckIdle(t, db)
	})
}

// node runs a query that returns nodeSQL.
func (w writers) node(ctx context.Context, q rowQuerier, query string) (node string) {
	w.t.Helper()
	assert.NoError(w.t, q.QueryRowContext(ctx, query).Scan(&node), query)
	return node
}

func (w writers) autocommit(ctx context.Context, query string) func() string {
	return func() string { return w.node(ctx, w.db, query) }
}

// plainTx runs a query in a transaction that stays open for some time, and doesn't retry.
func (w writers) plainTx(ctx context.Context, query string, open time.Duration) (node string, err error) {
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback() }()
	if err := tx.QueryRowContext(ctx, query).Scan(&node); err != nil {
		return "", err
	}
	time.Sleep(open)
	return node, tx.Commit()
}

func (w writers) plain(ctx context.Context, query string) func() string {
	return func() string {
		node, err := w.plainTx(ctx, query, 0)
		assert.NoError(w.t, err)
		return node
	}
}

func (w writers) runTx(ctx context.Context, query string) func() string {
	return func() (node string) {
		assert.NoError(w.t, driver.RunTx(ctx, w.db, nil, func(ctx context.Context, tx *sql.Tx) error {
			return tx.QueryRowContext(ctx, query).Scan(&node)
		}))
		return node
	}
}

// begin returns a plain transaction that has run a query, and its node.
func (w writers) begin(query string) (*sql.Tx, string) {
	tx, err := w.db.Begin()
	require.NoError(w.t, err)
	return tx, w.node(w.t.Context(), tx, query)
}

// nodesUsed returns the nodes on which some work runs if it is done many times.
func nodesUsed(work func() string) []string {
	seen := map[string]bool{}
	for range 12 {
		seen[work()] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

func TestPlainTransactionsDoNotConflict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, params := range [][]string{nil, {"engine=synchronous"}} {
		onWriters(t, params, func(t *testing.T, w writers) {
			var failed atomic.Int64
			inParallel(24, func() {
				for range 5 {
					if _, err := w.plainTx(t.Context(), incrementSQL, time.Millisecond); err != nil {
						failed.Add(1)
					}
				}
			})
			assert.Zero(t, failed.Load(), params)
		})
	}
}

func TestWorkersWithSkipLockedTakeDifferentJobs(t *testing.T) {
	const takeSQL = "select id from jobs where not done order by id limit 1 for update skip locked"
	runners := map[string]func(context.Context, *sql.DB, func(context.Context, *sql.Tx) error) error{
		"RunTx": func(ctx context.Context, db *sql.DB, work func(context.Context, *sql.Tx) error) error {
			return driver.RunTx(ctx, db, nil, work)
		},
		"plain": func(ctx context.Context, db *sql.DB, work func(context.Context, *sql.Tx) error) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			if err := work(ctx, tx); err != nil {
				return err
			}
			return tx.Commit()
		},
	}
	for name, run := range runners {
		onWriters(t, nil, func(t *testing.T, w writers) {
			execOK(t, w.db, "create table jobs (id int primary key, done bool); insert into jobs select g, false from generate_series(0, 11) g")
			var taken [12]atomic.Int64
			inParallel(len(taken), func() {
				assert.NoError(t, run(t.Context(), w.db, func(ctx context.Context, tx *sql.Tx) error {
					var id int
					if err := tx.QueryRowContext(ctx, takeSQL).Scan(&id); err != nil {
						return err
					}
					taken[id].Add(1)
					time.Sleep(50 * time.Millisecond)
					_, err := tx.ExecContext(ctx, "update jobs set done = true where id = $1", id)
					return err
				}), name)
			})
			for id := range taken {
				assert.EqualValues(t, 1, taken[id].Load(), "%s: job %d", name, id)
			}
		})
	}
}

func TestRepeatableWorkUsesAllWriters(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		ctx := t.Context()
		assert.Equal(t, allNodes, nodesUsed(func() string {
			tx, err := w.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
			require.NoError(t, err)
			defer func() { require.NoError(t, tx.Commit()) }()
			return w.node(ctx, tx, "select "+nodeSQL)
		}))
		assert.Equal(t, allNodes, nodesUsed(w.runTx(ctx, writeSQL)))
		assert.Equal(t, allNodes, nodesUsed(func() (node string) {
			require.NoError(t, driver.Retry(ctx, nil, func(ctx context.Context) (err error) {
				node, err = w.plainTx(ctx, writeSQL, 0)
				return err
			}))
			return node
		}))
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(ctx, "select "+nodeSQL+" from counter where 'skip locked' <> '' for update")))
		assert.Equal(t, oneWriterOnly, nodesUsed(w.autocommit(ctx, "select "+nodeSQL+" from counter for update /* */ SKIP LOCKED")))
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(ctx, writeSQL)))
	})
}

func TestUnrepeatableWorkGathersTheWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const logNodeSQL = "insert into log (v) values (" + nodeSQL + "::int)"
	exec := func(query string) func(writers) { return func(w writers) { execOK(w.t, w.db, query) } }
	for name, work := range map[string]func(writers){
		"BeginTx":      func(w writers) { w.plain(w.t.Context(), logNodeSQL+" returning v")() },
		"BEGIN as SQL": exec("begin; " + logNodeSQL + "; commit"),
		"DO":           exec("do $$ begin " + logNodeSQL + "; end $$"),
		"CALL":         exec("call log_node()"),
		"CALL in a batch": func(w writers) {
			var batch pgx.Batch
			batch.Queue("call log_node()")
			batch.Queue("select 1")
			require.NoError(w.t, drivertest.ClusterOf(w.t, w.db).SendBatch(w.t.Context(), &batch).Close())
		},
		"a Query of two commands": func(w writers) { w.node(w.t.Context(), w.db, logNodeSQL+"; select 1") },
		"COPY": func(w writers) {
			_, err := drivertest.ClusterOf(w.t, w.db).CopyFrom(w.t.Context(), pgx.Identifier{"log"}, []string{"id"}, pgx.CopyFromRows([][]any{{-1}}))
			require.NoError(w.t, err)
		},
		"pgx's connection": func(w writers) {
			handle, err := w.db.Conn(w.t.Context())
			require.NoError(w.t, err)
			defer handle.Close()
			require.NoError(w.t, driver.WithPgx(w.t.Context(), handle, func(conn *pgx.Conn) error {
				_, err := conn.Exec(w.t.Context(), logNodeSQL)
				return err
			}))
		},
		"pgx's connection after Acquire": func(w writers) {
			require.NoError(w.t, drivertest.ClusterOf(w.t, w.db).AcquireFunc(w.t.Context(), func(conn *cluster.Conn) error {
				_, err := conn.Conn().Exec(w.t.Context(), logNodeSQL)
				return err
			}))
		},
		"Begin after Acquire": func(w writers) {
			conn, err := drivertest.ClusterOf(w.t, w.db).Acquire(w.t.Context())
			require.NoError(w.t, err)
			defer conn.Release()
			require.NoError(w.t, pgx.BeginFunc(w.t.Context(), conn, func(tx pgx.Tx) error {
				_, err := tx.Exec(w.t.Context(), logNodeSQL)
				return err
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onWriters(t, []string{"probe_interval=5s"}, func(t *testing.T, w writers) {
				execOK(t, w.db, "alter table log alter v set default "+nodeSQL+"::int")
				execOK(t, w.db, "create procedure log_node() language plpgsql as $$ begin "+logNodeSQL+"; end $$")
				work(w)
				assert.Equal(t, "1", w.node(t.Context(), w.db, "select v from log"))
				assert.Equal(t, oneWriterOnly, nodesUsed(w.autocommit(t.Context(), writeSQL)))
				assert.Equal(t, oneWriterOnly, nodesUsed(w.runTx(t.Context(), writeSQL)))
				assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), "select "+nodeSQL)))
			})
		})
	}
}

func TestRepeatableTextsOfSeveralCommandsGatherNothing(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		execOK(t, w.db, writeSQL+"; select 1")
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), "select "+nodeSQL+"; select 1")))
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), writeSQL)))
	})
}

// The caller gets the first rows of a large result before its commit, so a conflict can't be retried.
func TestConflictAfterALargeResultGathersTheWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const largeSQL = "update counter set n = n + 1 returning repeat('x', 70000)"
	for name, write := range map[string]func(writers) error{
		"Query": func(w writers) error { return w.db.QueryRow(largeSQL).Scan(new(string)) },
		"batch": func(w writers) error {
			batch := new(pgx.Batch)
			batch.Queue(largeSQL)
			return drivertest.ClusterOf(w.t, w.db).SendBatch(w.t.Context(), batch).Close()
		},
	} {
		onWriters(t, []string{"probe_interval=5s", "conflict_affinity=off"}, func(t *testing.T, w writers) {
			failuresOfBurst := func() int64 {
				var failed atomic.Int64
				inParallel(6, func() {
					if err := write(w); err != nil {
						assert.ErrorContains(t, err, "40001")
						failed.Add(1)
					}
				})
				return failed.Load()
			}
			require.NoError(t, write(w))
			assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), writeSQL)), "%s without a conflict", name)
			for bursts := 0; failuresOfBurst() == 0; bursts++ {
				require.Less(t, bursts, 20, "%s never conflicts", name)
			}
			for range 3 { // such writes keep the gathering up
				assert.Zero(t, failuresOfBurst(), name)
				time.Sleep(35 * time.Second)
			}
			time.Sleep(30 * time.Second)
			assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), writeSQL)), name)
		})
	}
}

func TestGatheringEndsAMinuteAfterThePlainTransaction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onWriters(t, []string{"probe_interval=5s"}, func(t *testing.T, w writers) {
		write := w.autocommit(t.Context(), writeSQL)
		tx, _ := w.begin(writeSQL)
		time.Sleep(70 * time.Second)
		assert.Equal(t, oneWriterOnly, nodesUsed(write))
		require.NoError(t, tx.Rollback())
		time.Sleep(55 * time.Second)
		assert.Equal(t, oneWriterOnly, nodesUsed(write))
		time.Sleep(5 * time.Second)
		assert.Equal(t, allNodes, nodesUsed(write))
	})
}

func TestGatheringKeepsKeysNamesAndUsedSessions(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		ctx := t.Context()
		nodesOfKeys := func(work func(context.Context, string) func() string) (nodes []string) {
			for key := range 12 {
				nodes = append(nodes, work(driver.WithKey(ctx, strconv.Itoa(key)), writeSQL)())
			}
			return nodes
		}
		before := nodesOfKeys(w.autocommit)
		assert.Equal(t, before, nodesOfKeys(w.plain))
		assert.Equal(t, "2", w.plain(driver.WithNode(ctx, w.sim.Node(2).Addr()), writeSQL)())
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(ctx, writeSQL)), "a key or a name begins no gathering")

		w.plain(ctx, writeSQL)()
		assert.Equal(t, before, nodesOfKeys(w.autocommit))
		assert.Equal(t, allNodes, nodesUsed(func() string {
			conn, err := w.db.Conn(ctx)
			require.NoError(t, err)
			defer conn.Close()
			node := w.node(ctx, conn, "select "+nodeSQL)
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			assert.Equal(t, node, w.node(ctx, tx, writeSQL))
			require.NoError(t, tx.Commit())
			return node
		}))
	})
}

// The session can't move afterwards, and may go on with a plain transaction.
func TestSessionWithStateBeginsOnTheOneWriter(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		for _, first := range []string{"set work_mem = '8MB'", "select pg_advisory_lock_shared(1)"} {
			assert.Equal(t, oneWriterOnly, nodesUsed(func() string {
				conn := w.conn()
				defer conn.Close()
				_, err := conn.ExecContext(t.Context(), first)
				require.NoError(t, err)
				return w.node(t.Context(), conn, writeSQL)
			}), first)
		}
		assert.Equal(t, allNodes, nodesUsed(w.autocommit(t.Context(), writeSQL)))
	})
}

func TestSettingsSpreadPlainTransactions(t *testing.T) {
	for param, want := range map[string][]string{"balancer=round_robin": allNodes, "max_writers=3": allNodes, "max_writers=2": {"1", "2"}} {
		onWriters(t, []string{param}, func(t *testing.T, w writers) {
			assert.Equal(t, want, nodesUsed(w.plain(t.Context(), writeSQL)), param)
		})
	}
}

// asMultimaster makes the driver treat the simulator as multimaster.
var asMultimaster = []string{"engine=multimaster", "multimaster.wait_peer_commits=on"}

func TestSettingsSpreadTheReadsOfMultimaster(t *testing.T) {
	for param, want := range map[string][]string{
		"read_from=writers": oneWriterOnly, "max_writers=2": {"1", "2"},
		"read_from=any": allNodes, "read_from=prefer_replicas": allNodes, "hedge=p95": allNodes, "balancer=round_robin": allNodes,
	} {
		onWriters(t, append([]string{param}, asMultimaster...), func(t *testing.T, w writers) {
			assert.Equal(t, want, nodesUsed(w.autocommit(t.Context(), "select "+nodeSQL)), param)
		})
	}
}

func TestReadsOfMultimasterLeaveOnlyAOneWriterThatReleasesNothing(t *testing.T) {
	onWriters(t, append([]string{"max_conns_per_node=2"}, asMultimaster...), func(t *testing.T, w writers) {
		ctx := t.Context()
		inParallel(12, func() { assert.Equal(t, "1", w.node(ctx, w.db, "select "+nodeSQL+" from pg_sleep(0.4)")) })

		first, _ := w.begin(writeSQL)
		second, _ := w.begin(writeSQL)
		conn, began := w.conn(), time.Now()
		defer conn.Close()
		assert.NotEqual(t, "1", w.node(ctx, conn, "select "+nodeSQL))
		assert.InDelta(t, 1, time.Since(began).Seconds(), 0.1)
		require.NoError(t, errors.Join(first.Commit(), second.Commit()))
		assert.Equal(t, "1", w.node(ctx, conn, "select "+nodeSQL))
	})
}

func TestSessionMovesToTheOnlyWriter(t *testing.T) {
	for _, param := range []string{"max_writers=1", "engine=mesh"} {
		onWriters(t, []string{param, "read_from=any"}, func(t *testing.T, w writers) {
			ctx := t.Context()
			assert.Equal(t, allNodes, nodesUsed(func() string {
				conn, err := w.db.Conn(ctx)
				require.NoError(t, err)
				defer conn.Close()
				reader := w.node(ctx, conn, "select "+nodeSQL)
				assert.Equal(t, "1", w.node(ctx, conn, writeSQL), param)
				return reader
			}))
		})
	}
}

func TestReadOnlyTransactionDoesNotSplitTheWritesOfAMesh(t *testing.T) {
	onWriters(t, []string{"engine=mesh", "read_from=any"}, func(t *testing.T, w writers) {
		ctx := t.Context()
		for setting, ties := range map[string]bool{
			"set work_mem = '8MB'": true, "set local work_mem = '8MB'": false,
			"select set_config('app.tenant', 'a', true)": false, "savepoint a": false, "select 1; select 2": false,
		} {
			assert.Equal(t, allNodes, nodesUsed(func() string {
				conn, err := w.db.Conn(ctx)
				require.NoError(t, err)
				defer conn.Close()
				tx, err := conn.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
				require.NoError(t, err)
				reader := w.node(ctx, tx, "select "+nodeSQL)
				_, err = tx.Exec(setting)
				require.NoError(t, err)
				require.NoError(t, tx.Commit())
				if ties && reader != "1" {
					_, err = conn.ExecContext(ctx, writeSQL)
					assert.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				} else {
					assert.Equal(t, "1", w.node(ctx, conn, writeSQL), setting)
				}
				return reader
			}))
		}
	})
}

func TestGatheredWorkLeavesAFaultyNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, fault := range map[string]func(*simnode.Sim, *simnode.Node) (simnode.Undo, error){
		"conflicts": func(_ *simnode.Sim, n *simnode.Node) (simnode.Undo, error) {
			return n.Fail(simnode.Commits(), "40001", 0)
		},
		"no resources": func(_ *simnode.Sim, n *simnode.Node) (simnode.Undo, error) {
			return n.Fail(simnode.Tables("counter"), "53000", 0)
		},
		"disk full": func(_ *simnode.Sim, n *simnode.Node) (simnode.Undo, error) {
			return n.Fail(simnode.Commits(), "53100", 0)
		},
		"resets": func(_ *simnode.Sim, n *simnode.Node) (simnode.Undo, error) {
			return n.CutBefore(simnode.Tables("counter"), 0)
		},
		"killed": func(_ *simnode.Sim, n *simnode.Node) (simnode.Undo, error) { return n.Kill(), nil },
		"slow": func(sim *simnode.Sim, _ *simnode.Node) (simnode.Undo, error) {
			return sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 40*time.Millisecond, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onWriters(t, nil, func(t *testing.T, w writers) {
				require.Equal(t, "1", w.plain(t.Context(), incrementSQL)())
				undo, err := fault(w.sim, w.sim.Node(1))
				require.NoError(t, err)
				var calls, elsewhere atomic.Int64
				repeat(t, 4, 10*time.Second, func() {
					calls.Add(1)
					if node, err := w.plainTx(t.Context(), incrementSQL, time.Millisecond); err == nil && node != "1" {
						elsewhere.Add(1)
					}
					time.Sleep(100 * time.Millisecond)
				})
				assert.Greater(t, float64(elsewhere.Load()), 0.8*float64(calls.Load()))
				w.runTx(within(t, 10*time.Second), incrementSQL)()

				undo()
				time.Sleep(20 * time.Second)
				assert.Equal(t, oneWriterOnly, nodesUsed(w.plain(t.Context(), incrementSQL)))
			})
		})
	}
}

func TestGatheredWorkLeavesAFullNode(t *testing.T) {
	holdFive := func(w writers) {
		nodes := map[string]int{}
		for range 5 {
			began := time.Now()
			tx, err := w.db.Begin()
			require.NoError(w.t, err)
			defer func() { assert.NoError(w.t, tx.Commit()) }()
			node := w.node(within(w.t, 5*time.Second), tx, writeSQL)
			assert.Less(w.t, time.Since(began), 1500*time.Millisecond)
			nodes[node]++
		}
		assert.Contains(w.t, []int{2, 3}, nodes["1"])
	}
	onWriters(t, []string{"max_conns_per_node=2"}, func(_ *testing.T, w writers) { holdFive(w) })
	onWriters(t, []string{"min_idle=0"}, func(t *testing.T, w writers) {
		_, err := w.sim.Node(1).SetMaxConnections(3)
		require.NoError(t, err)
		holdFive(w)
	})
}

// The default number of slots is no hard limit, however long the queue is.
func TestGatheredWorkQueuesForTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onWriters(t, nil, func(t *testing.T, w writers) {
		inParallel(600, func() {
			node, err := w.plainTx(t.Context(), writeSQL, 40*time.Millisecond)
			assert.NoError(t, err)
			assert.Equal(t, "1", node)
		})
	})
}

// A limit is no reason to leave a node that keeps releasing connections: pgxpool would wait too.
func TestGatheredWorkQueuesAtALimitThatMoves(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, params := range [][]string{nil, {"pool_max_conns=10"}, {"acquire_timeout=20s"}} {
		onWriters(t, params, func(t *testing.T, w writers) {
			inParallel(40, func() {
				assert.NoError(t, pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, w.db), func(tx pgx.Tx) error {
					_, err := tx.Exec(t.Context(), incrementSQL)
					time.Sleep(100 * time.Millisecond)
					return err
				}), params)
			})
		})
	}
}

func TestFirstPlainTransactionWaitsForWritesElsewhere(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for open, waits := range map[time.Duration]time.Duration{300 * time.Millisecond: 300 * time.Millisecond, time.Minute: time.Second} {
		onWriters(t, []string{"probe_interval=5s"}, func(t *testing.T, w writers) {
			holding := make(chan struct{})
			hold := sync.OnceFunc(func() {
				close(holding)
				time.Sleep(open)
			})
			var other sync.WaitGroup
			other.Go(func() { // ends with its transaction
				for node := "1"; node == "1" && !t.Failed(); {
					assert.NoError(t, driver.RunTx(t.Context(), w.db, nil, func(ctx context.Context, tx *sql.Tx) error {
						if n := w.node(ctx, tx, incrementSQL); n != "1" {
							node = n
							hold()
						}
						return nil
					}))
				}
			})
			<-holding
			began := time.Now()
			node, err := w.plainTx(t.Context(), incrementSQL, 0)
			assert.NoError(t, err)
			assert.Equal(t, "1", node)
			assert.InDelta(t, waits, time.Since(began), float64(20*time.Millisecond))

			began = time.Now()
			w.plain(t.Context(), writeSQL)()
			assert.Less(t, time.Since(began), 20*time.Millisecond, "the handover is over")
			other.Wait()
		})
	}
}

func TestPlainTransactionsSurviveTheReturnOfTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onWriters(t, nil, func(t *testing.T, w writers) {
		restart := w.sim.Node(1).Kill()
		time.Sleep(3 * time.Second)
		require.Equal(t, "2", w.plain(t.Context(), incrementSQL)())
		restart()
		repeat(t, 4, 8*time.Second, func() {
			_, err := w.plainTx(t.Context(), incrementSQL, 50*time.Millisecond)
			assert.NoError(t, err)
		})
		assert.Equal(t, "1", w.plain(t.Context(), incrementSQL)())
	})
}

// The breaker of a node that is back admits three trials at once. A fourth transaction must wait for them.
func TestHalfOpenBreakerKeepsWorkOnTheOneWriter(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		var open []*sql.Tx
		for range 8 {
			tx, _ := w.begin(writeSQL)
			open = append(open, tx)
		}
		restart := w.sim.Node(1).Kill()
		for _, tx := range open {
			require.Error(t, tx.Commit())
		}
		restart()
		virtualtime.Sleep(health.RampDuration + 2*time.Second)
		require.Equal(t, health.BreakerHalfOpen, drivertest.ClusterOf(t, w.db).Stats().Nodes[0].Breaker)
		inParallel(8, func() { assert.Equal(t, "1", w.plain(t.Context(), "select "+nodeSQL+" from pg_sleep(0.01)")()) })
	})
}

func TestPlacementIsExplained(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		placement := drivertest.ClusterOf(t, w.db).Stats().Placement
		assert.Equal(t, w.sim.Node(1).Addr(), placement.Node)
		assert.Contains(t, placement.String(), "plain transactions")
		assert.Contains(t, placement.HowToSpread, "balancer=p2c")
		explain := func(query string) driver.Explanation {
			conn, err := w.db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			_, err = conn.ExecContext(t.Context(), query)
			require.NoError(t, err)
			return drivertest.Explain(t, conn)
		}
		assert.Empty(t, explain(writeSQL).Placement)
		x := explain("do $$ begin end $$")
		assert.Contains(t, x.String(), "placement: "+placement.String())
		assert.Equal(t, "left out, the pool sends its writes to one node", x.Candidates[1].Note)
	})
	onWriters(t, []string{"balancer=p2c"}, func(t *testing.T, w writers) {
		assert.Zero(t, drivertest.ClusterOf(t, w.db).Stats().Placement)
	})
}

func TestWorkloadsSpreadPlainTransactions(t *testing.T) {
	onWriters(t, nil, func(t *testing.T, w writers) {
		counter, err := workload.NewCounter(workload.Config{DB: w.db, Clients: 2, Rate: 100, Ops: 10})
		require.NoError(t, err)
		require.NoError(t, counter.Setup(t.Context()))
		before := drivertest.ClusterOf(t, w.db).Stats().Nodes
		require.NoError(t, counter.Run(t.Context()))
		for i, n := range drivertest.ClusterOf(t, w.db).Stats().Nodes {
			// A transaction has two exchanges, and a read has one.
			assert.Greater(t, n.Ops-before[i].Ops, n.Picks-before[i].Picks, "node %d has run no transaction", i+1)
		}
	})
}

// All test servers are copies of one data directory.
func TestOneOfTwoCopiesGetsAllWork(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	a, b := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	// In real time a late probe would keep the work from one copy.
	synctest.Test(t, func(t *testing.T) {
		open := func(addrs string, params ...string) (ports []string, warnings []string) {
			db, log := drivertest.OpenRoles(t, drivertest.WithParams("postgres://postgres@"+addrs+"/postgres?sslmode=disable", params...))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
			for _, query := range []string{"select inet_server_port()", "select inet_server_port() from txid_current()"} {
				ports = append(ports, nodesUsed(func() string { return valueOf(t, db, query) })...)
			}
			require.NoError(t, db.Close()) // the warnings are complete then
			slices.Sort(ports)
			return slices.Compact(ports), log.Warnings()
		}
		ports, warnings := open(a.Addr() + "," + b.Addr())
		assert.Len(t, ports, 1)
		require.Len(t, warnings, 1)
		assert.Contains(t, warnings[0], "engine=mesh")

		samePorts, warnings := open(b.Addr()+","+a.Addr(), "engine=mesh", "writer_order=identity")
		assert.Equal(t, ports, samePorts)
		assert.Empty(t, warnings)

		ports, _ = open(a.Addr()+","+b.Addr(), "balancer=round_robin", "max_writers=2")
		assert.Len(t, ports, 2)
	})
}

// TestDriverFollowsTheMembers replaces all nodes of a simulated cluster under load. No statement
// and no transaction fails, although the application retries nothing.
func TestDriverFollowsTheMembers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: time.Millisecond, Jitter: time.Millisecond})
		db := openDefaults(t, sim, "&discover=sql&balancer=p2c")
		defer func() { require.NoError(t, db.Close()) }()
		ctx := t.Context()
		_, err := db.ExecContext(ctx, "create table t (id serial primary key)")
		require.NoError(t, err)
		var inserted atomic.Int64
		var stop atomic.Bool
		var clients sync.WaitGroup
		for client := range 4 {
			clients.Go(func() { // ends with stop
				for !stop.Load() && assert.NoError(t, insertOne(ctx, db, client%2 == 0)) {
					inserted.Add(1)
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		for old := 1; old <= 3; old++ {
			added, err := sim.AddNode(ctx)
			require.NoError(t, err)
			time.Sleep(6 * time.Second)
			require.Positive(t, added.Status().Proposals, "the driver writes on %v", added)
			require.NoError(t, sim.RemoveNode(ctx, old))
		}
		time.Sleep(6 * time.Second)
		stop.Store(true)
		clients.Wait()
		var rows int64
		require.NoError(t, db.QueryRowContext(ctx, "select count(*) from t").Scan(&rows))
		require.Equal(t, inserted.Load(), rows)
		c, err := driver.FromDB(db)
		require.NoError(t, err)
		var known []string
		for _, n := range c.Stats().Nodes {
			known = append(known, n.Addr)
		}
		require.ElementsMatch(t, []string{sim.Node(4).Addr(), sim.Node(5).Addr(), sim.Node(6).Addr()}, known)
	})
}

// insertOne inserts a row by autocommit, or in a transaction that stays open for a while.
func insertOne(ctx context.Context, db *sql.DB, autocommit bool) error {
	const insert = "insert into t default values"
	if autocommit {
		_, err := db.ExecContext(ctx, insert)
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if _, err := tx.ExecContext(ctx, insert); err != nil {
		return err
	}
	time.Sleep(30 * time.Millisecond)
	return tx.Commit()
}
