package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const (
	retryMessage   = "anywriter: retry"
	breakerMessage = "anywriter: circuit breaker"
)

// debugLog is a slog.Handler that keeps the records of the debug level.
type debugLog struct {
	slog.Handler
	level slog.LevelVar

	mu      sync.Mutex
	records []debugRecord
}

type debugRecord struct {
	message string
	at      time.Time
	attrs   map[string]string
	// marked is set if the record came with a context that has attemptMark.
	marked bool
}

func newDebugLog() *debugLog {
	l := &debugLog{Handler: slog.DiscardHandler}
	l.level.Set(slog.LevelDebug)
	return l
}

func (l *debugLog) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level.Level() }

func (l *debugLog) Handle(ctx context.Context, r slog.Record) error {
	if r.Level != slog.LevelDebug {
		return nil
	}
	record := debugRecord{message: r.Message, at: r.Time, attrs: map[string]string{}, marked: ctx.Value(attemptMark{}) != nil}
	for a := range r.Attrs {
		record.attrs[a.Key] = a.Value.String()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, record)
	return nil
}

func (l *debugLog) with(message string) []debugRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.records), func(r debugRecord) bool { return r.message != message })
}

func retriesOf(c *cluster.Cluster) (sum int) {
	for _, n := range c.Stats().Nodes {
		sum += int(n.Retries)
	}
	return sum
}

// Each way to retry writes one record, as Stats and Retried count one, and shows nothing of the work.
func TestRetriesAreLogged(t *testing.T) {
	const write = "update ledger set n = length($1::text) + length('secret literal') where id = 1"
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		config, err := pgxpool.ParseConfig(sim.DSN())
		require.NoError(t, err)
		config.ConnConfig.DialFunc = sim.Dial
		pool, err := pgxpool.NewWithConfig(t.Context(), config)
		require.NoError(t, err)
		defer pool.Close()
		c := pool.Cluster()
		db := driver.OpenDBFromPool(c)
		defer db.Close()
		exec(t.Context(), t, c, "create table ledger (id int primary key, n int); insert into ledger values (1, 0)")
		log, node, retried := newDebugLog(), sim.Node(1), 0
		c.SetLogger(slog.New(log))
		c.Listen(cluster.EventListener{Retried: func(string, string) { retried++ }})

		errorOf := func(_ any, err error) error { return err }
		plainTx := func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOf(tx.Exec(ctx, write, "secret argument")) })
		}
		inSQLTx := func(ctx context.Context, tx *sql.Tx) error {
			return errorOf(tx.ExecContext(ctx, write, "secret argument"))
		}
		type fault struct {
			inject         func() (simnode.Undo, error)
			kind, sqlState string
		}
		updates := simnode.Commands("update")
		statement := fault{func() (simnode.Undo, error) { return node.Fail(updates, "40001", 1) }, "Conflict", "40001"}
		commit := fault{func() (simnode.Undo, error) { return node.RejectCommits(1) }, "Conflict", "40001"}
		cut := fault{func() (simnode.Undo, error) { return node.CutBefore(updates, 1) }, "Connection", ""}
		for i, way := range []struct {
			name  string
			fault fault
			run   func(context.Context) error
		}{
			{"DB.Exec", statement, func(ctx context.Context) error { return errorOf(db.ExecContext(ctx, write, "secret argument")) }},
			{"Pool.Exec", commit, func(ctx context.Context) error { return errorOf(pool.Exec(ctx, write, "secret argument")) }},
			{"first statement of a transaction", cut, plainTx},
			{"batch", statement, func(ctx context.Context) error {
				var b pgx.Batch
				b.Queue(write, "secret argument")
				return pool.SendBatch(ctx, &b).Close()
			}},
			{"driver.RunTx", commit, func(ctx context.Context) error { return driver.RunTx(ctx, db, nil, inSQLTx) }},
			{"driver.Retry", commit, func(ctx context.Context) error { return driver.Retry(ctx, nil, plainTx) }},
			{"Cluster.RunTx", commit, func(ctx context.Context) error {
				return c.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Exec(ctx, write, "secret argument")) })
			}},
		} {
			require.NoError(t, errorOf(way.fault.inject()))
			ctx := cluster.WithKey(cluster.WithNode(context.WithValue(t.Context(), attemptMark{}, true), node.Addr()), "secret key")
			require.NoError(t, way.run(ctx), way.name)

			records := log.with(retryMessage)
			require.Equal(t, []int{i + 1, i + 1, i + 1}, []int{len(records), retried, retriesOf(c)}, way.name)
			last := records[i]
			assert.True(t, last.marked, way.name)
			assert.NoError(t, errorOf(time.ParseDuration(last.attrs["wait"])), way.name)
			delete(last.attrs, "wait")
			assert.Equal(t, map[string]string{"node": node.Addr(), "attempt": "1", "kind": way.fault.kind, "sqlstate": way.fault.sqlState}, last.attrs, way.name)
		}
	})
}

// The log also has the retries that Stats leaves out, with a mark.
func TestUncountedRetriesAreLogged(t *testing.T) {
	requireUncounted := func(t *testing.T, l *native, log *debugLog, kind string) {
		t.Helper()
		records := log.with(retryMessage)
		require.Len(t, records, 1)
		assert.Equal(t, []string{kind, "false"}, []string{records[0].attrs["kind"], records[0].attrs["counted"]})
		assert.Zero(t, retriesOf(l.c))
	}
	t.Run("a stale plan", func(t *testing.T) {
		inLedger(t, "", func(t *testing.T, l *native) {
			log := newDebugLog()
			l.c.SetLogger(slog.New(log))
			conn, err := l.c.Acquire(l.at(1))
			require.NoError(t, err)
			defer conn.Release()
			for _, text := range []string{"select * from ledger where id = $1", "alter table ledger add m int", "select * from ledger where id = $1"} {
				rows, err := conn.Query(t.Context(), text, slices.Repeat([]any{1}, strings.Count(text, "$"))...)
				require.NoError(t, err)
				rows.Close()
				require.NoError(t, rows.Err())
			}
			requireUncounted(t, l, log, "StalePlan")
		})
	})
	// No transaction tells Retry its cluster in the next two cases.
	t.Run("Retry around a statement", func(t *testing.T) {
		inLedger(t, "&retry_max_attempts=1", func(t *testing.T, l *native) {
			log := newDebugLog()
			l.c.SetLogger(slog.New(log))
			_, err := l.sim.Node(1).Fail(simnode.Commands("select 17"), "40001", 1)
			require.NoError(t, err)
			require.NoError(t, cluster.Retry(l.at(1), nil, func(ctx context.Context) error {
				_, err := l.c.Exec(ctx, "select 17")
				return err
			}))
			requireUncounted(t, l, log, "Conflict")
		})
	})
	t.Run("no node", func(t *testing.T) {
		inLedger(t, "", func(t *testing.T, l *native) {
			log := newDebugLog()
			l.c.SetLogger(slog.New(log))
			l.sim.Node(1).Kill()
			virtualtime.Sleep(time.Second)
			err := cluster.Retry(l.at(1), &cluster.RetryOptions{MaxAttempts: 2}, func(ctx context.Context) error {
				_, err := l.c.Exec(ctx, "select 1")
				return err
			})
			require.ErrorIs(t, err, cluster.ErrNoNode)
			requireUncounted(t, l, log, "NoNode")
		})
	})
}

func TestAttemptTimeoutIsLoggedAsSuch(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		log := newDebugLog()
		l.c.SetLogger(slog.New(log))
		_, err := l.sim.Node(1).Delay(simnode.Commands("update"), time.Second, 1)
		require.NoError(t, err)
		opts := &cluster.RetryOptions{AttemptTimeout: 150 * time.Millisecond}
		require.NoError(t, cluster.Retry(l.at(1), opts, func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, l.c, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, "update ledger set n = 1")
				return err
			})
		}))
		records := log.with(retryMessage)
		require.Len(t, records, 1)
		require.Equal(t, "AttemptTimeout", records[0].attrs["kind"])
	})
}

// retryOnce runs a statement whose first attempt fails.
func (l *native) retryOnce() {
	_, err := l.sim.Node(1).Fail(simnode.Commands("select 17"), "40001", 1)
	require.NoError(l.t, err)
	exec(l.at(1), l.t, l.c, "select 17")
}

func TestDebugLevelMayChange(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		log := newDebugLog()
		l.c.SetLogger(slog.New(log))
		for i, level := range []slog.Level{slog.LevelInfo, slog.LevelDebug, slog.LevelInfo} {
			log.level.Set(level)
			l.retryOnce()
			require.Len(t, log.with(retryMessage), min(i, 1))
		}
		require.Equal(t, 3, retriesOf(l.c))
	})
}

type panickingLog struct{ *debugLog }

func (l panickingLog) Handle(ctx context.Context, r slog.Record) error {
	_ = l.debugLog.Handle(ctx, r)
	if r.Level == slog.LevelDebug {
		panic("in the handler")
	}
	return nil
}

// The handler panics at each record, which must end neither an operation nor the monitor.
func TestBreakerChangesAreLogged(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		log, node := newDebugLog(), l.sim.Node(1)
		l.c.SetLogger(slog.New(panickingLog{log}))
		breaker := func() health.BreakerState {
			virtualtime.Sleep(100 * time.Millisecond) // two ticks of the monitor
			synctest.Wait()
			return l.c.Stats().Nodes[0].Breaker
		}
		fail := func() {
			_, err := node.CutBefore(simnode.Commands("update"), 1)
			require.NoError(t, err)
			_, err = l.c.Exec(l.at(1), "update ledger set n = 1")
			require.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err))
		}
		for range 5 {
			require.Equal(t, health.BreakerClosed, breaker())
			fail()
		}
		require.Equal(t, health.BreakerOpen, breaker())
		virtualtime.Sleep(time.Second)
		require.Equal(t, health.BreakerHalfOpen, breaker())
		fail()
		require.Equal(t, health.BreakerOpen, breaker())
		virtualtime.Sleep(time.Second)
		for range 3 {
			require.Equal(t, health.BreakerHalfOpen, breaker())
			exec(l.at(1), t, l.c, "select 1")
		}
		require.Equal(t, health.BreakerClosed, breaker())

		var changes []string
		records := log.with(breakerMessage)
		for _, r := range records {
			assert.Equal(t, node.Addr(), r.attrs["node"])
			changes = append(changes, fmt.Sprint(r.attrs["from"], " to ", r.attrs["to"]))
		}
		require.Equal(t, []string{"closed to open", "open to half-open", "half-open to open", "open to half-open", "half-open to closed"}, changes)
		assert.InDelta(t, time.Second, records[1].at.Sub(records[0].at), float64(50*time.Millisecond))

		l.retryOnce()
		assert.Len(t, log.with(retryMessage), 1)
	})
}

// An operation that fails at once can end the half-open state between two ticks of the monitor.
func TestShortBreakerStatesAreLogged(t *testing.T) {
	inLedger(t, "", func(t *testing.T, l *native) {
		log := newDebugLog()
		config, err := cluster.ParseConfig(l.sim.DSN())
		require.NoError(t, err)
		config.Nodes = config.Nodes[:1] // a single node gets work although its breaker is open
		config.DialFunc, config.Logger = l.sim.Dial, slog.New(log)
		c, err := cluster.Open(t.Context(), config)
		require.NoError(t, err)
		defer c.Close()
		_, err = l.sim.Node(1).CutBefore(simnode.Commands("update"), 1000)
		require.NoError(t, err)
		for end := time.Now().Add(2500 * time.Millisecond); time.Now().Before(end); virtualtime.Sleep(10 * time.Millisecond) {
			_, err := c.Exec(t.Context(), "update ledger set n = 1")
			require.Error(t, err)
		}
		virtualtime.Sleep(100 * time.Millisecond)
		var states []string
		for _, r := range log.with(breakerMessage) {
			states = append(states, r.attrs["to"])
		}
		require.Equal(t, []string{"open", "half-open", "open", "half-open", "open"}, states)
	})
}

func TestNoDebugRecordsWithoutLogger(t *testing.T) {
	log, previous := newDebugLog(), slog.Default()
	slog.SetDefault(slog.New(log))
	defer slog.SetDefault(previous)
	inLedger(t, "", func(t *testing.T, l *native) {
		l.retryOnce()
		require.Equal(t, 1, retriesOf(l.c))
	})
	assert.Empty(t, log.with(retryMessage))
}

// TestDebugRecordsAreFreeAtInfo covers retries. A whole retry has no fixed count, because the
// simulator allocates during its random backoff.
func TestLoggerAtInfoAddsNoAllocations(t *testing.T) {
	if longtest.Race {
		t.Skip("sync.Pool drops values at random under the race detector")
	}
	// The simulator and the probes allocate in this process too, so the cheapest run counts.
	fewest := func(log *slog.Logger) float64 {
		least := math.Inf(1)
		inLedger(t, "", func(t *testing.T, l *native) {
			l.c.SetLogger(log)
			for range 30 {
				least = min(least, testing.AllocsPerRun(1, func() { exec(l.at(1), t, l.c, "select 17") }))
			}
		})
		return least
	}
	log := newDebugLog()
	log.level.Set(slog.LevelInfo)
	assert.Equal(t, fewest(nil), fewest(slog.New(log)))
}
