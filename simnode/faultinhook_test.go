package simnode_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const insertRow = "insert into t values (2)"

// hookPlaces has, for each call of a Set, a Set that calls f there. isCommitted is about insertRow at that call.
var hookPlaces = map[string]struct {
	set         func(f func()) hook.Set
	isCommitted bool
}{
	"Arrive": {func(f func()) hook.Set { return hook.Set{Arrive: func(context.Context, hook.Session, string) { f() }} }, false},
	"Before": {func(f func()) hook.Set {
		return hook.Set{Before: func(context.Context, hook.Statement) hook.Action { f(); return hook.Action{} }}
	}, false},
	"BeforeCommit": {func(f func()) hook.Set {
		return hook.Set{BeforeCommit: func(context.Context, hook.Session) hook.Action { f(); return hook.Action{} }}
	}, false},
	"AfterCommit": {func(f func()) hook.Set {
		return hook.Set{AfterCommit: func(hook.Session, hook.Commit) hook.Action { f(); return hook.Action{} }}
	}, true},
	"After": {func(f func()) hook.Set { return hook.Set{After: func(hook.Statement, hook.Result) { f() }} }, true},
	"Idle":  {func(f func()) hook.Set { return hook.Set{Idle: func(hook.Session, hook.Status) { f() }} }, true},
}

// interceptOnce calls f at the first call of a place. The result waits until f has returned.
func interceptOnce(sim *simnode.Sim, place string, f func()) (wait func()) {
	done := make(chan struct{})
	sim.Intercept(hookPlaces[place].set(sync.OnceFunc(func() {
		defer close(done)
		f()
	})))
	return func() { <-done }
}

func TestKillInAHook(t *testing.T) {
	for name, place := range hookPlaces {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				conn, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, conn, "select pg_advisory_lock(7)")
				wait := interceptOnce(sim, name, func() {
					began := time.Now()
					sim.Node(1).Kill()
					assert.Zero(t, time.Since(began))
				})
				_, err := conn.Exec(t.Context(), insertRow)
				require.Error(t, err)
				require.True(t, conn.IsClosed())
				wait()
				require.Equal(t, simnode.StateKilled, sim.Node(1).Status().State)
				require.Equal(t, place.isCommitted, simbed.Ask(t, other, "select count(*) from t") == 2)
				simbed.Exec(t, other, "select pg_advisory_lock(7)")
				require.NoError(t, sim.EndFaults(t.Context()))
				simbed.Exec(t, simbed.Connect(t, sim, 1), "insert into t values (3)")
			})
		})
	}
}

func TestKillInTheHooksOfASession(t *testing.T) {
	for name, set := range map[string]func(kill func(hook.Session)) hook.Set{
		"Open": func(kill func(hook.Session)) hook.Set { return hook.Set{Open: kill} },
		"Wait": func(kill func(hook.Session)) hook.Set { return hook.Set{Wait: kill} },
		"Close": func(kill func(hook.Session)) hook.Set {
			return hook.Set{Close: func(s hook.Session, _ hook.End) { kill(s) }}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				simbed.Exec(t, simbed.Connect(t, sim, 2), "select pg_advisory_lock(7)")
				killed := make(chan struct{})
				kill := sync.OnceFunc(func() {
					sim.Node(1).Kill()
					close(killed)
				})
				sim.Intercept(set(func(hook.Session) { kill() }))
				if conn, err := simbed.Open(sim, 1); err == nil {
					_, err = conn.Exec(t.Context(), "set lock_timeout = '1s'; select pg_advisory_lock(7)")
					require.Error(t, err)
					_ = conn.Close(t.Context()) // it may be reset
				}
				<-killed
			})
		})
	}
}

func TestOtherFaultsInAHook(t *testing.T) {
	for name, test := range map[string]struct {
		cfg   simnode.Config
		fault func(context.Context, *simnode.Sim) error
		// code is that of the statement's error, if the server sends one.
		code string
	}{
		"Kill and its Undo": {fault: func(ctx context.Context, sim *simnode.Sim) error {
			sim.Node(1).Kill()()
			return sim.WaitReady(ctx)
		}},
		"Drain": {code: "57P01", fault: func(ctx context.Context, sim *simnode.Sim) error {
			_, err := sim.Node(1).Drain(ctx)
			return err
		}},
		"Freeze and Kill": {fault: func(_ context.Context, sim *simnode.Sim) error {
			sim.Node(1).Freeze()
			sim.Node(1).Kill()
			return nil
		}},
		"RemoveNode": {fault: func(ctx context.Context, sim *simnode.Sim) error { return sim.RemoveNode(ctx, 1) }},
		"Failover": {cfg: simnode.Config{SingleWriter: true}, fault: func(ctx context.Context, sim *simnode.Sim) error {
			return sim.Failover(ctx)
		}},
		"Close": {fault: func(_ context.Context, sim *simnode.Sim) error { return errors.Join(sim.Close(), sim.Close()) }},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, test.cfg, func(t *testing.T, sim *simnode.Sim) {
				conn := simbed.Connect(t, sim, 1)
				wait := interceptOnce(sim, "Before", func() { assert.NoError(t, test.fault(t.Context(), sim)) })
				_, err := conn.Exec(t.Context(), insertRow)
				require.Error(t, err)
				if wait(); test.code != "" {
					simbed.ServerError(t, err, test.code)
				}
			})
		})
	}
}

// Each node has two sessions in a hook, which kill their own node and the other one.
func TestHooksKillEachOthersNodes(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		nodes := []int{1, 1, 2, 2}
		var arrived, killed, clients sync.WaitGroup
		arrived.Add(len(nodes))
		killed.Add(len(nodes))
		sim.Intercept(hook.Set{After: func(s hook.Statement, _ hook.Result) {
			defer killed.Done()
			arrived.Done()
			arrived.Wait()
			sim.Node(3 - s.Node).Kill()
			sim.Node(s.Node).Kill()
		}})
		for _, node := range nodes {
			conn := simbed.Connect(t, sim, node)
			clients.Go(func() { // ends with its connection
				_, err := conn.Exec(t.Context(), "select 1")
				assert.Error(t, err)
			})
		}
		clients.Wait()
		killed.Wait()
	})
}

func TestAHookWaitsForTheTestsFault(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *simnode.Node){
		"Kill": func(_ *testing.T, n *simnode.Node) { n.Kill() },
		"Drain": func(t *testing.T, n *simnode.Node) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := n.Drain(ctx)
			require.ErrorIs(t, err, context.DeadlineExceeded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				conn, reached := simbed.Connect(t, sim, 1), make(chan struct{})
				interceptOnce(sim, "After", func() {
					reached <- struct{}{}
					<-reached
				})
				var client sync.WaitGroup
				client.Go(func() { // ends with its connection
					_, err := conn.Exec(t.Context(), "select 1")
					assert.Error(t, err)
				})
				<-reached
				fault(t, sim.Node(1))
				close(reached)
				client.Wait()
			})
		})
	}
}

func TestKillOutsideAHookWaitsForTheSessions(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Connect(t, sim, 2)
		closed := make(chan struct{}, 2) // also for the fixture's session
		sim.Intercept(hook.Set{Close: func(hook.Session, hook.End) {
			virtualtime.Sleep(time.Millisecond)
			closed <- struct{}{}
		}})
		sim.Node(2).Kill()
		require.Len(t, closed, 1)
	})
}

// The node's port must be free at once for its next process.
func TestRestartInAHookInFrontOfPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	sim, truth := overPostgres(t)
	for name, place := range hookPlaces {
		simbed.Exec(t, truth, "truncate t")
		conn := connectTo(t, toNode(sim, 1))
		wait := interceptOnce(sim, name, func() {
			sim.Node(1).Kill()
			assert.NoError(t, sim.Node(1).Start(), name)
		})
		_, err := conn.Exec(t.Context(), insertRow)
		require.Error(t, err, name)
		wait()
		simbed.Ready(t, sim)
		require.Equal(t, place.isCommitted, simbed.Ask(t, truth, "select count(*) from t") == 1, name)
	}
}
