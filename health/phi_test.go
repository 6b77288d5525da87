package health

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func detectorWith(samples ...time.Duration) phiDetector {
	var d phiDetector
	for _, s := range samples {
		d = d.Observe(s)
	}
	return d
}

func repeat(d time.Duration, n int) []time.Duration {
	out := make([]time.Duration, n)
	for i := range out {
		out[i] = d
	}
	return out
}

func TestPhi(t *testing.T) {
	d := detectorWith(repeat(100*ms, window)...)
	assert.InDelta(t, 0.30103, d.Phi(100*ms), 1e-4, "half of all answers come after the mean")
	assert.InDelta(t, 0.7994, d.Phi(125*ms), 1e-3, "one deviation later: 15.87 %")
	assert.InDelta(t, 1.6430, d.Phi(150*ms), 1e-3, "two deviations later: 2.275 %")
	last := -1.0
	for s := time.Duration(0); s < 10*time.Second; s += 10 * ms {
		phi := d.Phi(s)
		require.GreaterOrEqual(t, phi, last, "at %v", s)
		require.LessOrEqual(t, phi, 300.0)
		last = phi
	}
	assert.InDelta(t, cutPhi, d.Phi(d.silenceAt(cutPhi)), 1e-3, "silenceAt is the inverse of Phi")
	assert.InDelta(t, suspectPhi, d.Phi(d.silenceAt(suspectPhi)), 1e-3)
}

func TestThresholds(t *testing.T) {
	for name, c := range map[string]struct {
		d            phiDetector
		suspect, cut time.Duration
	}{
		"nothing known":        {phiDetector{}, suspectFloor, CutFloor},
		"fast":                 {detectorWith(repeat(ms/5, 100)...), suspectFloor, CutFloor},
		"200 ms":               {detectorWith(repeat(200*ms, 100)...), 354 * ms, 480 * ms},
		"became 200 ms slow":   {detectorWith(append(repeat(ms, 100), 200*ms, 200*ms)...), 229 * ms, CutFloor},
		"slow beyond measure":  {detectorWith(repeat(5*time.Second, 20)...), Ceiling / 2, Ceiling},
		"negative round trips": {detectorWith(repeat(-time.Second, 20)...), suspectFloor, CutFloor},
	} {
		t.Run(name, func(t *testing.T) {
			assert.InDelta(t, c.suspect.Seconds(), c.d.SuspectAfter().Seconds(), 0.002)
			assert.InDelta(t, c.cut.Seconds(), c.d.CutAfter().Seconds(), 0.002)
		})
	}
	assert.Zero(t, phiDetector{}.Mean())
	assert.Equal(t, 2*ms, detectorWith(ms, 3*ms).Mean())
}

func TestJudge(t *testing.T) {
	fast := detectorWith(repeat(ms, window)...)
	good := silenceFacts{Nodes: 3, OthersServing: 2, OtherAnswered: true}
	for name, c := range map[string]struct {
		silence time.Duration
		outlook silenceFacts
		want    judgement
	}{
		"short":                               {149 * ms, good, judgedWait},
		"late":                                {150 * ms, good, judgedLate},
		"nearly cut":                          {399 * ms, good, judgedLate},
		"cut":                                 {400 * ms, good, judgedFrozen},
		"no peer answered":                    {1999 * ms, silenceFacts{Nodes: 3, OthersServing: 2}, judgedLate},
		"fewer than half would stay":          {1999 * ms, silenceFacts{Nodes: 3, OthersServing: 1, OtherAnswered: true}, judgedLate},
		"half would stay":                     {400 * ms, silenceFacts{Nodes: 2, OthersServing: 1, OtherAnswered: true}, judgedFrozen},
		"half of four":                        {400 * ms, silenceFacts{Nodes: 4, OthersServing: 2, OtherAnswered: true}, judgedFrozen},
		"less than half of five":              {400 * ms, silenceFacts{Nodes: 5, OthersServing: 2, OtherAnswered: true}, judgedLate},
		"one node":                            {1999 * ms, silenceFacts{Nodes: 1}, judgedLate},
		"one node, ceiling":                   {2000 * ms, silenceFacts{Nodes: 1}, judgedFrozen},
		"ceiling, no peer answered":           {2000 * ms, silenceFacts{Nodes: 3, OthersServing: 2}, judgedFrozen},
		"ceiling, fewer than half would stay": {2000 * ms, silenceFacts{Nodes: 3, OtherAnswered: true}, judgedFrozen},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, c.want, judgeSilence(c.silence, fast, c.outlook))
		})
	}
}

func TestNextCheckIsAlwaysAhead(t *testing.T) {
	d := detectorWith(repeat(ms, window)...)
	assert.Equal(t, suspectFloor, nextCheckAt(0, d))
	assert.Equal(t, CutFloor, nextCheckAt(suspectFloor, d))
	assert.Equal(t, Ceiling, nextCheckAt(CutFloor, d))
	for s := time.Duration(0); s < 5*time.Second; s += ms {
		require.Greater(t, nextCheckAt(s, d), s)
	}
}

func TestWeight(t *testing.T) {
	assert.InDelta(t, minWeight, slowStartWeight(0), 1e-9)
	assert.InDelta(t, 0.5, slowStartWeight(RampDuration/2), 1e-9)
	assert.InDelta(t, 1.0, slowStartWeight(RampDuration), 1e-9)
	assert.InDelta(t, 1.0, slowStartWeight(time.Hour), 1e-9)
}

func TestPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPulse()
		assert.True(t, p.Last().IsZero())
		p.Touch() // also at the very moment of its creation
		assert.True(t, p.Last().Equal(time.Now()))
		time.Sleep(time.Microsecond)
		sockets := make(map[*Beat]bool)
		for range 2 * len(p.beats) {
			sockets[p.Beat()] = true
		}
		assert.Len(t, sockets, len(p.beats), "all are used")
		for b := range sockets {
			time.Sleep(time.Nanosecond)
			assert.Equal(t, time.Since(p.Base()), b.Touch())
			assert.Zero(t, time.Since(p.Last()), "the last of any")
		}
		time.Sleep(time.Second)
		assert.Equal(t, time.Second, time.Since(p.Last()))
	})
}

func TestBreaker(t *testing.T) {
	report := func(t *testing.T, b *Breaker, r BreakerResult, n int) {
		t.Helper()
		for range n {
			done, ok := b.Allow()
			require.True(t, ok)
			done(r)
		}
	}
	t.Run("failures in a row", func(t *testing.T) {
		b := NewBreaker("n")
		report(t, b, BreakerFailure, breakerConsecutive-1)
		report(t, b, BreakerSuccess, 1)
		report(t, b, BreakerFailure, breakerConsecutive-1)
		assert.Equal(t, BreakerClosed, b.State())
		assert.False(t, b.Changed())
		report(t, b, BreakerFailure, 1)
		assert.Equal(t, BreakerOpen, b.State())
		assert.True(t, b.Changed())
		assert.False(t, b.Changed())
		_, ok := b.Allow()
		assert.False(t, ok)
	})
	t.Run("half of many", func(t *testing.T) {
		b := NewBreaker("n")
		for range breakerMinRequests/2 - 1 {
			report(t, b, BreakerSuccess, 1)
			report(t, b, BreakerFailure, 1)
		}
		assert.Equal(t, BreakerClosed, b.State())
		report(t, b, BreakerSuccess, 1)
		report(t, b, BreakerFailure, 1)
		assert.Equal(t, BreakerOpen, b.State())
	})
	t.Run("callers that give up say nothing", func(t *testing.T) {
		b := NewBreaker("n")
		report(t, b, BreakerFailure, breakerConsecutive-1)
		report(t, b, BreakerIgnore, 100)
		assert.Equal(t, BreakerClosed, b.State())
		report(t, b, BreakerFailure, 1)
		assert.Equal(t, BreakerOpen, b.State())
	})
	t.Run("half-open is bounded", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := NewBreaker("n")
			report(t, b, BreakerFailure, breakerConsecutive)
			time.Sleep(breakerOpenTimeout + ms)
			assert.Equal(t, BreakerHalfOpen, b.State())
			var trials []func(BreakerResult)
			for range breakerTrials {
				done, ok := b.Allow()
				require.True(t, ok)
				trials = append(trials, done)
			}
			_, ok := b.Allow()
			assert.False(t, ok, "no more than the trials")
			trials[0](BreakerIgnore) // gives its place back
			done, ok := b.Allow()
			require.True(t, ok)
			trials[0] = done
			for _, done := range trials {
				done(BreakerSuccess)
			}
			assert.Equal(t, BreakerClosed, b.State())
		})
	})
	t.Run("slow trials are no failures", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := NewBreaker("n")
			report(t, b, BreakerFailure, breakerConsecutive)
			time.Sleep(breakerOpenTimeout + ms)
			var trials []func(BreakerResult)
			for range breakerTrials {
				done, ok := b.Allow()
				require.True(t, ok)
				trials = append(trials, done)
			}
			trials[0](BreakerSuccess)
			time.Sleep(breakerTrialTimeout - ms)
			synctest.Wait()
			assert.Equal(t, BreakerHalfOpen, b.State())
			time.Sleep(2 * ms)
			assert.Equal(t, BreakerClosed, b.State())
			trials[1](BreakerSuccess)
			report(t, b, BreakerFailure, breakerConsecutive-1)
			assert.Equal(t, BreakerClosed, b.State())
			trials[2](BreakerFailure)
			assert.Equal(t, BreakerOpen, b.State(), "it counts, however late")
		})
	})
	t.Run("concurrent use", func(t *testing.T) {
		b := NewBreaker("n")
		var wg sync.WaitGroup
		for i := range 8 {
			wg.Go(func() { // ends after its loop
				for range 200 {
					if done, ok := b.Allow(); ok {
						done(BreakerResult(i % 3))
					}
					b.State()
					b.Changed()
				}
			})
		}
		wg.Wait()
	})
}

// recordChanges records n changes that go round the three states, and returns them.
func recordChanges(b *Breaker, n int) (all []breakerChange) {
	states := []gobreaker.State{gobreaker.StateClosed, gobreaker.StateOpen, gobreaker.StateHalfOpen}
	for i := range n {
		from, to := states[i%3], states[(i+1)%3]
		b.recordChange("n", from, to)
		all = append(all, breakerChange{breakerStateOf(from), breakerStateOf(to)})
	}
	return all
}

func TestStalledMonitorGetsTheLatestChanges(t *testing.T) {
	const changes = 40
	b := NewBreaker("n")
	all := recordChanges(b, changes)
	assert.True(t, b.Changed(), "it takes nothing from the monitor")
	var reported []breakerChange
	for range 2 {
		b.reportChanges(func(from, to BreakerState) { reported = append(reported, breakerChange{from, to}) })
	}
	assert.Equal(t, all[changes-maxBreakerChanges:], reported)
}

// While the first of three reports stalls, so many changes follow that the other two are dropped.
func TestChangesDuringAStalledReportComeInOrder(t *testing.T) {
	b := NewBreaker("n")
	first := recordChanges(b, 3)[0]
	var later, reported []breakerChange
	for range 2 {
		b.reportChanges(func(from, to BreakerState) {
			if reported == nil {
				later = recordChanges(b, maxBreakerChanges)
			}
			reported = append(reported, breakerChange{from, to})
		})
	}
	assert.Equal(t, append([]breakerChange{first}, later...), reported)
}
