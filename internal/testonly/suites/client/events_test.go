package client_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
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
	"github.com/anywriter/anywriter/simnode"
)

type attemptMark struct{}

func TestAttempted(t *testing.T) {
	const write = "update ledger set n = 1"
	inLedger(t, "", func(t *testing.T, l *native) {
		var lines []string // the listener runs in this goroutine
		var last cluster.AttemptEvent
		stop := l.c.Listen(cluster.EventListener{Attempted: func(ctx context.Context, a cluster.AttemptEvent) {
			word, _, _ := strings.Cut(a.SQL, " ")
			line := fmt.Sprintf("%s%s %d %v", a.Command, word, a.Number, a.Outcome)
			if ctx.Value(attemptMark{}) == nil {
				line += " without its context"
			}
			lines, last = append(lines, line), a
		}})
		ctx, node, s := context.WithValue(l.at(1), attemptMark{}, true), l.sim.Node(1), l.c.NewSession()
		saw := func(want ...string) {
			t.Helper()
			s.Release()
			require.Equal(t, want, lines)
			lines = nil
		}
		must := func(_ any, err error) { t.Helper(); require.NoError(t, err) }

		must(node.RejectCommits(1))
		must(s.Exec(ctx, write, nil))
		saw("update 1 DefinitelyAborted", "update 2 Committed")
		require.Equal(t, node.Addr(), last.Node)

		began := time.Now()
		rows, err := s.Query(ctx, "select n from ledger", nil)
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.NoError(t, rows.Close())
		saw("select 1 Committed")
		require.True(t, began.Equal(last.Start))
		require.Equal(t, time.Since(began), last.Duration)

		for want, end := range map[string]func() error{
			"COMMIT 1 Committed": func() error { return s.Commit(ctx) }, "ROLLBACK 1 DefinitelyAborted": s.Rollback,
		} {
			require.NoError(t, s.Begin(ctx, cluster.TxOptions{}))
			must(s.Exec(ctx, write, nil))
			require.NoError(t, s.Ping(ctx))
			require.NoError(t, end())
			saw("update 1 Unknown", "PING 1 Unknown", want)
		}

		require.NoError(t, s.Begin(ctx, cluster.TxOptions{}))
		must(s.Exec(cluster.WithCommit(ctx), write, nil))
		require.NoError(t, s.Commit(ctx))
		saw("update 1 Committed")

		require.NoError(t, s.Ping(ctx))
		require.NoError(t, s.Prepare(ctx, "select 17"))
		require.Error(t, s.Prepare(ctx, "select nothing"))
		saw("PING 1 Unknown", "PREPAREselect 1 Unknown", "PREPAREselect 1 DefinitelyAborted")

		var batch pgx.Batch
		batch.Queue("select 1")
		batch.Queue(write)
		require.NoError(t, l.c.SendBatch(ctx, &batch).Close())
		require.Equal(t, 2, last.Batch)
		must(l.c.CopyFrom(ctx, pgx.Identifier{"ledger"}, []string{"id"}, pgx.CopyFromRows([][]any{{2}})))
		require.NoError(t, l.c.QueryRow(ctx, "select 1").Scan(new(int)))
		saw("update 1 Committed", "copy 1 Committed", "select 1 Committed")

		must(node.DropCommitReply(simnode.AfterCommit, 1))
		_, err = s.Exec(ctx, write, nil)
		saw("update 1 CommitSent")
		require.ErrorIs(t, err, last.Err)

		_, err = s.Exec(cluster.WithNode(ctx, "absent:1"), write, nil)
		require.Error(t, err)
		saw("update 1 NotSent")
		require.Empty(t, last.Node)

		stop()
		must(s.Exec(t.Context(), write, nil))
		saw()
	})
}

func TestStatsSayWhereWorkGoes(t *testing.T) {
	inLedger(t, "&zones=a,b,c&zone=a&read_from=prefer_replicas", func(t *testing.T, l *native) {
		l.sim.Node(2).SetReadOnly()
		l.sim.Node(3).Kill()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		var got []string
		for _, n := range l.c.Stats().Nodes {
			got = append(got, fmt.Sprintf("%s writes=%t reads=%t err=%t", n.Zone, n.GetsWrites, n.GetsReads, n.Err != nil))
			require.True(t, strings.HasPrefix(n.Version, "18"), n.Version)
		}
		require.Equal(t, []string{
			"a writes=true reads=false err=false", "b writes=false reads=true err=false", "c writes=false reads=false err=true",
		}, got)

		before := l.c.Stats().Nodes[0].Latency
		exec(l.at(1), t, l.c, "select pg_sleep(0.1)")
		after := l.c.Stats().Nodes[0].Latency
		require.Equal(t, 131072*time.Microsecond, after.Bound(11))
		require.Equal(t, before.Counts[11]+1, after.Counts[11])
		require.InEpsilon(t, 0.1, (after.Sum - before.Sum).Seconds(), 0.125)
	})
}

// lockedBuffer is a log that several goroutines write to.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func TestEventsAndLog(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	proxy := startLoser(t, drivertest.Shared(t).Addr())
	config, err := driver.ParseConfig(drivertest.Patient(strings.Replace(drivertest.SharedDSN(t), drivertest.Shared(t).Addr(), proxy.addr(), 1)))
	require.NoError(t, err)
	var mu sync.Mutex
	var states []health.State
	var retried []string
	picked := 0
	log := &lockedBuffer{}
	config.Logger = slog.New(slog.NewTextHandler(log, nil))
	config.Events.StateChanged = func(node string, to health.State, _ health.Reason) {
		mu.Lock()
		defer mu.Unlock()
		states = append(states, to)
	}
	config.Events.Retried = func(node, kind string) {
		mu.Lock()
		defer mu.Unlock()
		retried = append(retried, node+" "+kind)
	}
	config.Events.Picked = func(string) {
		mu.Lock()
		defer mu.Unlock()
		picked++
	}
	db := sql.OpenDB(driver.NewConnector(config))
	defer db.Close()
	require.NoError(t, db.Ping())
	var one int
	require.NoError(t, db.QueryRow("select 1").Scan(&one))
	proxy.lose()
	require.NoError(t, db.QueryRow("select 1").Scan(&one))
	require.NoError(t, db.Close()) // waits for the monitor, which reports a state after publishing it
	mu.Lock()
	defer mu.Unlock()
	require.Contains(t, states, health.Up)
	require.Equal(t, []string{proxy.addr() + " Connection"}, retried)
	require.GreaterOrEqual(t, picked, 4)
	require.Contains(t, log.String(), "state=Up")
}

// A sql.Conn's Ping asks its own server, and its loss is no unknown outcome.
func TestPingOfLostConn(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	db, proxy := proxied(t)
	conn, err := db.Conn(context.Background())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.ExecContext(context.Background(), "select 1")
	require.NoError(t, err)
	require.NoError(t, conn.PingContext(context.Background()))
	proxy.lose()
	err = conn.PingContext(context.Background())
	require.Error(t, err)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
	require.ErrorIs(t, conn.PingContext(context.Background()), driver.ErrSessionLost)
}

// TestListenAfterOpen adds and removes listeners and a logger of an open *sql.DB.
func TestListenAfterOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		db := drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, db.Close()) }()
		c := drivertest.ClusterOf(t, db)
		drivertest.WaitState(t, db, 1, health.Up)

		var mu sync.Mutex
		seen := map[string][]string{}
		listener := func(name string) cluster.EventListener {
			return cluster.EventListener{StateChanged: func(node string, to health.State, _ health.Reason) {
				mu.Lock()
				defer mu.Unlock()
				if node == sim.Node(2).Addr() {
					seen[name] = append(seen[name], to.String())
				}
			}}
		}
		stop := c.Listen(listener("one"))
		defer c.Listen(listener("two"))()
		var log lockedBuffer
		c.SetLogger(slog.New(slog.NewTextHandler(&log, nil)))

		undo := sim.Node(2).Kill()
		drivertest.WaitState(t, db, 1, health.Down)
		synctest.Wait()
		stop()
		stop() // does no harm
		text := log.String()
		assert.Contains(t, text, "state=Down")
		assert.Contains(t, text, "node="+sim.Node(2).Addr())
		c.SetLogger(nil)
		undo()
		drivertest.WaitState(t, db, 1, health.Up)
		synctest.Wait()

		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, []string{"Suspect", "Down"}, seen["one"])
		assert.Equal(t, []string{"Suspect", "Down", "Recovering", "Up"}, seen["two"])
		assert.Equal(t, text, log.String(), "quiet again")
	})
}

// TestListenersMayPanic: a listener's panic ends neither an operation nor the watch
// over the nodes; each function's is logged once, and other listeners are told.
func TestListenersMayPanic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		db := drivertest.OpenSim(t, sim, true)
		defer func() { require.NoError(t, db.Close()) }()
		c := drivertest.ClusterOf(t, db)
		drivertest.WaitState(t, db, 1, health.Up)
		var log lockedBuffer
		c.SetLogger(slog.New(slog.NewTextHandler(&log, nil)))
		panics := cluster.EventListener{
			StateChanged: func(string, health.State, health.Reason) { panic("in StateChanged") },
			Picked:       func(string) { panic("in Picked") },
		}
		c.Listen(panics)
		var mu sync.Mutex
		var picked, changed int
		c.Listen(cluster.EventListener{
			StateChanged: func(string, health.State, health.Reason) { mu.Lock(); changed++; mu.Unlock() },
			Picked:       func(string) { mu.Lock(); picked++; mu.Unlock() },
		})
		for range 3 {
			_, err := db.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)
		}
		undo := sim.Node(2).Kill()
		drivertest.WaitState(t, db, 1, health.Down)
		undo()
		drivertest.WaitState(t, db, 1, health.Up)
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		assert.Equal(t, []int{3, 4}, []int{picked, changed})
		for _, name := range []string{"StateChanged", "Picked"} {
			assert.Equal(t, 1, strings.Count(log.String(), "EventListener."+name+" has panicked"))
			assert.Contains(t, log.String(), `panic="in `+name+`"`)
		}
	})
}

var outcomeSeed = flag.Uint64("outcomes.seed", 1, "the seed of TestOutcomesAddUp")

// heard is what callers heard, by outcome.
type heard struct {
	cluster.Outcomes
	NoNode, other int64
}

func (h *heard) note(err error) {
	switch out := driver.OutcomeOf(err); {
	case errors.Is(err, driver.ErrNoNode):
		h.NoNode++
	case out == driver.Committed:
		h.Committed++
	case out == driver.CommitSent:
		h.CommitSent++
	case out == driver.DefinitelyAborted:
		h.DefinitelyAborted++
	case out == driver.NotSent:
		h.NotSent++
	default:
		h.other++
	}
}

// TestOutcomesAddUp compares what the callers of a load heard, under every fault that
// the simulator knows, with what is counted of the nodes: nothing is missing, and
// what is there beyond it are the attempts that were tried again.
func TestOutcomesAddUp(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, params := range map[string][]string{"no fence": nil, "fence": {"commit_fence=table"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				t.Logf("replay: go test ./internal/testonly/suites/client -run TestOutcomesAddUp -outcomes.seed %d", *outcomeSeed)
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: *outcomeSeed, Latency: 200 * time.Microsecond})
				if params != nil {
					cfg, err := driver.ParseConfig(drivertest.WithParams(sim.DSN(), params...))
					require.NoError(t, err)
					cfg.DialFunc = sim.Dial
					require.NoError(t, cluster.InstallFence(t.Context(), cfg))
				}
				db := drivertest.OpenSim(t, sim, true, params...)
				defer func() { require.NoError(t, db.Close()) }()
				_, err := db.ExecContext(t.Context(), "create table t (id int primary key, n int)")
				require.NoError(t, err)
				_, err = db.ExecContext(t.Context(), "insert into t select i, 0 from generate_series(0, 7) i")
				require.NoError(t, err)
				before := counted(t, db)
				got := outcomeLoad(t, sim, db)
				after := counted(t, db)
				t.Logf("heard %+v, counted %+v", got, after)
				require.Zero(t, got.other)
				require.Equal(t, got.Committed, after.Committed-before.Committed)
				require.Equal(t, got.CommitSent, after.CommitSent-before.CommitSent)
				require.Equal(t, got.NoNode, after.NoNode-before.NoNode)
				require.Equal(t, got.NotSent+got.DefinitelyAborted+after.retries-before.retries,
					after.NotSent-before.NotSent+after.DefinitelyAborted-before.DefinitelyAborted)
				require.Positive(t, got.Committed)
				require.Positive(t, got.DefinitelyAborted)
				require.Positive(t, after.retries)
				require.Equal(t, params == nil, got.CommitSent > 0, "only the fence leaves nothing unknown")
			})
		})
	}
}

// counts are the sums over all nodes.
type counts struct {
	cluster.Outcomes
	NoNode, retries int64
}

func counted(t *testing.T, db *sql.DB) counts {
	t.Helper()
	s := drivertest.ClusterOf(t, db).Stats()
	out := counts{NoNode: s.NoNode}
	for _, n := range s.Nodes {
		out.Committed += n.Outcomes.Committed
		out.NotSent += n.Outcomes.NotSent
		out.DefinitelyAborted += n.Outcomes.DefinitelyAborted
		out.CommitSent += n.Outcomes.CommitSent
		out.retries += n.Retries
	}
	return out
}

// outcomeLoad works on few rows from many goroutines while nodes fail, one after the
// other, and returns what was heard.
func outcomeLoad(t *testing.T, sim *simnode.Sim, db *sql.DB) heard {
	t.Helper()
	duration := time.Duration(longtest.Count(t, 10, 10, 20)) * time.Second
	schedule, err := simnode.NewSchedule(sim, simnode.Plan(duration, len(sim.Nodes()), *outcomeSeed, simnode.AllFaults()...))
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() { schedule.Play(t.Context()) }) // ends with the last fault
	end := time.Now().Add(duration)
	all := make([]heard, 8)
	for w := range all {
		random := rand.New(rand.NewPCG(*outcomeSeed, uint64(w)))
		running.Go(func() { // ends when duration is over
			for time.Now().Before(end) {
				outcomeOp(db, random, w, &all[w])
				<-time.After(time.Duration(random.IntN(20)) * time.Millisecond)
			}
		})
	}
	running.Wait()
	require.NoError(t, sim.WaitReady(t.Context()))
	var sum heard
	for _, h := range all {
		sum.Committed += h.Committed
		sum.NotSent += h.NotSent
		sum.DefinitelyAborted += h.DefinitelyAborted
		sum.CommitSent += h.CommitSent
		sum.NoNode += h.NoNode
		sum.other += h.other
	}
	return sum
}

// outcomeOp is one operation of the load.
func outcomeOp(db *sql.DB, random *rand.Rand, worker int, h *heard) {
	ctx, id := context.Background(), random.IntN(8)
	update := fmt.Sprintf("update t set n = n + 1 where id = %d", id)
	switch random.IntN(5) {
	case 0:
		var n int
		h.note(db.QueryRowContext(ctx, "select n from t where id = $1", id).Scan(&n))
	case 1:
		_, err := db.ExecContext(ctx, update)
		h.note(err)
	case 2:
		_, err := db.ExecContext(ctx, "insert into t values ($1, 0)", id) // it is there
		h.note(err)
	default:
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			h.note(err)
			return
		}
		if _, err = tx.ExecContext(ctx, "select n from t where id = $1", worker); err != nil {
			h.note(err)
			_ = tx.Rollback() // the statement's error counts
			return
		}
		last, rides := ctx, random.IntN(2) == 0
		if rides {
			last = driver.WithCommit(ctx)
		}
		if _, err = tx.ExecContext(last, update); err != nil {
			h.note(err)
			_ = tx.Rollback() // the statement's error counts
			return
		}
		h.note(tx.Commit())
	}
}
