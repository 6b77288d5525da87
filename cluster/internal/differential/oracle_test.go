package differential_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/virtualtime"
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
	// log has a line for each step so far.
	log []string
}

// compare runs a scenario. It returns a log of the steps, and the first violation or nil.
func compare(t *testing.T, s scenario) (log []string, found *violation) {
	virtualtime.Test(t, func(t *testing.T) {
		c := &comparison{scenario: s, refereeEnv: newEnvironment(t, s.setup), driverEnv: newEnvironment(t, s.setup), writes: map[operation]result{}}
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
		log = c.log
	})
	return log, found
}

func (c *comparison) runStep(t *testing.T, s step) *violation {
	if s.change != nil {
		c.refereeEnv.apply(s.change)
		c.driverEnv.apply(s.change)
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

// round is one step of operations, with the conditions at its start and the results.
type round struct {
	ops             []operation
	referee, driver []result
	// loginTime is how long the driver may need for a connection that pgx already has.
	loginTime time.Duration
	// lockedOut is set if the driver may have no connection, and can't open one in time.
	lockedOut bool
	// justDisrupted is set if a pool may hold broken connections that it doesn't test yet.
	justDisrupted bool
	// safetyDelay is the result of comparison.safetyDelay.
	safetyDelay time.Duration
	// pingedForbidden is set if a forbidden server has answered one of pgx's pings.
	pingedForbidden bool
	// handlesHeld is set if writes that wait for a writer have had all handles, or if idle handles may
	// have had all connections of a full server.
	handlesHeld bool
	// mixedServers is the result of environment.poolerMixesServers.
	mixedServers bool
}

func (c *comparison) runOps(kinds []opKind) *violation {
	r := &round{justDisrupted: time.Since(c.driverEnv.lastDisruption) <= untestedIdleTime}
	if cl, ok := c.driver.(sqlClient); ok && cl.db.Stats().OpenConnections == 0 && time.Since(c.idleSince) >= sleepDelay {
		c.openedAt = time.Now() // the first handle opens the pool, or wakes it
	}
	r.safetyDelay = c.safetyDelay()
	for _, kind := range kinds {
		c.lastID++
		r.ops = append(r.ops, operation{kind: kind, id: c.lastID, readID: c.sharedID})
	}
	switch loginTime, possible := c.driverEnv.primaryLoginTime(); {
	case c.driverEnv.losesReplies: // chance decides which pool runs out of connections first
		r.lockedOut = !possible || loginTime > 0 || c.mentions("53400")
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
	r.handlesHeld = c.mentions("default_transaction_read_only is turned on") && r.waitingWritesTakeAllHandles(c.scenario.program.maxOpen) ||
		c.wasFull && c.scenario.program.lacksValidator() && c.driverEnv.refusedAsFull.Load() > refusalsBefore
	r.mixedServers = c.driverEnv.poolerMixesServers()
	if found := c.checkStandbyReads(r); found != nil {
		return found
	}
	if found := c.checkWrapperSetting(r); found != nil {
		return found
	}
	return r.checkCompletion()
}

func anyFailedWith(results []result, code string) bool {
	return slices.ContainsFunc(results, func(r result) bool { return pgerr.Code(r.err) == code })
}

// mentions reports whether the setup or a step so far has a text.
func (c *comparison) mentions(text string) bool {
	return strings.Contains(c.scenario.String()+strings.Join(c.log, ""), text)
}

// safetyDelay returns how long the driver may wait on purpose, by the limits of the promise.
func (c *comparison) safetyDelay() (delay time.Duration) {
	if c.mentions("53400") {
		delay += time.Second // two pauses for a server that asks for fewer logins
	}
	if len(c.scenario.setup.targets) == 1 {
		return delay
	}
	if c.mentions("a login at") || c.mentions("logins wait") {
		delay += max(0, 750*time.Millisecond-time.Since(c.openedAt)) // a slow node may belong to another cluster
	}
	if c.mentions("new system identifier") && c.scenario.setup.front != noPooler {
		delay += probeInterval // a probe must show that the old cluster's poolers have no servers
	}
	return delay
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

// allowedTime is how long each of the driver's operations may take. In a burst the order
// is a matter of chance, so pgx's slowest operation counts.
func (r *round) allowedTime() time.Duration {
	longest := r.loginTime
	for _, want := range r.referee {
		longest = max(longest, want.took)
	}
	return longest + r.safetyDelay + allowedDelay
}

// waitingWritesTakeAllHandles reports whether the writes that have failed with pgx can exhaust
// SetMaxOpenConns. With the driver each of them keeps its handle while it waits for a writer.
func (r *round) waitingWritesTakeAllHandles(maxOpen int) bool {
	waiting := 0
	for i, want := range r.referee {
		if r.ops[i].kind.writes() && want.err != nil && r.driver[i].took > r.allowedTime() {
			waiting++
		}
	}
	return maxOpen > 0 && waiting >= maxOpen
}

// isOwed reports whether the driver must complete an operation because pgx has.
func (r *round) isOwed(i int) bool {
	forbidden := r.referee[i].source.forbidden() || r.ops[i].kind == opPing && r.pingedForbidden
	return r.referee[i].err == nil && !forbidden && !r.lockedOut
}

// metBrokenConn reports whether a write or a transaction was sent on a connection that had
// just been closed. That happens to pgx as well, and chance decides which operation it hits.
func (r *round) metBrokenConn(i int) bool {
	return r.justDisrupted && !r.ops[i].kind.isRetried() && cluster.OutcomeOf(r.driver[i].err) != cluster.NotSent
}

// meetsLimit reports whether one of the limits of the comparison in guarantees.md explains the result
// of an operation.
func (r *round) meetsLimit(got result) bool {
	waited := got.took > r.allowedTime() && (got.err == nil || errors.Is(got.err, context.Canceled))
	return r.handlesHeld && waited || r.mixedServers && pgerr.Code(got.err) == sqlstate.ReadOnlySQLTransaction
}

// checkCompletion checks the main promise. If pgx completes only a part of a burst, chance
// decides which part, so the driver must complete as many operations of each kind. Chance
// also decides which operations meet a limit, so each of those counts as completed.
func (r *round) checkCompletion() *violation {
	surplus := map[opKind]int{}
	misses := map[opKind]*violation{}
	for i, op := range r.ops {
		got, want := r.driver[i], r.referee[i]
		if got.err == nil && want.err == nil && !slices.Equal(got.values, want.values) {
			return &violation{"the result differs from pgx's", op, got}
		}
		if r.isOwed(i) {
			surplus[op.kind]--
		}
		switch {
		case r.meetsLimit(got):
			surplus[op.kind]++
		case got.err != nil && !r.metBrokenConn(i):
			misses[op.kind] = &violation{"the driver fails where pgx succeeds", op, got}
		case got.err == nil && got.took > r.allowedTime():
			misses[op.kind] = &violation{"the driver is more than a probe interval later than pgx", op, got}
		default:
			surplus[op.kind]++
		}
	}
	for _, op := range r.ops {
		if surplus[op.kind] < 0 {
			return misses[op.kind]
		}
	}
	return nil
}

// checkStandbyReads checks the promise of read_from=writers. A pooler can change the
// server of an open connection, which the driver sees only at its next probes.
func (c *comparison) checkStandbyReads(r *round) *violation {
	if c.scenario.setup.front != noPooler && r.justDisrupted || c.driverEnv.poolerMixesServers() {
		return nil
	}
	for i, got := range r.driver {
		if got.err == nil && got.source == fromStandby {
			return &violation{"a standby has answered a read", r.ops[i], got}
		}
	}
	return nil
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
	time.Sleep(probeInterval) // for writes that are still on their way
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
