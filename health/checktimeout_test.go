package health

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// logIn records a successful login of the given duration.
func logIn(p *Pulse, takes time.Duration) {
	ended := p.Login()
	time.Sleep(takes)
	ended(true)
}

// A login that waited for a cold start, a password or the end of an outage does not
// delay the cut when the node freezes later.
func TestFrozenAfterSlowLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, checkers := newRigWithChecks(t, 3)
		defer r.monitor.Close()
		logIn(r.pulses[1], 5*time.Second)
		time.Sleep(time.Second)
		assert.Equal(t, Up, r.state(1))
		checkers[1].hangs.Store(true)
		r.nodes[1].set(frozen, 0)
		assert.LessOrEqual(t, r.wait(1, Down, time.Minute), DefaultProbeInterval+CutFloor)
	})
}

// A slow login causes no check while its node is unused. A slow check is repeated only after a pause.
func TestChecksAfterSlowLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks atomic.Int64
		var used atomic.Bool
		pulse := NewPulse()
		pulse.CheckBy(func(context.Context) error {
			if checks.Add(1) == 1 {
				time.Sleep(minCheckTimeout)
			}
			return nil
		})
		node := newFakeNode().watch("a", pulse)
		node.Unused = func() bool { return !used.Load() }
		m := NewMonitor(Config{Nodes: []Node{node}})
		m.Start()
		defer m.Close()
		logIn(pulse, time.Second)
		time.Sleep(time.Minute)
		assert.Zero(t, checks.Load())
		used.Store(true)
		time.Sleep(minCheckTimeout + calibrationPause)
		assert.EqualValues(t, 1, checks.Load())
		time.Sleep(time.Minute)
		assert.EqualValues(t, 2, checks.Load())
	})
}

// Liveness checks do not delay the cut, even if round-trip times vary widely.
func TestFrozenAfterUnevenRoundTrips(t *testing.T) {
	cutAfter := func(checked bool) (took time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			var d fakeCheck
			r := newRigWith(t, 3, func(p *Pulse) {
				if checked {
					p.CheckBy(d.check)
				}
			})
			defer r.monitor.Close()
			for range 4 {
				for _, latency := range []time.Duration{140 * ms, ms} {
					r.nodes[1].set(healthy, latency)
					time.Sleep(700 * ms)
				}
			}
			d.hangs.Store(true)
			r.nodes[1].set(frozen, 0)
			r.wait(1, Down, time.Minute)
			took = time.Since(r.pulses[1].Last())
		})
		return took
	}
	assert.LessOrEqual(t, cutAfter(true), cutAfter(false)+3*tickInterval)
}

// The node sends its last byte during a liveness check that never ends.
func TestFrozenDuringCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, checkers := newRigWithChecks(t, 3)
		defer r.monitor.Close()
		checkers[1].hangs.Store(true)
		r.nodes[1].set(frozen, 0)
		r.wait(1, Suspect, time.Second)
		time.Sleep(10 * ms)
		r.pulses[1].Touch()
		assert.Less(t, r.wait(1, Down, time.Minute), time.Second)
	})
}

// A busy node is not cut off, even if every connection to it is slow.
func TestBusyBehindSlowConnections(t *testing.T) {
	for _, calm := range []time.Duration{0, time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var checks atomic.Int64
			r := newRigWith(t, 3, func(p *Pulse) {
				p.CheckBy(func(ctx context.Context) error {
					checks.Add(1)
					select {
					case <-time.After(900 * ms):
					case <-ctx.Done():
					}
					return ctx.Err()
				})
			})
			defer r.monitor.Close()
			logIn(r.pulses[1], time.Second)
			time.Sleep(calm)
			assert.LessOrEqual(t, checks.Load(), int64(3))
			assert.Equal(t, Up, r.state(1))
			r.nodes[1].set(frozen, 0) // Only its probes hang.
			time.Sleep(time.Minute)
			assert.Zero(t, r.nodes[1].cutCount())
		})
	}
}

// A login that waited for the end of an outage does not change LoginTook.
func TestLoginAcrossOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPulse()
		logIn(p, 5*ms)
		logIn(p, 8*time.Second)
		assert.Equal(t, 5*ms, p.LoginTook())
	})
}

// The time that the client itself delayed a login is not part of the connect time.
func TestConnectTimeExcludesClientDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		until := time.Now().Add(time.Second)
		n := newMonitoredNode(t.Context(), 0, Node{Held: func() time.Time { return until }})
		logIn(n.Pulse, time.Second+5*ms)
		assert.Equal(t, 5*ms, n.connectTime())
	})
}
