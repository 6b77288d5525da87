package health

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The client delays a probe for longer than Ceiling, and then the node freezes. Only the
// freeze counts as silence.
func TestClientDelayIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hold = 5 * time.Second
		began := time.Now()
		var frozen atomic.Bool
		held := func() time.Time { // until the end of the hold, and never again
			if now := time.Now(); now.Before(began.Add(hold)) {
				return now
			}
			return began.Add(hold)
		}
		m := NewMonitor(Config{Nodes: []Node{
			{Name: "a", Held: held, Probe: func(ctx context.Context) error {
				wait := time.After(time.Until(began.Add(hold + time.Millisecond)))
				if frozen.Load() {
					wait = nil
				}
				select {
				case <-wait:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}},
			{Name: "b", Probe: func(context.Context) error { return nil }},
		}, Seed: 1})
		m.Start()
		defer m.Close()
		time.Sleep(hold - time.Millisecond)
		synctest.Wait()
		assert.Equal(t, Unknown, m.View().Reports[0].State)
		assert.Zero(t, m.View().Reports[0].Cuts)
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		assert.Equal(t, Up, m.View().Reports[0].State)
		assert.Less(t, m.View().Reports[0].RoundTrip, 100*time.Millisecond, "the hold isn't the node's")
		frozen.Store(true)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		assert.Equal(t, Down, m.View().Reports[0].State)
	})
}

// Repeated stalls of the process count against no node, but a probe whose response is lost
// is aborted in the end. One long stall aborts no probe. The test sets the clock itself,
// because virtual time cannot jump.
func TestOverdueProbeIsAborted(t *testing.T) {
	for name, c := range map[string]struct{ step, within time.Duration }{
		"again and again": {300 * time.Millisecond, 10 * time.Second},
		"once":            {time.Hour, 0},
	} {
		m := NewMonitor(Config{Nodes: []Node{{Name: "a"}, {Name: "b"}}})
		began := time.Now()
		now, n := began, m.nodes[0]
		for _, n := range m.nodes {
			n.machine = stateMachine{State: Up}
			n.beginProbe(now, 0)
		}
		m.clock.lastWake = now
		for m.clock.expectedWake = now.Add(tickInterval); !n.probe.aborted && now.Sub(began) < time.Minute; m.clock.expectedWake = now.Add(tickInterval) {
			now = now.Add(c.step)
			m.detectStall(now)
			m.advance(now)
		}
		assert.Equal(t, c.within > 0, n.probe.aborted, name)
		if c.within > 0 {
			assert.Less(t, now.Sub(began), c.within, name)
			assert.GreaterOrEqual(t, now.Sub(began), 2*Ceiling, name)
		}
		assert.Equal(t, Up, n.machine.State, name)
		assert.Positive(t, m.clock.stalls, name)
		m.Close()
	}
}

// The silence that an upload explains doesn't begin again with the next probe.
func TestUploadExplainsOneSilence(t *testing.T) {
	for name, probeTimeout := range map[string]time.Duration{"the monitor aborts the probe": time.Hour, "logins time out": 4 * time.Second} {
		for _, lastData := range []time.Duration{0, 300 * time.Millisecond, 2 * time.Second, 29 * time.Second} {
			t.Run(fmt.Sprint(name, "/", lastData), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f, pulse := newFakeNode(), NewPulse()
					node := f.watch("a", pulse)
					node.UploadBytes = func() int64 { return 4_000_000 }
					node.Intact = func() bool { return true }
					node.Probe = func(ctx context.Context) error {
						ctx, cancel := context.WithTimeout(ctx, probeTimeout)
						defer cancel()
						return f.probe(ctx)
					}
					m := NewMonitor(Config{Nodes: []Node{node, newFakeNode().watch("b", nil), newFakeNode().watch("c", nil)}, Seed: 1})
					m.Start()
					defer m.Close()
					time.Sleep(time.Second)
					f.set(frozen, 0)
					time.Sleep(lastData)
					pulse.Touch()
					time.Sleep(maxUploadSilence - time.Millisecond)
					require.Zero(t, f.cutCount())
					time.Sleep(time.Second)
					require.Equal(t, 1, f.cutCount())
					f.set(healthy, 100*time.Millisecond)
					time.Sleep(2 * time.Second)
					require.True(t, m.View().Reports[0].State.Serving())
				})
			})
		}
	}
}

// Data that arrives microseconds after a refused dial or a broken connection proves that
// the node is alive.
func TestAliveWithinMicroseconds(t *testing.T) {
	for _, kind := range []Kind{EventRefused, EventReset} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				defer r.monitor.Close()
				socket := r.pulses[1].Beat()
				for range 2 {
					for range 10 {
						socket.Touch()
						time.Sleep(10 * time.Microsecond)
					}
					began := time.Now()
					time.Sleep(10 * time.Microsecond)
					socket.Touch()
					r.monitor.Observe(1, kind, began)
					synctest.Wait()
				}
				require.NotEqual(t, Down, r.state(1))
				require.Zero(t, r.nodes[1].cutCount())
			})
		})
	}
}
