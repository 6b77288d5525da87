package runner

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// origin says why a service sends the statements of one shape.
type origin uint8

const (
	originUnknown origin = iota
	// originFirstRequest is a statement that only the first request of a process has sent so far.
	originFirstRequest
	// originUnconfirmed is a statement that has arrived during one run. It may be a slow poller's.
	originUnconfirmed
	originRequest
	// originShared is a statement that both requests and the background send.
	originShared
	// originStartup is a statement that has arrived without a request, but only just after the start.
	originStartup
	originBackground
)

// transition is two statements that a request has sent one after the other, by their shapes.
type transition struct {
	previous, next uint32
	// parallel is set if the previous statement was still in progress, and failed if it has failed.
	parallel, failed bool
}

// lastStatement is how a request's statements have ended.
type lastStatement struct {
	shape  uint32
	nth    int
	fault  record.FaultKind
	status record.Status
	// calls counts the request's calls of stubs.
	calls int
}

// Profile is what has been learned about a service. It outlives the service's processes, and the
// Runners of one exploration share it. The zero value is ready, and is safe for concurrent use.
type Profile struct {
	mu          sync.Mutex
	origins     map[uint32]origin // by shape
	idleSQL     map[uint32]string // an example of each statement that has arrived without a request
	transitions map[transition]bool
	// endings has the last statements after which a request has sent nothing more.
	endings map[lastStatement]bool
	// leftovers has the statements that follow a response, and don't come without a request.
	leftovers map[uint32]bool
	// leftoverDelay is the longest pause before a statement that has followed the response.
	leftoverDelay time.Duration
	// needsBackground is set if a request has waited for a background statement.
	needsBackground bool
	// blocking has the background statements that have arrived while a request waited.
	blocking map[uint32]bool
	// firstRun is the first run of the first process, and repeatable is set if its first request has
	// succeeded again on a process that had served requests before.
	firstRun   *record.Run
	repeatable bool
	restarts   bool
	// healthyRuns is how many runs without a fault one process has been seen to serve, and maxRuns,
	// if not 0, is how many it may serve. A rate limit in its memory ends a process's use.
	healthyRuns, maxRuns int
	// survived has the faults after which the service has worked, at any copy and count. They need no
	// further probe, unless probesAlways is set.
	survived     map[record.Fault]bool
	probesAlways bool
	// lingers has, by token, the plans after whose responses the service is watched for longer.
	lingers map[string]bool
	// exitError is that of the first process that has died, and exitSuspects its latest plans with faults.
	exitError    string
	exitSuspects []record.Plan
	// failing has, for each statement, a plan whose only fault has hit it.
	failing map[uint32]record.Plan
	// repetitions is, by plan, how many runs with a fault a process had seen when it stopped working.
	repetitions map[string]int
}

// lock locks the profile until the returned function is called.
func (p *Profile) lock() (unlock func()) {
	p.mu.Lock()
	if p.origins == nil {
		p.origins, p.idleSQL, p.transitions = map[uint32]origin{}, map[uint32]string{}, map[transition]bool{}
		p.endings, p.repetitions = map[lastStatement]bool{}, map[string]int{}
		p.survived, p.lingers = map[record.Fault]bool{}, map[string]bool{}
		p.failing, p.leftovers, p.blocking = map[uint32]record.Plan{}, map[uint32]bool{}, map[uint32]bool{}
	}
	return p.mu.Unlock
}

// RestartForEachRun gives each later run a new process.
func (p *Profile) RestartForEachRun() {
	defer p.lock()()
	p.restarts = true
}

// Restarts reports whether each run gets a new process.
func (p *Profile) Restarts() bool {
	defer p.lock()()
	return p.restarts
}

// Linger makes each later run of a plan wait for a late death of the service.
func (p *Profile) Linger(plan record.Plan) {
	defer p.lock()()
	p.lingers[plan.Token()] = true
}

// Exit returns the error of the first process that has died, or "". suspects has the plans with faults
// that it had served just before, the oldest first.
func (p *Profile) Exit() (text string, suspects []record.Plan) {
	defer p.lock()()
	return p.exitError, p.exitSuspects
}

func (p *Profile) sawExit(text string, suspects []record.Plan) {
	defer p.lock()()
	if p.exitError == "" {
		p.exitError, p.exitSuspects = text, suspects
	}
}

// ProbeAlways makes a request without faults follow each later run with a fault.
func (p *Profile) ProbeAlways() {
	defer p.lock()()
	p.probesAlways = true
}

func faultAtAnyCopy(st *record.Statement) record.Fault {
	return record.Fault{Kind: st.Fault, At: record.Point{Shape: st.Shape}, Ending: st.Ending}
}

func (p *Profile) sawHealthy(run *record.Run) {
	defer p.lock()()
	for _, st := range run.Struck() {
		p.survived[faultAtAnyCopy(st)] = true
	}
}

// isHarmless reports whether the service has survived each fault of a run before, and only the requests
// that have met one have failed.
func (p *Profile) isHarmless(run *record.Run) bool {
	defer p.lock()()
	var struck [record.MaxCopies + 1]bool
	for _, st := range run.Struck() {
		if struck[st.At.Copy] = true; !p.survived[faultAtAnyCopy(st)] {
			return false
		}
	}
	for i, c := range run.Copies {
		if c.Status == record.Failed && !struck[i+1] {
			return false
		}
	}
	return !p.probesAlways
}

// MaxRuns returns after how many runs a process is replaced, or 0.
func (p *Profile) MaxRuns() int {
	defer p.lock()()
	return p.maxRuns
}

// FailingPlans returns a plan for each statement at which a single fault was tried.
func (p *Profile) FailingPlans() (plans []record.Plan) {
	defer p.lock()()
	for _, shape := range slices.Sorted(maps.Keys(p.failing)) {
		plans = append(plans, p.failing[shape])
	}
	return plans
}

// Repeat makes each later run of a plan repeat, up to n times, until the service stops working.
func (p *Profile) Repeat(plan record.Plan, n int) {
	defer p.lock()()
	p.repetitions[plan.Token()], p.probesAlways = max(p.repetitions[plan.Token()], n), true
}

// FirstRun returns the first run of the first process, or nil.
func (p *Profile) FirstRun() *record.Run {
	defer p.lock()()
	return p.firstRun
}

// OnlyInFirstRequest reports whether only the first request of a process sends a statement, as for a
// lazy initialization. A plan with a fault at that statement gets a new process.
func (p *Profile) OnlyInFirstRequest(st *record.Statement) bool {
	defer p.lock()()
	return !p.restarts && p.origins[st.Shape] == originFirstRequest
}

// Background returns an example of each statement that the service keeps sending without a request.
func (p *Profile) Background() (sql []string) {
	defer p.lock()()
	for _, shape := range slices.Sorted(maps.Keys(p.idleSQL)) {
		if p.origins[shape] == originBackground {
			sql = append(sql, p.idleSQL[shape])
		}
	}
	return sql
}

// Ambiguous returns a statement of the background that requests send too or wait for, or "".
func (p *Profile) Ambiguous() string {
	defer p.lock()()
	for _, shape := range slices.Sorted(maps.Keys(p.idleSQL)) {
		if o := p.origins[shape]; o == originShared || o == originBackground && p.blocking[shape] {
			return p.idleSQL[shape]
		}
	}
	return ""
}

// needsNewProcess reports whether a plan must meet a process that has served no request.
func (p *Profile) needsNewProcess(plan record.Plan) bool {
	defer p.lock()()
	return p.restarts || p.firstRun == nil ||
		slices.ContainsFunc(plan.Faults, func(f record.Fault) bool { return p.origins[f.At.Shape] == originFirstRequest })
}

func (p *Profile) isRepeatable() bool {
	defer p.lock()()
	return p.repeatable
}

func (p *Profile) originOf(shape uint32) origin {
	defer p.lock()()
	return p.origins[shape]
}

// sawIdle notes a statement that has arrived without a request.
func (p *Profile) sawIdle(sql string, text record.Text, mode gateMode) {
	o := originBackground
	if mode == modeStarted {
		o = originStartup
	}
	defer p.lock()()
	switch known := p.origins[text.Shape]; {
	case text.Role == record.Setup: // the next statement tells whose BEGIN it is
		p.origins[text.Shape] = originShared
		return
	case known == originRequest && (mode == modeObserving || mode != modeStarted && text.Role == record.Reads && p.idleSQL[text.Shape] != ""):
		p.origins[text.Shape] = originShared // just after a run, it may be work that a request has left behind
	case known != originRequest && known != originShared:
		p.origins[text.Shape] = max(known, o)
	}
	p.idleSQL[text.Shape] = sql
}

// sawBlocking notes background statements for which a request seems to have waited. Such a statement
// may hold the pool's only connection, or the request may have sent it. It is taken for the request's
// if it only reads, or if no request has sent another statement afterwards (wentOn). The result reports
// whether any was.
func (p *Profile) sawBlocking(held []record.Text, wentOn bool) (reassigned bool) {
	defer p.lock()()
	for _, text := range held {
		p.blocking[text.Shape] = true
		switch o := p.origins[text.Shape]; {
		case o == originStartup:
			p.origins[text.Shape], reassigned = originRequest, true
		case o == originBackground && (text.Role == record.Reads || !wentOn):
			p.origins[text.Shape], reassigned = originShared, true
		}
	}
	p.needsBackground = p.needsBackground || !reassigned
	return reassigned
}

// learn takes the statements of a run, and reports whether the run has to be repeated. A statement
// that is new belongs to a request only if it comes again.
func (p *Profile) learn(run *record.Run, firstOfProcess bool) (repeat bool) {
	defer p.lock()()
	sent := map[uint32]bool{}
	for _, st := range run.Statements {
		sent[st.Shape] = true
	}
	for shape := range sent {
		switch o := p.origins[shape]; {
		case o == originUnknown && firstOfProcess:
			p.origins[shape] = originFirstRequest
		case o == originUnknown:
			p.origins[shape], repeat = originUnconfirmed, true
		case o <= originUnconfirmed && !firstOfProcess:
			p.origins[shape] = originRequest
		}
	}
	if struck := run.Struck(); len(run.Plan.Faults) == 1 && len(struck) == 1 && !firstOfProcess && len(run.Plan.Order) == 0 {
		// An error inside a transaction needs the most care, and only a cut reaches BEGIN.
		st := struck[0]
		if st.Fault == record.Conflict || st.Role == record.Setup && st.Fault == record.CutBefore && st.Ending == record.Reset {
			if old, ok := p.failing[st.Shape]; !ok || run.Plan.Token() < old.Token() { // the same with any number of jobs
				p.failing[st.Shape] = run.Plan
			}
		}
	}
	if p.firstRun == nil {
		p.firstRun = run
	}
	p.repeatable = p.repeatable || !firstOfProcess && len(run.Plan.Faults) == 0 && run.Copies[0].Status == record.Succeeded
	return repeat
}

// sawOnce takes the statements of a run that its repetition hasn't confirmed for background statements.
func (p *Profile) sawOnce(run *record.Run) {
	defer p.lock()()
	for _, st := range run.Statements {
		if p.origins[st.Shape] != originUnconfirmed {
			continue
		}
		switch {
		case st.Role != record.Reads && st.Role != record.Works: // it only begins or ends a transaction
			p.origins[st.Shape] = originRequest
		default:
			p.origins[st.Shape] = originBackground
		}
	}
}
