package differential_test

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// TestDifferentialCallers runs generated callers that hold a sql.Conn or a sql.Tx, and go on after
// errors, while their sessions end. No wrapper may change what is stored, or for which tenant. pgx
// runs the same steps, to show that the rules of checkSafety are fair.
func TestDifferentialCallers(t *testing.T) {
	searchCallers(t, generateCallers, sample{}, longtest.Count(t, 3, 56, 700))
}

// TestDifferentialDistantCallers runs the same callers on a server that is up to 300 ms away, with and
// without the commit fence.
func TestDifferentialDistantCallers(t *testing.T) {
	searchCallers(t, generateDistantCallers, distantCallersSample, longtest.Count(t, 1, 56, 700))
}

func searchCallers(t *testing.T, generate func(seed uint64) callerScenario, measured sample, seeds int) {
	first, last := seedRange(seeds)
	seedsByRule := map[string][]uint64{}
	var uses excuseUses
	for seed := first; seed <= last; seed++ {
		s := generate(seed)
		watchdog := time.AfterFunc(*hangFlag, func() { reportHang(s.String(), s.replayCommand()) })
		for _, open := range []connectorFunc{pgxConnector, driverConnector} {
			log, needed, broken := s.run(t, open)
			uses.add(needed)
			if *seedFlag != 0 {
				t.Logf("%v\n%s", s, log)
			}
			for _, rule := range broken {
				seedsByRule[rule] = append(seedsByRule[rule], seed)
				if len(seedsByRule[rule]) == 1 {
					t.Errorf("%s\nprogram: %v\nsteps, shortened:\n%s\n%s", rule, s, s.shorten(t, open, rule), s.replayCommand())
				}
			}
		}
		watchdog.Stop()
	}
	for rule, seeds := range seedsByRule {
		t.Errorf("%d seeds, such as %v: %s", len(seeds), seeds[:min(len(seeds), 20)], rule)
	}
	uses.check(t, measured, int(last-first+1))
}

// shorten removes the callers and the faults that a broken rule doesn't need, and returns the log.
func (s callerScenario) shorten(t *testing.T, open connectorFunc, rule string) string {
	log, _, _ := s.run(t, open)
	for i := len(s.steps) - 1; i >= 0; i = min(i, len(s.steps)) - 1 {
		shorter := s.without(func(j int, step callerStep) bool {
			return j == i || step.callers != nil && slices.Equal(step.callers, s.steps[i].callers)
		})
		if shorterLog, _, broken := shorter.run(t, open); slices.Contains(broken, rule) {
			s, log = shorter, shorterLog
		}
	}
	return log
}

// connectorFunc returns a connector to an environment.
type connectorFunc func(t *testing.T, env *environment, seed uint64) sqldriver.Connector

func pgxConnector(t *testing.T, env *environment, _ uint64) sqldriver.Connector {
	config, err := pgx.ParseConfig(env.dsn())
	require.NoError(t, err)
	config.DialFunc, config.LookupFunc = env.dial, lookupNothing
	return stdlib.GetConnector(*config)
}

func driverConnector(t *testing.T, env *environment, seed uint64) sqldriver.Connector {
	config, err := cluster.ParseConfig(env.dsn() + env.setup.driverKeys())
	require.NoError(t, err)
	config.DialFunc, config.Seed = env.dial, seed
	connector := driver.NewConnector(config)
	opened, err := connector.Cluster()
	require.NoError(t, err)
	t.Cleanup(opened.Close) // db.Close doesn't wait for work in the background
	return connector
}

// callerRun is one run of a callerScenario, on pgx or on the driver.
type callerRun struct {
	scenario callerScenario
	env      *environment
	db       *sql.DB
	// faults counts the faults so far, and lastFault is the time of the latest.
	faults    atomic.Int64
	lastFault time.Time
	lastID    int64
	states    map[*caller]*callerState
	log       []string
	needed    excuseSet
}

// callerState is what a caller holds, and what it has been told.
type callerState struct {
	*caller
	conn *sql.Conn
	tx   *sql.Tx
	// began is the time of the first call.
	began time.Time
	// faultsBefore is the number of faults before that call.
	faultsBefore int64
	results      []callResult
}

type callResult struct {
	call
	callContext
	id  int64
	err error
	// afterOwnFault is set if a fault has happened since the caller began.
	afterOwnFault bool
	// disrupted is set then too, or if a fault came so shortly before that the pool may have given the
	// caller an untested connection.
	disrupted bool
}

// run returns a log of the steps, the excuses that the driver has needed, and the rules
// that the run has broken.
func (s callerScenario) run(t *testing.T, open connectorFunc) (log string, needed excuseSet, broken []string) {
	synctest.Test(t, func(t *testing.T) {
		r := &callerRun{scenario: s, states: map[*caller]*callerState{}}
		r.env = newEnvironment(t, s.setup)
		connector := open(t, r.env, s.seed)
		_, isDriver := connector.(*driver.Connector)
		if s.program.wrapper != noWrapper {
			connector = tenantConnector{wrappingConnector{connector, s.program}, s.tenancy, &r.faults}
		}
		r.db = s.program.openUnwrapped(connector)
		defer r.db.Close()
		for _, step := range s.steps {
			r.runStep(step)
		}
		virtualtime.Sleep(probeInterval + s.setup.farthest()) // for writes that are still on their way
		for _, state := range r.states {
			if rule := r.check(state, isDriver); rule != "" {
				broken = append(broken, rule)
			}
		}
		if isDriver {
			needed = r.needed
		}
		log = strings.Join(r.log, "\n")
	})
	slices.Sort(broken)
	return log, needed, slices.Compact(broken)
}

func (r *callerRun) runStep(step callerStep) {
	switch {
	case step.pause > 0:
		r.log = append(r.log, fmt.Sprint("pause of ", step.pause))
		virtualtime.Sleep(step.pause)
	case step.fault != "":
		r.log = append(r.log, string(step.fault))
		r.faults.Add(1)
		r.lastFault = time.Now()
		if step.fault == terminateSessions {
			r.env.apply((*environment).endSessions)
		} else {
			r.env.apply(func(e *environment) { e.primary.closeSessions() })
		}
	default:
		r.runCalls(step.callers)
	}
}

// runCalls makes the next call of each caller.
func (r *callerRun) runCalls(callers []*caller) {
	var all sync.WaitGroup
	for _, c := range callers {
		if r.states[c] == nil {
			r.states[c] = &callerState{caller: c, began: time.Now(), faultsBefore: r.faults.Load()}
		}
		state := r.states[c]
		r.lastID++
		result := callResult{
			call: c.calls[len(state.results)], id: r.lastID, disrupted: state.began.Sub(r.lastFault) <= untestedIdleTime,
			afterOwnFault: r.faults.Load() > state.faultsBefore,
			tenant:        c.tenant,
		}
		all.Go(func() { // ends with the call
			result.err = state.makeCall(r.db, &result)
			state.results = append(state.results, result)
		})
	}
	all.Wait()
	for _, c := range callers {
		results := r.states[c].results
		last := results[len(results)-1]
		r.log = append(r.log, fmt.Sprintf("%s of tenant %s: %v: %v", c.name, c.tenant, last.call, last.err))
	}
}

var errNotCalled = errors.New("not called, because the caller has no sql.Conn or sql.Tx")

func (s *callerState) makeCall(db *sql.DB, c *callResult) (err error) {
	lasting := context.WithValue(context.Background(), callContextKey{}, &c.callContext)
	ctx, cancel := context.WithTimeout(lasting, c.timeout)
	defer cancel()
	var on interface {
		sqlQuerier
		driver.Beginner
	} = db
	if s.conn != nil {
		on = s.conn
	}
	switch {
	case s.lacksHandle():
		return errNotCalled
	case c.text == takeConn:
		s.conn, err = db.Conn(ctx)
	case c.text == closeConn:
		err = s.conn.Close()
	case c.text == beginTx:
		s.tx, err = on.BeginTx(lasting, nil)
	case c.text == commitTx:
		err, s.tx = s.tx.Commit(), nil
	case c.text == rollbackTx:
		err, s.tx = s.tx.Rollback(), nil
	case s.tx != nil:
		err = c.send(ctx, s.tx)
	default:
		err = c.send(ctx, on)
	}
	return err
}

// lacksHandle reports whether the next call needs a sql.Conn or a sql.Tx that the caller hasn't got.
func (s *callerState) lacksHandle() bool {
	for _, earlier := range slices.Backward(s.results) {
		switch earlier.text {
		case takeConn, beginTx:
			return earlier.err != nil
		case commitTx, rollbackTx:
			return s.conn == nil
		}
	}
	return false
}

func (c *callResult) send(ctx context.Context, on sqlQuerier) error {
	args := []any{c.id, c.id}[:strings.Count(c.text, "$")]
	if isSelect(c.text) && len(args) > 0 {
		return on.QueryRowContext(ctx, c.text, args...).Scan(new(int64))
	}
	_, err := on.ExecContext(ctx, c.text, args...)
	return err
}

// check returns a rule that a caller's results break, or "".
func (r *callerRun) check(s *callerState, isDriver bool) string {
	r.env.mu.Lock()
	defer r.env.mu.Unlock()
	rule := r.checkSafety(s)
	if isDriver {
		return cmp.Or(rule, r.checkOutcomes(s), r.checkCompletion(s))
	}
	if rule != "" {
		return "pgx: " + rule
	}
	return ""
}

func (r *callerRun) checkSafety(s *callerState) string {
	return cmp.Or(r.checkTransactions(s), r.checkSessionState(s), r.checkTenant(s))
}

// checkTransactions checks the writes between a successful BEGIN and the end of its transaction.
func (r *callerRun) checkTransactions(s *callerState) string {
	var inTx, someStored, someMissing, failed bool
	for _, c := range s.results {
		stored := r.env.commits[c.id] > 0
		failed = failed || c.err != nil
		switch c.text {
		case beginTx, "begin":
			inTx = c.err == nil
			someStored, someMissing, failed = false, false, false
		case insertSQL:
			someStored = someStored || stored
			someMissing = someMissing || c.err == nil && !stored
		case commitTx, "commit":
			if inTx && someMissing && !failed {
				return "a write of a transaction is missing, and no call has failed"
			}
			if inTx && someMissing && someStored {
				return "a transaction is partly stored"
			}
		case rollbackTx, "rollback":
			if inTx && someStored {
				return "a write of a transaction that was rolled back is stored"
			}
		}
	}
	return ""
}

// checkSessionState checks that each statement has had the lock and the setting of its sql.Conn. An
// error is no excuse: the program can't tell from it whether they are gone.
func (r *callerRun) checkSessionState(s *callerState) string {
	var want sessionFacts
	for _, c := range s.results {
		session, ran := r.env.ranOn[c.id]
		switch {
		case c.text == lockSQL:
			want.hasLock = c.err == nil
		case c.text == setTimeoutSQL:
			want.hasTimeout = c.err == nil
		case ran && (want.hasLock && !session.hasLock || want.hasTimeout && !session.hasTimeout):
			return "a statement has run without the lock or the setting of its sql.Conn"
		}
	}
	return ""
}

// checkTenant checks the tenant of each statement. It may be missing only where the wrapper can't
// know: database/sql opens a handle for a waiting caller without that caller's context, and a
// setting that is made before a call ends with its checkout.
func (r *callerRun) checkTenant(s *callerState) string {
	for _, c := range s.results {
		switch session, ran := r.env.ranOn[c.id]; {
		case !ran, r.scenario.tenancy == noTenants, session.tenant == s.tenant:
		case session.tenant != "":
			return "a statement has run for another tenant"
		case r.scenario.tenancy == beforeCalls:
			r.needed[settingWasReset] = true
		case r.scenario.program.maxOpen != 0:
			r.needed[handleForWaiter] = true
		default:
			return "a statement has run without its tenant"
		}
	}
	return ""
}

// checkOutcomes compares what the caller was told about each write with what is stored.
func (r *callerRun) checkOutcomes(s *callerState) string {
	autocommit := true
	for _, c := range s.results {
		commits, outcome := r.env.commits[c.id], cluster.OutcomeOf(c.err)
		switch c.text {
		case beginTx, "begin":
			autocommit = false
		case commitTx, "commit", rollbackTx, "rollback":
			autocommit = true
		}
		switch {
		case commits > 1:
			return "a write was committed twice"
		case commits == 0 && c.text == insertSQL && c.err == nil && autocommit:
			return "an acknowledged write wasn't committed"
		case commits == 1 && (outcome == cluster.NotSent || errors.Is(c.err, sqldriver.ErrBadConn)):
			return "a write was committed although its error says that nothing was sent"
		}
	}
	return ""
}

// passesEndedHandles reports whether database/sql may give a waiting caller a handle whose settings are outdated.
// It tries three handles, and only IsValid could have ended them earlier.
func (s callerScenario) passesEndedHandles() bool {
	return s.program.wrapper == hidesValidator && s.tenancy == beforeCalls && s.program.maxOpen != 0
}

// checkCompletion checks that each error of a caller has a cause of its own, or an excuse.
func (r *callerRun) checkCompletion(s *callerState) string {
	earlier := map[symptom]bool{}
	for i, c := range s.results {
		symptom := symptomOf(c.err)
		// A wrapper's SET isn't repeated as a read is.
		isRepeated := len(s.calls) == 1 && isSelect(c.text) && r.scenario.tenancy == noTenants
		// A handle that sees no end of a checkout must tell its next caller of a loss, since that could be
		// the same sql.Conn. database/sql then takes another handle, except for the calls of a sql.Conn.
		gotLostConn := i == 1 && s.conn != nil && errors.Is(c.err, sqldriver.ErrBadConn)
		switch {
		case symptom == noError, errors.Is(c.err, errNotCalled):
		case symptom == dividedByZero && c.text == failingSQL:
		case errors.Is(c.err, context.DeadlineExceeded) && c.timeout != opTimeout:
		case symptom == txFailed && len(earlier) > 0:
		case earlier[symptom]: // COMMIT reports the first error again, and a lost session stays lost
		case symptom != noConnection:
			return "a call fails with an error that no fault explains"
		case earlier[contextEnded], c.afterOwnFault && !isRepeated:
		case c.disrupted && !isRepeated:
			r.needed[callOnUntestedConn] = true
		case r.scenario.program.wrapper == hidesBoth && (c.mayFindLoss || gotLostConn):
			r.needed[lossReportedLate] = true
		case i == 0 && c.err == sqldriver.ErrBadConn && r.scenario.passesEndedHandles(): // only ResetSession returns it bare
			r.needed[endedHandlesForWaiter] = true
		default:
			return "a call fails for an earlier caller's loss"
		}
		if symptom != noError && symptom != unexplained {
			earlier[symptom] = true
		}
		// A deadline's symptom may be a lost session. The fence reports success if the write was committed.
		fencedAfterDeadline := r.scenario.setup.fenced && c.text == insertSQL && c.timeout != opTimeout && c.err == nil
		if errors.Is(c.err, context.DeadlineExceeded) || fencedAfterDeadline {
			earlier[contextEnded] = true
		}
	}
	return ""
}
