package differential_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// TestDifferentialDistantLoad runs steady loads through pgx and through the driver, on nodes that are up
// to 300 ms away and never fail. pgx has its best node first in the list, and the driver has any order.
// The driver must complete all calls, and be about as fast as pgx with about as many sessions and logins.
func TestDifferentialDistantLoad(t *testing.T) {
	first, last := seedRange(longtest.Count(t, 1, 20, 300))
	seedsByRule := map[string][]uint64{}
	var uses excuseUses
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := generateDistantLoad(seed)
			defer time.AfterFunc(*hangFlag, func() { reportHang(fmt.Sprint(s, s.phases), s.replayCommand()) }).Stop()
			c := compareDistantLoad(t, s)
			uses.add(c.needed...)
			for rule := range c.broken {
				seedsByRule[rule] = append(seedsByRule[rule], seed)
			}
			if report := fmt.Sprintf("%v\n%s", s, strings.Join(c.log, "\n")); len(c.broken) > 0 {
				t.Errorf("%s\n%s", report, s.replayCommand())
			} else if *seedFlag != 0 {
				t.Log(report)
			}
		})
	}
	for _, rule := range slices.Sorted(maps.Keys(seedsByRule)) {
		seeds := seedsByRule[rule]
		t.Errorf("%d seeds, such as %v: %s", len(seeds), seeds[:min(len(seeds), 20)], rule)
	}
	uses.check(t, distantLoadSample, int(last-first+1))
}

// distantComparison takes pgx and the driver through a distantLoad, each in its own environment.
// Every phase begins at the same instant in both.
type distantComparison struct {
	scenario        distantLoad
	referee, driver *steadyClient
	start           time.Time
	// needed has the excuses of the first call and of each phase so far.
	needed []excuseSet
	// longPauses counts the phases so far in which unused connections had the time to close.
	longPauses int
	// log has a line for each phase so far, and one for each broken rule.
	log []string
	// broken has the broken rules.
	broken map[string]bool
}

func compareDistantLoad(t *testing.T, s distantLoad) *distantComparison {
	c := &distantComparison{scenario: s, broken: map[string]bool{}}
	synctest.Test(t, func(t *testing.T) {
		base := scenario{seed: s.seed, databaseSQL: true, program: s.program, sessionAttrs: "any"}
		c.referee = &steadyClient{env: newEnvironment(t, s.setup.nearestFirst())}
		c.referee.db = openRefereeClient(t, c.referee.env, base).(sqlClient).db
		c.driver, c.start = openSteadyDriver(t, s.setup, base), time.Now()
		completed := c.runFirstCall(t, base)
		for i := 0; i < len(s.phases) && completed; i++ {
			completed = c.runPhase(t, s.phases[i])
		}
	})
	return c
}

func openSteadyDriver(t *testing.T, s setup, base scenario) *steadyClient {
	env := newEnvironment(t, s)
	driver, err := openDriverClient(t, env, base)
	require.NoError(t, err)
	return &steadyClient{env: env, db: driver.(sqlClient).db}
}

// fail records a broken rule. The rule has the same words for similar cases, and format has the figures.
func (c *distantComparison) fail(rule, format string, args ...any) {
	c.broken[rule] = true
	c.log = append(c.log, fmt.Sprintf("  BROKEN: %s: %s", rule, fmt.Sprintf(format, args...)))
}

// runBoth runs the same work on both pools, and reports whether the driver has completed it.
func (c *distantComparison) runBoth(t *testing.T, what any, work func(*steadyClient) []loadCall) (want, got []loadCall, completed bool) {
	began := time.Now()
	var driver sync.WaitGroup
	driver.Go(func() { got = work(c.driver) }) // ends with the work
	want = work(c.referee)
	driver.Wait()
	c.log = append(c.log, fmt.Sprintf("%8.3fs  %v  [pgx: %s; anywriter: %s]", began.Sub(c.start).Seconds(), what,
		c.referee.describe(began, want), c.driver.describe(began, got)))
	for _, call := range want {
		require.NoError(t, call.err, "pgx must complete every call")
	}
	for _, call := range got {
		if call.err != nil {
			c.fail("the driver fails where pgx succeeds", "%v after %v", call.err, call.took)
			return want, got, false
		}
	}
	return want, got, true
}

func (c *steadyClient) describe(began time.Time, calls []loadCall) string {
	var sessions, logins []int
	for _, u := range c.env.usages() {
		sessions, logins = append(sessions, u.peak(began, time.Now())), append(logins, u.logins)
	}
	return fmt.Sprintf("%d calls, slowest %v, up to %v sessions, %v logins so far", len(calls), slowest(calls).Round(100*time.Microsecond), sessions, logins)
}

// usages returns the usage of the server behind each address.
func (e *environment) usages() (all []usage) {
	e.locked(func() {
		for _, a := range e.addresses {
			all = append(all, e.resolve(a.target).usage)
		}
	})
	return all
}

// runFirstCall makes the program's first call. On one server, it may need no more logins than on a near one.
func (c *distantComparison) runFirstCall(t *testing.T, base scenario) (completed bool) {
	s := c.scenario
	var logins int
	want, got, completed := c.runBoth(t, "the first call", func(client *steadyClient) []loadCall {
		call := client.call(s.phases[0].work, s.statement)
		if client == c.driver {
			logins = client.env.primaryUsage().logins
		}
		return []loadCall{call}
	})
	if !completed {
		return false
	}
	var needed excuseSet
	c.checkFirstCall(&needed, want[0].took, got[0])
	c.needed = append(c.needed, needed)
	if s.setup.servers == 1 {
		nearSetup := s.setup
		nearSetup.distances = nil
		near := openSteadyDriver(t, nearSetup, base)
		require.NoError(t, near.call(s.phases[0].work, got[0].took).err)
		if nearLogins := near.env.primaryUsage().logins; logins > nearLogins {
			c.fail("distance costs the first call further logins", "%d logins, and %d on a near server", logins, nearLogins)
		}
	}
	return true
}

// checkFirstCall checks a call that has opened the pool, or woken it. want is pgx's time with a login.
func (c *distantComparison) checkFirstCall(needed *excuseSet, want time.Duration, got loadCall) {
	s := c.scenario.setup
	bound := want + allowedDelay + allowedRoundTrips*s.farthest()
	if !withinBound(needed, got.took, bound, s.serverChecks()...) {
		c.fail("a first call is much later than pgx's", "at %v it took %v, and may take %v without an excuse", got.began.Sub(c.start), got.took, bound)
	}
}

func (c *distantComparison) runPhase(t *testing.T, p steadyPhase) (completed bool) {
	began := time.Now()
	want, got, completed := c.runBoth(t, p, func(client *steadyClient) []loadCall { return client.run(p, c.scenario.statement) })
	if !completed {
		return false
	}
	var needed excuseSet
	if p.callers > 0 {
		c.checkSpeed(&needed, p, began.Add(rampUpTime), want, got)
		c.checkNodes(&needed, p, got)
	}
	if p.callers == 0 && time.Since(began) >= 30*time.Second {
		c.longPauses++
	}
	c.checkSessions(&needed, began)
	c.needed = append(c.needed, needed)
	return true
}

// timePerCall returns the mean time of a call in the window that begins at from. For callers without a
// pause, that is their number divided by their throughput. A call at an edge of the window counts in part,
// by where its last stretch of the length unqueued lies. Its wait for a handle is a matter of chance.
func (p steadyPhase) timePerCall(calls []loadCall, from time.Time, unqueued time.Duration) time.Duration {
	inWindow := func(end, length time.Duration) time.Duration {
		return max(0, min(end, p.window)-max(end-length, 0))
	}
	var busy time.Duration
	var count float64
	for _, call := range calls {
		end := call.began.Add(call.took).Sub(from)
		busy += inWindow(end, call.took)
		count += float64(inWindow(end, unqueued)) / float64(unqueued)
	}
	if count == 0 {
		return slowest(calls)
	}
	return time.Duration(float64(busy) / count)
}

// nearLimit returns the distance up to which a node may share some work with the nearest one: one and
// a half times the longest statement there, plus 5 ms.
func (s distantLoad) nearLimit(w steadyWork) time.Duration {
	statement := slices.Min(s.setup.candidates(w)) + roundTripTime + max(s.statement*11/10, s.setup.commitTime)
	return statement*3/2 + 5*time.Millisecond
}

// checkSpeed compares the mean times of a call. On one node, callers without a pause must reach 0.95
// of pgx's throughput. Otherwise a call may take 1.15 times as long as with pgx, plus a millisecond.
func (c *distantComparison) checkSpeed(needed *excuseSet, p steadyPhase, from time.Time, wantCalls, gotCalls []loadCall) {
	s := c.scenario
	candidates := s.setup.candidates(p.work)
	unqueued := s.callTime(p.work, slices.Min(candidates))
	want, got := p.timePerCall(wantCalls, from, unqueued), p.timePerCall(gotCalls, from, unqueued)
	renewing := s.renewalAllowance(slices.Min(candidates))
	if len(candidates) == 1 && p.pause == 0 {
		// A new session takes eight round trips behind a pooler, and delays one of the callers.
		perRotation := float64(8*candidates[0]) / float64(rotationInterval) / float64(p.callers)
		rotating := allowance[time.Duration]{poolerRotation, s.setup.front != noPooler, time.Duration(perRotation * float64(want))}
		if ratio := float64(want) / float64(got); !withinBound(needed, got, want*100/95, rotating, renewing) {
			c.fail("the driver has less throughput than pgx", "a ratio of %.2f: a call takes %v, and %v with pgx", ratio, got, want)
		}
		return
	}
	near := slices.DeleteFunc(slices.Clone(candidates), func(d time.Duration) bool { return d > s.nearLimit(p.work) })
	slowdown := float64(s.callTime(p.work, slices.Max(near))) / float64(s.callTime(p.work, slices.Min(near)))
	sharing := allowance[time.Duration]{nearNodesShare, true, time.Duration((slowdown - 1) * float64(want))}
	var awake []loadCall
	for _, call := range gotCalls {
		if call.wakesPool {
			c.checkFirstCall(needed, slowest(wantCalls), call)
		} else {
			awake = append(awake, call)
		}
	}
	waking := allowance[time.Duration]{poolWakes, s.program.lifetime != 0, got - p.timePerCall(awake, from, unqueued)}
	renewingOnce := allowance[time.Duration]{shortLifetime, p.pause != 0 && s.lifetimeIsShort(s.setup.farthest()), renewing.extra / callsPerWindow}
	if !withinBound(needed, got, want*115/100+time.Millisecond, sharing, waking, renewing, renewingOnce) {
		c.fail("a call takes longer than with pgx", "%v on average, and %v with pgx", got, want)
	}
}

// rotationInterval is how often the driver closes a pooler's session.
const rotationInterval = 2 * time.Second

// renewalAllowance returns what a call may take longer if the connections last for only a few logins: a login
// of the prober and one of its own, with their checks and the fence's examination.
func (s distantLoad) renewalAllowance(roundTrip time.Duration) allowance[time.Duration] {
	roundTrips := time.Duration(2 * 6)
	if s.setup.fenced {
		roundTrips += 14
	}
	return allowance[time.Duration]{shortLifetime, s.lifetimeIsShort(roundTrip), roundTrips * roundTrip}
}

func (s distantLoad) lifetimeIsShort(roundTrip time.Duration) bool {
	return s.program.lifetime != 0 && s.program.lifetime < 40*roundTrip
}

// checkNodes checks that no call has run on a far node, unless the near ones may have been out of slots.
// A far node's examination can outlast a short sleep, so that node may be ready first for the call that ends the sleep.
func (c *distantComparison) checkNodes(needed *excuseSet, p steadyPhase, got []loadCall) {
	if p.callers > defaultPoolSize {
		return
	}
	s := c.scenario
	for _, call := range got {
		server := target(c.driver.env.sessionOf(call.id).serverNumber)
		distance := s.setup.distances[slices.Index(s.setup.targets, server)]
		readyFirst := allowance[time.Duration]{poolWakes, call.wakesPool && s.setup.fenced && s.lifetimeIsShort(distance), distance}
		if !withinBound(needed, distance, s.nearLimit(p.work), readyFirst) {
			c.fail("a far node has run a call", "at %v, %v away", call.began.Sub(c.start), distance)
			return
		}
	}
}

// checkSessions compares the sessions of each node since began, and its logins so far, with those of pgx's one node.
func (c *distantComparison) checkSessions(needed *excuseSet, began time.Time) {
	generations := 1
	if lifetime := c.scenario.program.lifetime; lifetime != 0 {
		generations += int(time.Since(c.start) / lifetime)
	}
	rotations := allowance[int]{poolerRotation, c.scenario.setup.front != noPooler, int(time.Since(c.start) / rotationInterval)}
	referee := c.referee.env.usages()[0]
	refereePeak := referee.peak(began.Add(-settleTime), time.Now())
	reopened := allowance[int]{surplusWasClosed, c.longPauses > 0, c.longPauses * max(referee.peak(c.start, time.Now())-defaultPoolSize, 0)}
	for i, own := range c.driver.env.usages() {
		if peak := own.peak(began, time.Now()); peak > refereePeak+ownConns {
			c.fail("the driver has more sessions than pgx", "%d on db%d, and pgx %d", peak, i, refereePeak)
		}
		if allowed := 2*referee.logins + ownConns*generations; !withinBound(needed, own.logins, allowed, rotations, reopened) {
			c.fail("the driver logs in more than twice as often as pgx", "%d logins on db%d, and pgx %d; %d are allowed", own.logins, i, referee.logins, allowed)
		}
	}
}

func TestTimePerCallCountsSharesOfCalls(t *testing.T) {
	from := time.Now()
	var calls []loadCall
	for began := -3 * time.Second; began < 20*time.Second; began += 4 * time.Second {
		calls = append(calls, loadCall{began: from.Add(began), took: 4 * time.Second})
	}
	calls = append(calls, loadCall{began: from.Add(-time.Hour), took: time.Minute})
	require.InDelta(t, 4*time.Second, steadyPhase{window: 10 * time.Second}.timePerCall(calls, from, 4*time.Second), 1)
}
