package runner

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// How long a request may be silent before the held background statements run. The short time applies
// once a request has needed them.
const (
	yieldAfter      = time.Second
	knownYieldAfter = 20 * time.Millisecond
)

// requests is the copies of one execution on a service. The execution's mutex guards it.
type requests struct {
	process *serviceProcess
	profile *profile.Profile
	retry   bool
	// minLeftoverWait, if not 0, is how long each request is watched after its response.
	minLeftoverWait time.Duration

	// latest is the shape of each copy's latest statement outside a transaction.
	latest [record.MaxCopies + 1]uint32
	// yielded is set if the background statements were released for a silent request. blocking has those
	// that had arrived during the run, and statementsAtYield is the run's length at the last release.
	yielded           bool
	blocking          []record.Text
	statementsAtYield int
	// late has the statements that have followed a response after a pause, and aren't known to do so.
	late []uint32
	// cutShort is set if one of those has come twice, as an unknown poller's would without end.
	cutShort bool
	// lateDelay is the longest time for which a request has gone on after its response.
	lateDelay time.Duration
	endings   []profile.Ending
	// lastSucceeded is set if a request has begun after the last fault and has succeeded.
	lastSucceeded bool
}

func (q *requests) start(e *execution, c *copyState) {
	c.record.Connected = true
	env := e.env(e.sim, q.process.port, c.number)
	env.ServiceURL = q.process.url
	e.launch(c, func(ctx context.Context, env Env) (string, error) {
		result, err := q.send(ctx, e, env)
		_, isAborted := errors.AsType[*Abort](err)
		if !q.retry || err == nil || ctx.Err() != nil || isAborted {
			return result, err
		}
		e.mu.Lock()
		halted, from := c.halted, len(e.run.Statements)
		c.record.ResultIgnored = true // an idempotent endpoint may answer a repeated request in other words
		c.record.FirstAttempt = from
		e.mu.Unlock()
		if halted {
			return result, err
		}
		result, err = q.send(ctx, e, env)
		e.mu.Lock()
		defer e.mu.Unlock()
		if err != nil && !e.over {
			c.record.RetryRefused = isUndisturbed(e.run.Statements[min(from, len(e.run.Statements)):], c.number)
		}
		return result, err
	}, env)
}

// isUndisturbed reports whether a copy has used data in some statements, and has met no fault there.
func isUndisturbed(statements []record.Statement, number int) bool {
	return slices.ContainsFunc(statements, func(st record.Statement) bool { return st.At.Copy == number && st.UsesData() }) &&
		!slices.ContainsFunc(statements, func(st record.Statement) bool { return st.At.Copy == number && st.Fault != record.NoFault })
}

// send makes one request, and notes whether it shows that the service works after the faults.
func (q *requests) send(ctx context.Context, e *execution, env Env) (string, error) {
	e.mu.Lock()
	afterFaults := len(e.run.Struck()) == len(e.run.Plan.Faults)
	e.mu.Unlock()
	q.process.gate.inFlight.Add(+1)
	defer q.process.gate.inFlight.Add(-1)
	result, err := e.Programs[env.Number-1](ctx, env)
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.over {
		q.lastSucceeded = afterFaults && err == nil
	}
	// The service of each job has its own address.
	return strings.ReplaceAll(result, strings.TrimPrefix(env.ServiceURL, "http://"), "service"), err
}

func (q *requests) owner(e *execution, client hook.Session, text record.Text) *copyState {
	if client.Client != serviceClient || text.Role == record.RoleUnknown || !q.process.gate.isRequest(client.PID) {
		return nil
	}
	isShared := q.profile.Origins.Of(text.Shape) == profile.Shared && text.Role != record.Setup
	var copies []*copyState
	var candidates []profile.Candidate
	for _, c := range e.copies {
		if c == nil || !c.started() || c.stopped {
			continue
		}
		candidate := q.describe(e, c)
		repeats := candidate.Last.Shape == text.Shape && len(e.run.Struck()) == 0
		if isShared && (candidate.Busy || repeats || !c.returned.IsZero()) {
			continue // more likely a poller has sent it
		}
		copies, candidates = append(copies, c), append(candidates, candidate)
	}
	if len(copies) == 0 {
		return nil
	}
	i := q.profile.Requests.Sender(candidates, text.Shape)
	c := copies[i]
	q.latest[c.number] = text.Shape
	if candidates[i].Busy && e.run.Plan.IsSerial() && text.Role != record.Setup {
		e.run.Parallel = true
	}
	if !c.returned.IsZero() && time.Since(c.lastEvent) > tick && !q.profile.Requests.IsLeftover(text.Shape) {
		q.cutShort = q.cutShort || slices.Contains(q.late, text.Shape)
		q.late = append(q.late, text.Shape)
	}
	return c
}

func (q *requests) describe(e *execution, c *copyState) profile.Candidate {
	d := profile.Candidate{
		Last: profile.Ending{Calls: c.calls, Status: c.record.Status},
		Busy: len(c.gates) > 0, Pending: q.latest[c.number], Current: c == e.current,
	}
	for _, s := range e.sessions {
		d.Busy = d.Busy || s.copyState == c && s.busy && !s.cut
	}
	for i := len(e.run.Statements) - 1; i >= 0; i-- {
		if st := &e.run.Statements[i]; st.At.Copy == c.number {
			d.Last.Shape, d.Last.Nth, d.Last.Fault = st.Shape, st.At.Nth, st.Fault
			d.Failed = st.Code != "" || st.Fault != record.NoFault
			break
		}
	}
	return d
}

func (q *requests) finished(e *execution, c *copyState) bool {
	if q.process.hasExited() {
		return !c.returned.IsZero()
	}
	d := q.describe(e, c)
	if c.returned.IsZero() || d.Busy {
		if d.Current && len(c.gates) == 0 {
			q.yieldIfSilent(e, c)
		}
		return false
	}
	var wait time.Duration
	if !q.cutShort {
		wait = q.profile.Requests.LeftoverWait(d.Last, q.minLeftoverWait)
	}
	if !e.isSettled(c) {
		wait += rollbackGrace
	} else if wait > 0 && q.repeatsRecording(e, c) {
		wait = 0
	}
	if time.Since(c.lastEvent) < wait {
		if wait > e.Timeout/2 { // with a short timeout, the wait itself would count as a hang
			e.progress = time.Now()
		}
		return false
	}
	if !q.cutShort {
		q.endings = append(q.endings, d.Last)
	}
	q.lateDelay = max(q.lateDelay, c.lastEvent.Sub(c.returned))
	return true
}

// repeatsRecording reports whether a request that runs alone has done all that it did in the recording.
func (q *requests) repeatsRecording(e *execution, c *copyState) bool {
	if len(e.run.Plan.Faults) > 0 || len(e.run.Plan.Serial) > 1 {
		return false
	}
	var shapes []uint32
	for _, st := range e.run.Statements {
		if st.UsesData() && !driverQuery.MatchString(st.SQL) {
			shapes = append(shapes, st.Shape)
		}
	}
	return q.profile.Requests.HasDoneAll(shapes, c.calls)
}

// yieldIfSilent lets the held background statements run if a request seems to wait for them.
func (q *requests) yieldIfSilent(e *execution, c *copyState) {
	limit := yieldAfter
	if q.profile.Origins.NeedsBackground() {
		limit = knownYieldAfter
	}
	if inRun, held := q.process.gate.held(); held > 0 && time.Since(c.lastEvent) > limit {
		q.yielded, q.blocking, q.statementsAtYield = true, append(q.blocking, inRun...), len(e.run.Statements)
		q.process.gate.setMode(modeYielding)
	}
}

// learn updates the profile after the execution, and reports whether its run has to be repeated.
// earlier is the run that it repeats, or nil.
func (q *requests) learn(ctx context.Context, run, earlier *record.Run, firstOfProcess bool) (repeat bool, err error) {
	// Work after the response looks like a slow poller, but only a poller comes again without a request.
	limit := maxObservation
	if q.profile.SharesProcess {
		limit = sharedObservation
	}
	if found, err := q.process.observe(ctx, q.late, limit); found || err != nil {
		return true, err
	}
	// The first request of a process may be silent because it loads code, and a fault may cause a pause.
	if q.yielded && (!firstOfProcess || q.profile.Restarts()) && run.Plan.IsSerial() {
		repeat = q.profile.Origins.SawBlocking(q.blocking, len(run.Statements) > q.statementsAtYield)
	}
	q.profile.Requests.SawLeftovers(q.late, q.lateDelay)
	q.profile.Requests.SawEndings(q.endings, q.minLeftoverWait > 0 && q.lateDelay > tick)
	repeat = q.profile.SawRun(run, firstOfProcess) || repeat || q.cutShort
	if earlier != nil {
		q.profile.Origins.SawRepetition(earlier)
	}
	return repeat, nil
}
