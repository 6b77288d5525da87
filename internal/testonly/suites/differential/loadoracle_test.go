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

const (
	// defaultPoolSize is the default of max_conns_per_node.
	defaultPoolSize = 16
	// ownConns is what the driver opens to a node for itself: the prober's connection, and min_idle.
	ownConns = 1 + 2
	// longLease is how long a lease counts against the slots. The driver may notice its end a millisecond late.
	longLease, longLeaseDelay = 50 * time.Millisecond, time.Millisecond
	// earningTime is how long work must wait before its node can earn a slot.
	earningTime = 100 * time.Millisecond
	// extraConnTime is how long a connection beyond the slots may outlast its use. The driver looks each second.
	extraConnTime = 31 * time.Second
	// overhead covers the round trips of one checkout: a login, the driver's queries and the program's.
	overhead = 25 * roundTripTime
	// unprovenAge is how old a connection may be while the driver can't know the lifetime.
	unprovenAge = 2 * time.Second
	// leastAge takes its place after the driver has taken a young handle's end for an expiry.
	leastAge = 100 * time.Millisecond
	// After shrinkTime the driver has at most twice pgx's sessions, and after settleTime no more than pgx.
	shrinkTime, settleTime = 10 * time.Second, time.Minute
)

// TestDifferentialLoad runs generated programs of database/sql through pgx and through the driver.
// They set the four limits of sql.DB, may have a wrapper, and go through bursts, steady load,
// nested queries and pauses, also beside held connections and with short deadlines. The driver must
// complete all calls, with no more sessions than pgx, at most twice its logins, and no checkout on a
// connection that is older than the lifetime.
func TestDifferentialLoad(t *testing.T) {
	first, last := seedRange(longtest.Count(t, 1, 20, 300))
	reported := map[string]bool{}
	var uses excuseUses
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := generateLoad(seed)
			defer time.AfterFunc(*hangFlag, func() { reportHang(fmt.Sprint(s, s.phases), s.replayCommand()) }).Stop()
			run := compareLoad(t, s)
			uses.add(run.needed...)
			if *seedFlag != 0 {
				t.Logf("%v\n%s", s, strings.Join(run.log, "\n"))
			}
			switch {
			case run.rule == "":
			case reported[run.rule]:
				t.Errorf("%s: %s\n%v\n%s", run.rule, run.detail, s, s.replayCommand())
			default:
				reported[run.rule] = true
				run = shortenLoad(t, run)
				t.Errorf("%s: %s\n%v\nphases, shortened:\n%s\n%s", run.rule, run.detail, run.scenario, strings.Join(run.log, "\n"), s.replayCommand())
			}
		})
	}
	uses.check(t, sample{}, int(last-first+1))
}

// The connection that was opened for a wrapper's SET is older than its handle, as it is with pgx.
func TestWrapperSettingCostsNoLogin(t *testing.T) {
	logins := func(setsPath bool) int {
		run := compareLoad(t, loadScenario{
			servers: 1, program: sqlProgram{wrapper: forwardsBoth, setsPath: setsPath},
			phases: []phase{{goroutines: 1, length: 3 * unprovenAge, statement: time.Millisecond, pause: time.Second}},
		})
		require.Empty(t, run.rule, run.detail)
		return run.driver.env.primaryUsage().logins
	}
	require.Equal(t, logins(false), logins(true))
}

// shortenLoad removes the phases and the settings that a failure doesn't need.
func shortenLoad(t *testing.T, failed *loadComparison) *loadComparison {
	try := func(simplify func(*loadScenario)) {
		s := failed.scenario
		simplify(&s)
		if run := compareLoad(t, s); run.rule == failed.rule {
			failed = run
		}
	}
	for i := range slices.Backward(failed.scenario.phases) {
		try(func(s *loadScenario) { s.phases = slices.Concat(s.phases[:i], s.phases[i+1:]) })
	}
	for _, simplify := range simplifications() {
		try(func(s *loadScenario) { simplify(&s.program) })
	}
	try(func(s *loadScenario) { s.servers = 1 })
	return failed
}

// loadComparison takes pgx and the driver through a loadScenario, each in its own environment.
// Every phase begins at the same instant in both.
type loadComparison struct {
	scenario        loadScenario
	referee, driver *loadClient
	start           time.Time
	// slots has the most slots that the driver may have had in each phase so far.
	slots []phaseSlots
	// needed has the excuses of each phase so far.
	needed []excuseSet
	// log has a line for each phase so far.
	log []string
	// rule is the first broken promise, in the same words for similar cases, or "". detail has its figures.
	rule, detail string
}

// phaseSlots is a number of slots, and the end of their phase.
type phaseSlots struct {
	slots int
	until time.Time
}

// leaseTime returns how long the repeated work of a phase may keep a connection, if it never waits.
func (p phase) leaseTime() time.Duration { return p.statement + overhead }

// turns returns in how many groups the goroutines of a phase get the slots. Held connections take
// theirs only at first.
func (p phase) turns() int { return (p.checkouts() + defaultPoolSize - 1) / defaultPoolSize }

// slotWait returns how long the work of a phase may wait for slots. In each turn, every slot is
// released or stops counting.
func (p phase) slotWait() time.Duration {
	turn, waits := longLease+longLeaseDelay, 1
	if p.held == 0 && p.holds == "" && p.work != nestedTx {
		turn = min(turn, p.leaseTime())
	}
	if p.work == nestedTx {
		waits = 2
	}
	return time.Duration(waits*(p.turns()-1)) * turn
}

// deadline returns how long the repeated work of a phase may take.
func (p phase) deadline() time.Duration { return p.leaseTime() + p.slotWait() + overhead }

// mostSlots returns how many slots a node may have in a phase: one more for each lease that can be long.
// The fake servers never get slower, so work that waits for long enough earns a slot for each checkout.
func (p phase) mostSlots() int {
	long := p.held
	switch {
	case p.leaseTime() >= longLease, p.length+p.slotWait() >= earningTime:
		long = p.checkouts()
	case p.holds != "", p.work == nestedTx: // the outer lease lasts while others wait
		long += p.goroutines
	}
	return defaultPoolSize + long
}

// loginsBesideHeld returns the further logins of the phases whose held handles seem to fill the idle places,
// so that no other handle lasts.
func loginsBesideHeld(program sqlProgram, phases []phase) allowance[int] {
	logins := 0
	for _, p := range phases {
		if p.held >= max(program.idlePlaces(), 1) {
			logins += (p.checkouts() - p.held) * int(p.length/leastAge)
		}
	}
	return allowance[int]{heldHandlesLookIdle, program.wrapper == hidesResetter, logins}
}

// mostConns returns how many connections the driver's pool may have at a time.
func (c *loadComparison) mostConns(at time.Time) (conns int) {
	for _, s := range c.slots {
		if at.Sub(s.until) <= extraConnTime {
			conns = max(conns, s.slots)
		}
	}
	return conns
}

func compareLoad(t *testing.T, s loadScenario) *loadComparison {
	c := &loadComparison{scenario: s}
	synctest.Test(t, func(t *testing.T) {
		base := scenario{seed: s.seed, databaseSQL: true, program: s.program, sessionAttrs: "read-write"}
		base.setup = setup{servers: s.servers, targets: []target{0, 1}[:s.servers], front: noPooler, dialer: plainDialer}
		c.referee, c.driver = &loadClient{env: newEnvironment(t, base.setup)}, &loadClient{env: newEnvironment(t, base.setup)}
		c.referee.db = openRefereeClient(t, c.referee.env, base).(sqlClient).db
		driver, err := openDriverClient(t, c.driver.env, base)
		require.NoError(t, err)
		c.driver.db, c.start = driver.(sqlClient).db, time.Now()
		for i := 0; i < len(s.phases) && c.rule == ""; i++ {
			c.runPhase(t, s.phases[i])
		}
	})
	return c
}

func (c *loadComparison) fail(rule, format string, args ...any) {
	if c.rule == "" {
		c.rule, c.detail = rule, fmt.Sprintf(format, args...)
	}
}

func (c *loadComparison) runPhase(t *testing.T, p phase) {
	began := time.Now()
	var got []loadCall
	var driver sync.WaitGroup
	driver.Go(func() { got = c.driver.run(p) }) // ends with the phase
	want := c.referee.run(p)
	driver.Wait()
	for _, call := range want {
		require.NoError(t, call.err, "pgx must complete every phase: %v", p)
	}
	c.slots = append(c.slots, phaseSlots{p.mostSlots(), time.Now()})
	referee, own := c.referee.env.primaryUsage(), c.driver.env.primaryUsage()
	c.log = append(c.log, fmt.Sprintf("%8.3fs  %v  [pgx: %s; anywriter: %s]",
		began.Sub(c.start).Seconds(), p, referee.describe(began, want), own.describe(began, got)))
	var needed excuseSet
	c.checkCalls(&needed, got)
	c.checkDuration(&needed, p, want, got)
	c.checkSessions(began, referee, own)
	c.checkLogins(&needed, referee, own)
	c.needed = append(c.needed, needed)
}

func slowest(calls []loadCall) (longest time.Duration) {
	for _, call := range calls {
		longest = max(longest, call.took)
	}
	return longest
}

// means returns how long calls took on average, and how long they would take without a wait.
func means(calls []loadCall) (took, unqueued time.Duration) {
	for _, call := range calls {
		took, unqueued = took+call.took, unqueued+call.work+roundTripTime
	}
	return took / time.Duration(len(calls)), unqueued / time.Duration(len(calls))
}

// handleTimePerWork returns how long some calls have kept up to so many handles busy, in units of the time that
// they need without a wait. Unlike their mean, that doesn't depend on the order in which they get the handles.
func handleTimePerWork(calls []loadCall, handles int) float64 {
	changes := map[time.Duration]int{} // of the number of calls, by the time since the beginning of calls[0]
	for _, call := range calls {
		began := call.began.Sub(calls[0].began)
		changes[began]++
		changes[began+call.took]--
	}
	var busy, previous time.Duration
	active := 0
	for _, at := range slices.Sorted(maps.Keys(changes)) {
		busy += time.Duration(min(active, handles)) * (at - previous)
		active, previous = active+changes[at], at
	}
	_, unqueued := means(calls)
	return float64(busy) / float64(unqueued) / float64(len(calls))
}

// extraAges returns how far the age of a call's connection may exceed the lifetime.
func extraAges(program sqlProgram, call loadCall) []allowance[time.Duration] {
	handlesMayNotLast := program.maxIdle < 0 || program.lacksValidator()
	return []allowance[time.Duration]{
		{wrapperSetupTime, program.setsPath, 10 * roundTripTime},
		{noExpiryYet, !call.afterExpiry, unprovenAge - program.lifetime},
		{noHandleLasts, call.afterExpiry && handlesMayNotLast, unprovenAge - program.lifetime},
		{handleKeepsConn, program.wrapper == hidesBoth, program.lifetime},
	}
}

// checkCalls checks the result of each call, and the session on which it has begun.
func (c *loadComparison) checkCalls(needed *excuseSet, got []loadCall) {
	program := c.scenario.program
	for _, call := range got {
		session := c.driver.env.sessionOf(call.id)
		switch age := call.began.Sub(session.loggedInAt); {
		case call.err != nil:
			c.fail("the driver fails where pgx succeeds", "%v after %v", call.err, call.took)
		case program.lifetime != 0 && !withinBound(needed, age, program.lifetime, extraAges(program, call)...):
			c.fail("a checkout has begun on a connection that is older than the lifetime", "at %v it was %v old", call.began.Sub(c.start), age)
		case session.hasPath != program.setsPath:
			c.fail("a statement has run without the wrapper's setting", "at %v", call.began.Sub(c.start))
		}
	}
}

// checkDuration compares the slowest calls of a phase. While goroutines wait for a handle it compares
// the means, because database/sql serves them in random order. That order also decides which
// statements run, so pgx's mean is scaled to the length of the driver's statements. With few calls the
// order alone still moves the mean by a tenth, so a later mean counts only if the handles are busy for longer.
func (c *loadComparison) checkDuration(needed *excuseSet, p phase, want, got []loadCall) {
	wantTook, took := slowest(want), slowest(got)
	allowed, slotWait := wantTook+overhead, p.slotWait()
	if c.scenario.program.makesCallersWait(p) {
		const tolerance = 1.01
		if handles := c.scenario.program.maxOpen; handleTimePerWork(got, handles) <= tolerance*handleTimePerWork(want, handles) {
			return
		}
		var wantWork, work time.Duration
		wantTook, wantWork = means(want)
		took, work = means(got)
		wantTook = time.Duration(float64(wantTook) * float64(work) / float64(wantWork))
		allowed = wantTook + allowedDelay
		if p.statement < longLease { // the wait for a slot prolongs each wait for a handle
			slotWait = max(slotWait, time.Duration(p.turns()-1)*wantTook)
		}
	}
	if !withinBound(needed, took, allowed, allowance[time.Duration]{waitForSlot, true, slotWait}) {
		c.fail("the driver is much later than pgx", "calls took %v, and may take %v", took, allowed+max(0, slotWait))
	}
}

// checkSessions compares the numbers of sessions since began, at each login and each second.
func (c *loadComparison) checkSessions(began time.Time, referee, own usage) {
	for at := began; !at.After(time.Now()); at = at.Add(time.Second) {
		end := at.Add(time.Second)
		sessions := own.peak(at, end)
		recent, earlier := referee.peak(at.Add(-shrinkTime), end), referee.peak(at.Add(-settleTime), end)
		switch {
		case sessions > c.mostConns(at)+1:
			c.fail("short statements have enlarged the pool", "%d sessions at %v", sessions, at.Sub(c.start))
		case sessions > earlier+ownConns:
			c.fail("the driver has more sessions than pgx", "%d at %v; pgx has had at most %d for %v", sessions, at.Sub(c.start), earlier, settleTime)
		case sessions > 2*recent+ownConns:
			c.fail("the pool doesn't shrink", "%d sessions at %v; pgx has had at most %d for %v", sessions, at.Sub(c.start), recent, shrinkTime)
		}
	}
}

// checkLogins compares the logins so far. The driver's own connections have the lifetime too.
func (c *loadComparison) checkLogins(needed *excuseSet, referee, own usage) {
	generations := 1
	if lifetime := c.scenario.program.lifetime; lifetime != 0 {
		generations += int(time.Since(c.start) / lifetime)
	}
	allowed := 2*referee.logins + ownConns*generations
	besideHeld := loginsBesideHeld(c.scenario.program, c.scenario.phases[:len(c.slots)])
	if !withinBound(needed, own.logins, allowed, besideHeld) {
		c.fail("the driver logs in more than twice as often as pgx", "%d logins, and pgx %d; %d are allowed without an excuse", own.logins, referee.logins, allowed)
	}
}

// usage is the history of a server's sessions.
type usage struct {
	logins int
	// counts has the number of sessions after each login and each end of a session, in order.
	counts []sessionCount
}

type sessionCount struct {
	at       time.Time
	sessions int
}

func (u *usage) record(sessions int) { u.counts = append(u.counts, sessionCount{time.Now(), sessions}) }

// peak returns the highest number of sessions between two times.
func (u usage) peak(from, to time.Time) (peak int) {
	for _, count := range u.counts {
		switch {
		case count.at.After(to):
			return peak
		case count.at.Before(from):
			peak = count.sessions
		default:
			peak = max(peak, count.sessions)
		}
	}
	return peak
}

func (u usage) describe(began time.Time, calls []loadCall) string {
	now := time.Now()
	return fmt.Sprintf("%d calls, slowest %v, up to %d sessions, now %d, %d logins so far",
		len(calls), slowest(calls).Round(100*time.Microsecond), u.peak(began, now), u.peak(now.Add(1), now.Add(1)), u.logins)
}

func (e *environment) primaryUsage() (u usage) {
	e.locked(func() { u = e.primary.usage })
	return u
}

func TestHandleTimeShowsADelayButNotTheOrder(t *testing.T) {
	// inTurn returns calls that begin at once and get one handle in turn. Each keeps it for its work and a delay.
	inTurn := func(delay time.Duration, works ...time.Duration) (calls []loadCall) {
		var ended time.Duration
		for _, work := range works {
			ended += work + roundTripTime + delay
			calls = append(calls, loadCall{took: ended, work: work})
		}
		return calls
	}
	require.InDelta(t, 1, handleTimePerWork(inTurn(0, time.Second, 3*time.Second), 1), 1e-6)
	require.InDelta(t, 1, handleTimePerWork(inTurn(0, 3*time.Second, time.Second), 1), 1e-6)
	require.InDelta(t, 1.1, handleTimePerWork(inTurn(200*time.Millisecond, 3*time.Second, time.Second), 1), 1e-3)
}
