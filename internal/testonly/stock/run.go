package stock

import (
	"context"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// Site is a cell's running deployment, with the objects of [Schema]. Its methods fail the test on an error.
type Site interface {
	// Expose returns the hosts for a program's data source name, and its dialer or nil. Each program gets
	// proxies and poolers of its own, so that one can't use up the other's connections.
	Expose(Driver) (hosts string, dial cluster.DialFunc)
	// AwaitWorstMoment returns when a failure of the primary would take longest to be noticed.
	AwaitWorstMoment()
	// Kill ends the primary's processes.
	Kill()
	// Disconnect drops all packets of the primary's machine, and returns the sessions that Anywriter has there.
	Disconnect() (sessions int)
	// Shutdown begins a switchover, and returns when the primary has ended its sessions.
	Shutdown() (at time.Time)
	// Drain drains the primary, and then calls shutdown.
	Drain(shutdown func())
	// Recover returns once the deployment has a primary again. Its proxies may need longer.
	Recover()
	// Stored returns the ID of each row that the primary has.
	Stored() []int64
}

const (
	// warmUp is how long the load runs before the fault, so that each client has several connections.
	warmUp = 3 * time.Second
	// recoveryTimeout is how long a client may take to find the new primary. PgBouncer can need 30 s of that.
	recoveryTimeout = 60 * time.Second
	// aftermath is how long the load goes on after that. HAProxy ends the old primary's sessions up to 9 s late.
	aftermath = 10 * time.Second
	// longestWait is how long a call may still wait after new ones succeed.
	longestWait = 30 * time.Second
)

// Run plays a cell's fault under the load of a program for each driver, logs their figures, and judges the
// program of Anywriter. It runs in real and in virtual time.
func Run(t *testing.T, cell Cell, site Site, drivers ...Driver) {
	r := &run{t: t, site: site, start: time.Now()}
	var lastID atomic.Int64
	for _, d := range drivers {
		hosts, dial := site.Expose(d)
		l := &load{clients: d.open(t, cell, hosts, dial), start: r.start, lastID: &lastID}
		r.awaitFirstCalls(l)
		r.loads = append(r.loads, l)
	}
	histories := r.record(cell)
	stored := map[int64]int{}
	for _, id := range site.Stored() {
		stored[id]++
	}
	for i, h := range histories {
		h.stored = stored
		t.Logf("figures of %s with %s: %s", cell, drivers[i], h.figures())
		if drivers[i] == Anywriter {
			for _, finding := range h.judge() {
				t.Error(finding)
			}
		}
	}
}

// run is one run of a cell.
type run struct {
	t     *testing.T
	site  Site
	start time.Time
	loads []*load
}

// awaitFirstCalls waits until a program has connected, as a service does at its start.
func (r *run) awaitFirstCalls(l *load) {
	ctx, cancel := context.WithTimeout(r.t.Context(), recoveryTimeout)
	defer cancel()
	for _, c := range l.clients {
		var err error
		r.await(recoveryTimeout, func() bool {
			err = c.write(ctx, 0)
			return err == nil
		})
		require.NoError(r.t, err, "before the fault")
	}
}

// record runs the loads through the fault, and returns a history for each.
func (r *run) record(cell Cell) (histories []history) {
	ctx, cancel := context.WithCancel(context.Background())
	stopCh := make(chan struct{})
	var beginning sync.WaitGroup
	stop := sync.OnceFunc(func() {
		close(stopCh)
		beginning.Wait()
	})
	defer func() {
		stop()
		cancel()
		for _, l := range r.loads {
			l.running.Wait()
		}
	}()
	for _, l := range r.loads {
		beginning.Go(func() { l.run(ctx, stopCh) }) // ends with stop
	}

	longtest.Elapse(r.t, warmUp)
	if !cell.Fault.IsPlanned() {
		r.site.AwaitWorstMoment()
	}
	struck := make(chan struct{})
	if cell.FullPool {
		r.fillPools(ctx, struck)
	}
	fault := r.strike(cell.Fault)
	close(struck)
	r.site.Recover()
	r.await(recoveryTimeout, func() bool { return r.allWriteSince(fault.ended) })
	longtest.Elapse(r.t, aftermath)
	stop()
	if !r.await(longestWait, r.allReturned) {
		r.logGoroutines()
	}
	for _, l := range r.loads {
		histories = append(histories, history{cell: cell, fault: fault, calls: l.snapshot(), end: time.Since(r.start)})
	}
	return histories
}

// fillPools returns when every connection is in a transaction that waits for release.
func (r *run) fillPools(ctx context.Context, release <-chan struct{}) {
	for _, l := range r.loads {
		require.True(r.t, r.await(recoveryTimeout, l.fill(ctx, release)), "the pools didn't fill")
	}
}

func (r *run) strike(f Fault) strike {
	s := strike{began: time.Since(r.start)}
	shutdown := func() { s.ended = r.site.Shutdown().Sub(r.start) }
	switch f {
	case Kill:
		r.site.Kill()
		s.ended = time.Since(r.start)
	case LostMachine:
		s.silentSessions = r.site.Disconnect()
		s.ended = time.Since(r.start)
		r.site.Kill()
	case Switchover:
		shutdown()
	case Drained:
		r.site.Drain(shutdown)
	}
	return s
}

func (r *run) allWriteSince(since time.Duration) bool {
	for _, l := range r.loads {
		calls := l.snapshot()
		for _, client := range clientNames {
			if _, ok := firstWriteSince(calls, client, since); !ok {
				return false
			}
		}
	}
	return true
}

func (r *run) allReturned() bool {
	return !slices.ContainsFunc(r.loads, func(l *load) bool { return slices.ContainsFunc(l.snapshot(), call.isWaiting) })
}

// await reports whether a condition has come true in time.
func (r *run) await(timeout time.Duration, done func() bool) bool {
	deadline := time.Now().Add(timeout)
	for ticks := time.Tick(250 * time.Millisecond); !done(); <-ticks {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// logGoroutines shows where calls hang, if the test fails.
func (r *run) logGoroutines() {
	var stacks strings.Builder
	require.NoError(r.t, pprof.Lookup("goroutine").WriteTo(&stacks, 1))
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Log("when the run ended:", stacks.String())
		}
	})
}
