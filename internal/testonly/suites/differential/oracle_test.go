package differential_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anywriter/anywriter/cluster"
)

const (
	// allowedDelay is how much later than pgx the driver may complete an operation: one
	// probe interval, and the round trips of a probe, a login and the operation.
	allowedDelay = probeInterval + 50*roundTripTime

	// opTimeout is the deadline of every operation. pgx never needs that long here.
	opTimeout = time.Minute

	// waitLimit is how long the driver may wait beyond the allowed time before the test
	// cancels its operations. It tells "late" from "never".
	waitLimit = 1500 * time.Millisecond

	// untestedIdleTime is how long both pools use an idle connection without testing it.
	untestedIdleTime = time.Second

	// sleepDelay is how long after its last handle the driver closes its connections.
	sleepDelay = 50 * time.Millisecond
)

// At a distance, the driver may take these numbers of round trips to the farthest node beyond pgx's.
const (
	// allowedRoundTrips are one for a probe, two for a login, two for the checks of a new connection,
	// and one to prepare a statement.
	allowedRoundTrips = 6
	// examinationRoundTrips are for the examination of the fence table.
	examinationRoundTrips = 14
	// proxyRoundTrips are for finding out what a pooler or a proxy does, and which server it leads to.
	proxyRoundTrips = 6
	// newConnRoundTrips are for the checks of each further connection.
	newConnRoundTrips = 2
	// turnRoundTrips are for each operation that uses the same connection earlier.
	turnRoundTrips = 3
)

// serverChecks returns how long the driver's checks of a new or changed server may delay an operation.
func (s setup) serverChecks() []allowance[time.Duration] {
	return []allowance[time.Duration]{
		{proxyChecks, s.front != noPooler, proxyRoundTrips * s.farthest()},
		{fenceExamination, s.fenced, examinationRoundTrips * s.farthest()},
	}
}

// violation is a broken promise.
type violation struct {
	// rule says which promise is broken, in the same words for similar cases.
	rule string
	// op is the operation, and result what the driver made of it.
	op     operation
	result result
}

// result is how an operation has ended.
type result struct {
	values []int64
	err    error
	took   time.Duration
	source source
}

// comparison takes pgx and the driver through a scenario, each in its own environment.
// Every step begins at the same instant in both, and changes come only between
// operations, so both pools meet the same conditions.
type comparison struct {
	scenario              scenario
	refereeEnv, driverEnv *environment
	referee, driver       client
	openedAt              time.Time
	// idleSince is when the driver's last operation has ended.
	idleSince time.Time
	lastID    int64
	// sharedID is the latest row that both pools have written. Reads count that row,
	// because the driver may complete writes that pgx doesn't.
	sharedID int64
	// warm is set while the driver must have an open connection to the primary: it has
	// completed an operation there, and no change has ended connections since.
	warm bool
	// wasFull is set once pgx has met the environment's limit of clients.
	wasFull bool
	// writes has the driver's result for each write.
	writes map[operation]result
	// facts has the facts of the steps so far.
	facts map[fact]bool
	// needed has the excuses of each round so far.
	needed []excuseSet
	// log has a line for each step so far.
	log []string
}

// compare runs a scenario. It returns a log of the steps, the excuses of each round, and the first
// violation or nil.
func compare(t *testing.T, s scenario) (log []string, needed []excuseSet, found *violation) {
	synctest.Test(t, func(t *testing.T) {
		c := &comparison{
			scenario: s, refereeEnv: newEnvironment(t, s.setup), driverEnv: newEnvironment(t, s.setup),
			writes: map[operation]result{}, facts: map[fact]bool{},
		}
		start := time.Now()
		for _, step := range s.steps {
			c.log = append(c.log, fmt.Sprintf("%8.3fs  %s", time.Since(start).Seconds(), step.text))
			if found = c.runStep(t, step); found != nil {
				break
			}
		}
		if found == nil {
			found = c.checkCommits()
		}
		log, needed = c.log, c.needed
	})
	return log, needed, found
}

func (c *comparison) runStep(t *testing.T, s step) *violation {
	if s.change != nil {
		c.refereeEnv.apply(s.change)
		c.driverEnv.apply(s.change)
		c.facts[s.fact] = true
		c.warm = c.warm && !s.endsUsedConns && (!s.needsUsedConn || c.driverEnv.hasUsedConnToPrimary())
		return nil
	}
	if c.driver == nil { // the program starts after the first changes
		var err error
		c.openedAt = time.Now()
		c.referee = openRefereeClient(t, c.refereeEnv, c.scenario)
		if c.driver, err = openDriverClient(t, c.driverEnv, c.scenario); err != nil {
			return &violation{rule: "the driver refuses a configuration that pgx accepts", result: result{err: err}}
		}
	}
	if s.pause > 0 {
		time.Sleep(s.pause)
		return nil
	}
	return c.runOps(s.ops)
}

func (c *comparison) runOps(kinds []opKind) *violation {
	farthest := c.scenario.setup.farthest()
	r := &round{farthest: farthest, justDisrupted: time.Since(c.driverEnv.lastDisruption) <= untestedIdleTime+farthest}
	if cl, ok := c.driver.(sqlClient); ok && cl.db.Stats().OpenConnections == 0 && time.Since(c.idleSince) >= sleepDelay {
		c.openedAt = time.Now() // the first handle opens the pool, or wakes it
	}
	r.deliberateWaits = append(c.deliberateWaits(), c.distanceWaits(len(kinds))...)
	for _, kind := range kinds {
		c.lastID++
		r.ops = append(r.ops, operation{kind: kind, id: c.lastID, readID: c.sharedID})
	}
	switch loginTime, possible := c.driverEnv.primaryLoginTime(); {
	case c.driverEnv.losesReplies: // chance decides which pool runs out of connections first
		r.lockedOut = !possible || loginTime > 0 || c.asksForFewerLogins()
	case !c.warm, c.scenario.program.closesConns():
		r.loginTime, r.lockedOut = loginTime, !possible
	}
	c.refereeEnv.locked(func() { c.refereeEnv.pingedForbidden = false })

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	start, refusalsBefore := time.Now(), c.driverEnv.refusedAsFull.Load()
	var driver sync.WaitGroup
	driver.Go(func() { // ends with the operations
		r.driver = c.runAll(ctx, c.driver, c.driverEnv, r.ops)
		c.idleSince = time.Now()
	})
	r.referee = c.runAll(ctx, c.referee, c.refereeEnv, r.ops)
	defer time.AfterFunc(time.Until(start.Add(r.allowedTime()+waitLimit)), cancel).Stop()
	driver.Wait()

	c.refereeEnv.locked(func() { r.pingedForbidden = c.refereeEnv.pingedForbidden })
	c.log[len(c.log)-1] += fmt.Sprintf("  [pgx: %s; anywriter: %s]", summarize(r.referee), summarize(r.driver))
	c.remember(r)
	r.writesHoldHandles = c.facts[madeReadOnly] && r.waitingWritesTakeAllHandles(c.scenario.program.maxOpen)
	wasRefusedAsFull := c.wasFull && c.driverEnv.refusedAsFull.Load() > refusalsBefore
	r.handlesFillServer = wasRefusedAsFull && c.scenario.program.lacksValidator()
	r.poolerMixesServers = c.driverEnv.poolerMixesServers()
	r.poolerMayHaveMoved = c.scenario.setup.front != noPooler && r.justDisrupted
	found := cmp.Or(r.checkStandbyReads(), c.checkWrapperSetting(r), r.checkCompletion())
	c.needed = append(c.needed, r.needed)
	return found
}

func anyFailedWith(results []result, code string) bool {
	return slices.ContainsFunc(results, func(r result) bool { return codeOf(r.err) == code })
}

// asksForFewerLogins reports whether a login may have failed with SQLSTATE 53400.
func (c *comparison) asksForFewerLogins() bool {
	return c.facts[refusedWith53400] || c.scenario.setup.fullCode == "53400"
}

// deliberateWaits returns how long the driver may wait on purpose in a round that begins now.
func (c *comparison) deliberateWaits() []allowance[time.Duration] {
	const backoff, identityWait = 500 * time.Millisecond, 750 * time.Millisecond
	hasList, hasPoolers := len(c.scenario.setup.targets) > 1, c.scenario.setup.front != noPooler
	return []allowance[time.Duration]{
		{slowIdentity, hasList && c.facts[loginsSlowed], max(0, identityWait-time.Since(c.openedAt))},
		{replacedPoolers, hasList && hasPoolers && c.facts[clusterReplaced], probeInterval},
		{loginBackoff, c.asksForFewerLogins(), 2 * backoff},
	}
}

// distanceWaits returns how long further round trips may take in a round that begins now.
func (c *comparison) distanceWaits(ops int) []allowance[time.Duration] {
	s := c.scenario.setup
	loginTime, canLogIn := c.driverEnv.primaryLoginTime()
	lacksConns := !canLogIn || loginTime > 0 || s.maxClients != 0 && s.maxClients <= ops
	turns := allowance[time.Duration]{burstTakesTurns, lacksConns, time.Duration(ops-1) * turnRoundTrips * s.farthest()}
	program := c.scenario.program
	loginsInTurn := (ops - 1) / cmp.Or(program.maxOpen, ops)
	logins := allowance[time.Duration]{newConnChecks, program.closesConns(), time.Duration(loginsInTurn) * newConnRoundTrips * s.farthest()}
	return append(s.serverChecks(), turns, logins)
}

// runAll runs operations concurrently.
func (c *comparison) runAll(ctx context.Context, cl client, env *environment, ops []operation) []result {
	results := make([]result, len(ops))
	var all sync.WaitGroup
	for i, op := range ops {
		all.Go(func() {
			ctx, cancel := c.opContext(ctx)
			defer cancel()
			start := time.Now()
			values, err := op.run(ctx, cl)
			env.locked(func() { results[i] = result{values, err, time.Since(start), env.servedBy[op.id]} })
		})
	}
	all.Wait()
	return results
}

func (c *comparison) opContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.scenario.noDeadline {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, opTimeout)
}

func summarize(results []result) string {
	completed, longest := 0, time.Duration(0)
	for _, r := range results {
		if longest = max(longest, r.took); r.err == nil {
			completed++
		}
	}
	return fmt.Sprintf("%d of %d in %v", completed, len(results), longest.Round(100*time.Microsecond))
}

// remember notes what later steps need to know about a round.
func (c *comparison) remember(r *round) {
	for i, op := range r.ops {
		got := r.driver[i]
		if op.kind.writes() {
			c.writes[op] = got
		}
		if op.kind.writes() && got.err == nil && r.referee[i].err == nil {
			c.sharedID = op.id
		}
		// Behind a pooler, the driver's next probe may still find another cluster and replace all connections.
		settled := c.scenario.setup.front == noPooler || !r.justDisrupted
		c.warm = c.warm || settled && got.err == nil && got.source != "" && !got.source.forbidden()
	}
	if c.scenario.setup.maxClients != 0 && anyFailedWith(r.referee, c.scenario.setup.fullCode) {
		c.wasFull = true
	}
	if slices.ContainsFunc(r.driver, lostConn) {
		c.warm = false
	}
}

// lostConn reports whether an operation has lost its connection, because a reply was lost
// or the test has cancelled a running statement.
func lostConn(r result) bool {
	outcome := cluster.OutcomeOf(r.err)
	return outcome == cluster.CommitSent || errors.Is(r.err, context.Canceled) && outcome != cluster.NotSent
}

// checkWrapperSetting checks that a wrapper's setting holds on every connection and server.
func (c *comparison) checkWrapperSetting(r *round) *violation {
	for i, got := range r.driver {
		if got.source != "" && c.driverEnv.sessionOf(r.ops[i].id).hasPath != c.scenario.program.setsPath {
			return &violation{"a statement has run without the wrapper's setting", r.ops[i], got}
		}
	}
	return nil
}

// checkCommits compares the outcome of each write with what the servers have committed.
func (c *comparison) checkCommits() *violation {
	time.Sleep(probeInterval + c.scenario.setup.farthest()) // for writes that are still on their way
	c.driverEnv.mu.Lock()
	defer c.driverEnv.mu.Unlock()
	for op, got := range c.writes {
		commits, outcome := c.driverEnv.commits[op.id], cluster.OutcomeOf(got.err)
		switch {
		case commits > 1:
			return &violation{"a write was committed twice", op, got}
		case commits == 0 && got.err == nil:
			return &violation{"an acknowledged write wasn't committed", op, got}
		case commits == 1 && (outcome == cluster.NotSent || outcome == cluster.DefinitelyAborted):
			return &violation{"a write was committed although its outcome is " + outcome.String(), op, got}
		}
	}
	return nil
}
