package health

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestJudgeLiveness combines silences with the results of liveness checks.
func TestJudgeLiveness(t *testing.T) {
	fast := detectorWith(repeat(ms, window)...)
	good := silenceFacts{Nodes: 3, OthersServing: 2, OtherAnswered: true}
	for _, c := range []struct {
		silence  time.Duration
		outlook  silenceFacts
		liveness livenessResult
		want     judgement
	}{
		{149 * ms, good, livenessAsked, judgedWait},
		{150 * ms, good, livenessAsked, judgedLate},
		{time.Minute, good, livenessAsked, judgedLate},
		{time.Minute, silenceFacts{Nodes: 1}, livenessAsked, judgedLate},
		{399 * ms, good, livenessLost, judgedLate},
		{400 * ms, good, livenessLost, judgedFrozen},
		{400 * ms, silenceFacts{Nodes: 1}, livenessLost, judgedLate},
		{2000 * ms, silenceFacts{Nodes: 1}, livenessLost, judgedFrozen},
		{0, good, livenessProven, judgedBusy},
		{time.Minute, good, livenessProven, judgedBusy},
		{time.Minute, silenceFacts{Nodes: 1}, livenessProven, judgedBusy},
	} {
		c.outlook.Liveness = c.liveness
		assert.Equal(t, c.want, judgeSilence(c.silence, fast, c.outlook), "%v, %v, %+v", c.silence, c.liveness, c.outlook)
	}
}

// TestChecks covers how long a result is valid, when a check is due, and when it times out.
func TestChecks(t *testing.T) {
	active := t.Context() // This stands for a check in flight.
	at := func(after time.Duration) time.Time { return start.Add(after) }
	for name, c := range map[string]struct {
		checks       livenessChecker
		silenceEpoch time.Duration
		now          time.Duration
		state        livenessResult
		due          bool
	}{
		"none yet":             {livenessChecker{}, 0, 0, livenessAsked, true},
		"in flight":            {livenessChecker{active: active, unansweredSince: at(0)}, 0, 199 * ms, livenessAsked, false},
		"timed out":            {livenessChecker{active: active, unansweredSince: at(0)}, 0, 200 * ms, livenessLost, false},
		"process stalled":      {livenessChecker{active: active, unansweredSince: at(0)}, time.Second, 1199 * ms, livenessAsked, false},
		"failed":               {livenessChecker{unansweredSince: at(0), ended: at(10 * ms)}, 0, 59 * ms, livenessAsked, false},
		"failed, again":        {livenessChecker{unansweredSince: at(0), ended: at(10 * ms)}, 0, 60 * ms, livenessAsked, true},
		"answered":             {livenessChecker{answeredAt: at(0), ended: at(0)}, 0, checkValidity - ms, livenessProven, false},
		"answered long ago":    {livenessChecker{answeredAt: at(0), ended: at(0)}, 0, checkValidity, livenessAsked, true},
		"answered, then asked": {livenessChecker{active: active, answeredAt: at(0), unansweredSince: at(checkValidity)}, 0, checkValidity + 200*ms, livenessLost, false},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, c.state, c.checks.state(at(c.now), at(c.silenceEpoch), minCheckTimeout))
			assert.Equal(t, c.due, c.checks.due(at(c.now)))
		})
	}
}

// fakeCheck is a liveness check that succeeds at once unless hangs is set.
type fakeCheck struct {
	hangs  atomic.Bool
	checks atomic.Int64
}

func (d *fakeCheck) check(ctx context.Context) error {
	d.checks.Add(1)
	if d.hangs.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// newRigWithChecks is newRig with nodes that can be checked.
func newRigWithChecks(t *testing.T, n int) (*rig, []*fakeCheck) {
	var checkers []*fakeCheck
	r := newRigWith(t, n, func(p *Pulse) {
		d := new(fakeCheck)
		checkers = append(checkers, d)
		p.CheckBy(d.check)
	})
	return r, checkers
}

// A node whose probes hang but whose liveness checks succeed is Suspect and never cut off.
// Once it freezes, it is cut off within a second.
func TestQueuedProbes(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			r, checkers := newRigWithChecks(t, nodes)
			defer r.monitor.Close()
			require.Zero(t, checkers[0].checks.Load(), "nothing is checked that answers")
			r.nodes[0].set(frozen, 0) // Only its probes hang.
			assert.LessOrEqual(t, r.wait(0, Suspect, time.Second), 410*ms)
			before := r.monitor.View().Reports[0].Probes
			time.Sleep(time.Minute)
			synctest.Wait()
			assert.Equal(t, []any{Suspect, ReasonBusy}, []any{r.state(0), r.monitor.View().Reports[0].Reason})
			assert.Zero(t, r.nodes[0].cutCount())
			assert.LessOrEqual(t, checkers[0].checks.Load(), int64(121), "two a second")
			assert.LessOrEqual(t, r.monitor.View().Reports[0].Probes-before, uint64(5), "each has twice the time of the last")
			checkers[0].hangs.Store(true)
			bound := time.Second
			if nodes == 1 {
				bound = Ceiling + checkValidity
			}
			assert.LessOrEqual(t, r.wait(0, Down, 3*time.Second), bound)
			checkers[0].hangs.Store(false)
			r.nodes[0].set(healthy, ms)
			r.wait(0, Up, 5*time.Second)
		})
	}
}

// A frozen node is cut off as fast with a liveness check as without one.
func TestFrozenNodeWithACheck(t *testing.T) {
	for phase := range 10 {
		synctest.Test(t, func(t *testing.T) {
			r, checkers := newRigWithChecks(t, 3)
			defer r.monitor.Close()
			time.Sleep(time.Duration(phase) * 25 * ms)
			checkers[1].hangs.Store(true)
			r.nodes[1].set(frozen, 0)
			r.wait(1, Down, 700*ms)
			synctest.Wait() // the state is published before the cut
			assert.Equal(t, 1, r.nodes[1].cutCount())
			r.monitor.Remove(1)
		})
	}
}

// A liveness check that fails at once is repeated and proves nothing.
func TestFailingChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		r := newRigWith(t, 2, func(p *Pulse) {
			p.CheckBy(func(context.Context) error {
				asked.Add(1)
				return syscall.ECONNREFUSED
			})
		})
		defer r.monitor.Close()
		r.nodes[0].set(frozen, 0)
		r.wait(0, Down, 700*ms)
		assert.InDelta(t, 5, asked.Load(), 1)
	})
}

// During a slow login the node is Down but not cut off. Its first response makes it Up.
func TestSlowLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPulse()
		var cuts atomic.Int64
		logged := false
		m := NewMonitor(Config{Seed: 1, Nodes: []Node{{
			Name: "a", Pulse: p, Cut: func(Reason) { cuts.Add(1) },
			Probe: func(ctx context.Context) error {
				if !logged {
					ended := p.Login()
					defer func() { ended(logged) }()
					select {
					case <-time.After(8 * time.Second):
					case <-ctx.Done():
						return errors.New("the login was given up")
					}
				}
				logged = true
				return nil
			},
		}}})
		m.Start()
		defer m.Close()
		r := &rig{t: t, monitor: m}
		assert.InDelta(t, Ceiling.Seconds(), r.wait(0, Down, 3*time.Second).Seconds(), 0.06)
		assert.Equal(t, ReasonLate, m.View().Reports[0].Reason)
		assert.InDelta(t, 6, r.wait(0, Up, 10*time.Second).Seconds(), 0.06)
		assert.Zero(t, cuts.Load())
		assert.Zero(t, m.View().Reports[0].RoundTrip, "a login is no round trip")
	})
}
