package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/explain"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// ServiceSource is the Source of a Service. Start gives the database that the service starts on, and
// Rows and Snapshot describe the database that each run begins with.
type ServiceSource interface {
	Source
	// Snapshot returns nil for the database as the service's start leaves it.
	Snapshot() *Snapshot
}

// Service is the Subject whose copies are requests to one server. The server keeps running between
// runs, and its database is reset under it.
type Service struct {
	supervisor
	retry    bool
	requests *requests // of the latest execution
	// confirming is set from Refresh until the next run with a fault or an order.
	confirming bool
}

// NewService returns the Subject for a server, which listens on the port of Env.ServiceURL until its
// context ends. With retry, a failed request is repeated once.
func NewService(server Program, known *profile.Profile, retry bool) *Service {
	return &Service{program: server, profile: known, retry: retry}
}

// How long each request is watched after its response, in the first run and in the run that confirms a
// finding. The longer time outlasts the usual pause of a retry.
const (
	firstLeftoverWait   = 500 * time.Millisecond
	confirmLeftoverWait = 1500 * time.Millisecond
)

// maxAttempts bounds the repetitions of a run in which the profile keeps changing.
const maxAttempts = 4

// Refresh gives the next run a new process, so that a finding doesn't depend on earlier runs.
func (s *Service) Refresh() error {
	s.confirming = true
	return s.close()
}

// StartOver stops the service, and replaces all that is known about it.
func (s *Service) StartOver(known *profile.Profile) error {
	err := s.close()
	s.profile = known
	return err
}

// StopAndDiagnose stops the service after a request has failed. It reports whether the service has ever
// connected to the database, and returns the service's own error, which may have the end of its output.
func (s *Service) StopAndDiagnose() (connected bool, stopErr error) {
	p := s.process
	if p == nil {
		return true, nil
	}
	err := s.close()
	return p.connected.Load(), errors.Join(p.stopError(), err)
}

// Finish stops the service after a search. If the search was short, it first gives the timers that the
// first fault may have set the time to end the service.
func (s *Service) Finish(ctx context.Context) error {
	if p := s.process; p != nil && len(p.faulted) > 0 {
		p.gate.setMode(modeIdle)
		_ = p.sleep(ctx, confirmLeftoverWait-time.Since(p.faulted[0].ended)) // close notes an exit
	}
	return s.close()
}

// Inspect calls f while the service runs on the database of source. f must not change that.
func (s *Service) Inspect(ctx context.Context, r *Runner, source ServiceSource, f func(*simnode.Sim) error) error {
	if err := s.prepare(ctx, r, source); err != nil {
		return err
	}
	return f(s.process.sim)
}

// Snapshot saves the database of the service that Inspect has started.
func (s *Service) Snapshot(ctx context.Context) (snapshot *Snapshot, err error) {
	dump, err := s.process.dump(ctx)
	if err == nil {
		snapshot, err = takeSnapshot(ctx, s.process.sim, s.process.admin, dump)
	}
	if err != nil {
		return nil, fmt.Errorf("saving the service's database: %w", err)
	}
	return snapshot, nil
}

// Switch lets the running process serve another search.
func (s *Service) Switch(known *profile.Profile, retry bool) {
	s.profile, s.retry, s.confirming = known, retry, false
	if p := s.process; p != nil {
		p.faulted, p.skippedProbe = nil, p.runs > 0 // the damage of an earlier search may show only now
	}
}

// Observe watches the service without a request. It reports whether the first run had a statement of a
// poller, and then makes the next run the first one again.
func (s *Service) Observe(ctx context.Context) (found bool, err error) {
	first := s.profile.FirstRun()
	if s.process == nil || first == nil {
		return false, nil
	}
	var shapes []uint32
	for _, st := range first.Statements {
		if s.profile.OnlyInFirstRequest(&st) {
			shapes = append(shapes, st.Shape)
		}
	}
	if found, err = s.process.observe(ctx, shapes, maxObservation); found {
		s.profile.ForgetFirstRun()
	}
	return found, err
}

func (s *Service) run(ctx context.Context, r *Runner, from Source, plan record.Plan) (run *record.Run, err error) {
	source, ok := from.(ServiceSource)
	if !ok {
		return nil, errors.New("a service needs a ServiceSource")
	}
	repetitions, lingers := s.profile.Health.Treatment(plan)
	for left := repetitions; left > 0; left-- {
		s.confirming = s.confirming || lingers && left == 1
		if run, err = s.runUntilKnown(ctx, r, source, plan); err != nil || s.process == nil {
			break
		}
	}
	return run, err
}

// runUntilKnown repeats a plan until its run has no statement that may be a background statement.
func (s *Service) runUntilKnown(ctx context.Context, r *Runner, source ServiceSource, plan record.Plan) (*record.Run, error) {
	var earlier *record.Run
	for attempt := 1; ; attempt++ {
		firstOfProcess, err := s.chooseProcess(ctx, r, source, plan)
		if err != nil {
			return nil, err
		}
		run, err := s.execute(ctx, r, source, plan)
		if err != nil {
			return nil, err
		}
		if plan.ClosesIdle {
			return run, s.closeIdleConnections(ctx, run, r.Timeout)
		}
		repeat := false
		if run.Hang == "" && !s.process.hasExited() {
			if repeat, err = s.requests.learn(ctx, run, earlier, firstOfProcess); err != nil {
				return nil, err
			}
		}
		invalid, err := s.checkHealth(ctx, r, source, run)
		if err != nil {
			return nil, err
		}
		if !invalid && (!repeat || s.process == nil) || attempt == maxAttempts {
			s.confirming = s.confirming && plan.IsSerial()
			return run, nil
		}
		earlier = run
	}
}

// idleCloseWait is how long a service has to notice that its connections are closed, on a quiet machine.
const idleCloseWait = 250 * time.Millisecond

// closeIdleConnections notes in run whether the service dies when its connections are closed. It then stops
// the process, whose pool may still have dead connections.
func (s *Service) closeIdleConnections(ctx context.Context, run *record.Run, timeout time.Duration) error {
	p := s.process
	p.gate.setMode(modeIdle)
	p.port.closeConnections()
	if p.sleep(ctx, idleCloseWait) == nil {
		p.awaitTurn(timeout)
	}
	if !p.isListening() { // its exit is about to be reported
		_ = p.sleep(ctx, stopTimeout)
	}
	if p.hasExited() {
		run.ServiceCrash = p.exitError().Error()
	}
	return s.close()
}

// chooseProcess provides a process that has served no request if the plan needs that, and otherwise
// one that has served a request. The database is reset afterwards.
func (s *Service) chooseProcess(ctx context.Context, r *Runner, source ServiceSource, plan record.Plan) (firstOfProcess bool, err error) {
	needsNew := s.profile.NeedsNewProcess(plan)
	if p, limit := s.process, s.profile.MaxRuns(); p != nil && (needsNew && p.runs > 0 || limit > 0 && p.runs >= limit) {
		if err := s.close(); err != nil {
			return false, err
		}
	}
	if err := s.prepare(ctx, r, source); err != nil || needsNew || s.process.runs > 0 {
		return needsNew, err
	}
	if _, err := s.execute(ctx, r, source, oneRequest); err != nil {
		return false, err
	}
	if err := s.prepare(ctx, r, source); err != nil {
		return false, err
	}
	if s.process.runs == 0 { // a request changes the schema, or ends the process
		s.profile.RestartForEachRun()
	}
	return s.process.runs == 0, nil
}

// execute runs a plan on the prepared process.
func (s *Service) execute(ctx context.Context, r *Runner, source Source, plan record.Plan) (*record.Run, error) {
	s.requests = &requests{process: s.process, profile: s.profile, retry: s.retry}
	switch {
	case s.confirming && len(plan.Faults) > 0:
		s.requests.minLeftoverWait = confirmLeftoverWait
	case s.profile.IsBeforeFirstRun():
		s.requests.minLeftoverWait = firstLeftoverWait
	}
	s.process.runs++
	s.process.gate.delays.Store(!s.profile.IsRepeatable() && !plan.MayFail)
	s.process.gate.setMode(modeRunning)
	defer s.process.gate.setMode(modeResetting)
	run, err := r.execute(ctx, source, s.process.sim, plan)
	if err == nil && leavesOpen(run) {
		s.process.gate.abandonRequests()
	}
	return run, err
}

func leavesOpen(run *record.Run) bool {
	return slices.ContainsFunc(run.Copies, func(c record.Copy) bool { return c.LeftOpen > 0 })
}

func (s *Service) start(e *execution, c *copyState) { s.requests.start(e, c) }

func (s *Service) owner(e *execution, client hook.Session, text record.Text) *copyState {
	return s.requests.owner(e, client, text)
}

func (s *Service) finished(e *execution, c *copyState) bool { return s.requests.finished(e, c) }

// Record lets a client use the running service. The service must have been started by Inspect.
func (s *Service) Record(ctx context.Context, r *Runner, source Source, atFirstRequest func(*simnode.Sim) error) *Journal {
	p := s.process
	j := &Journal{
		ctx: ctx, runner: r, process: p, simulated: source.Simulated(), atFirstRequest: atFirstRequest,
		changes: record.Delta{}, pending: record.Delta{}, inRequest: map[uint32]bool{}, watches: profile.NewWatchPolicy(),
	}
	hooks := hook.Set{Detailed: true, Before: j.before, After: j.after}
	hooks.Idle, hooks.Close = onTransactionEnd(j.transactionEnded)
	if j.simulated {
		hooks.AfterCommit = j.committed
	}
	j.stopHooks = p.sim.Intercept(hooks)
	p.gate.setMode(modeBooting)
	return j
}

// checkHealth notes in run whether the service has died or keeps failing, and stops a process that
// later runs can't use. invalid says that the run has to be repeated, because earlier runs may
// have caused the failure.
func (s *Service) checkHealth(ctx context.Context, r *Runner, source ServiceSource, run *record.Run) (invalid bool, err error) {
	p, served := s.process, s.process.runs
	leftOpen := leavesOpen(run)
	isFinding := leftOpen && (len(r.openReads) == 0 || !oracle.LeavesOnlyReadsOpen(run))
	faulted, maxWait := len(run.Struck()) > 0, r.Timeout
	isExpected := s.profile.NeverReconnects && run.LostConnection()
	if isExpected {
		maxWait = expectedOutage
	}
	if faulted {
		p.faulted = append(p.faulted, servedPlan{run.Again(), time.Now()})
	}
	switch {
	case run.Hang != "", isFinding: // the process is replaced in any case
	case faulted && s.requests.lastSucceeded, !faulted && (!run.Failed() || run.Plan.MayFail): // it works
	case !s.profile.Health.NeedsProbe(run):
		p.skippedProbe = true
	default:
		if run.Outage, err = s.probe(ctx, r, source, maxWait); err != nil || s.process == nil {
			return false, err
		}
	}
	if p.hasExited() {
		run.ServiceCrash, run.Outage = p.exitError().Error(), ""
	}
	if run.Hang == "" && run.Outage == "" && run.ServiceCrash == "" && !isFinding {
		s.profile.Health.SawHealthy(run)
		if leftOpen {
			return false, s.close()
		}
		return false, nil
	}
	if err := s.close(); err != nil || isExpected && run.Outage != "" {
		return false, err
	}
	if p.skippedProbe && (run.Hang != "" || run.Outage != "") { // an earlier run may have done the damage
		s.profile.Health.ProbeAlways()
		return true, nil
	}
	if run.Outage != "" {
		if invalid, err = s.failsWithoutFaults(ctx, r, source, run, served+1); invalid || err != nil {
			return invalid, err
		}
	}
	if run.Hang != "" || run.Outage != "" {
		s.profile.Health.Repeat(run.Again(), len(p.faulted))
	}
	return false, nil
}

// expectedOutage is how long a service may fail before it is restarted, once such an outage has been reported.
const expectedOutage = 50 * time.Millisecond

// oneRequest is the plan that warms a process up, and that checks its health.
var oneRequest = record.Plan{Serial: []int{1}}

// probe sends requests without a fault until one succeeds, and otherwise returns the last error. A
// pool may need a request to notice a dead connection, and a circuit breaker needs time.
func (s *Service) probe(ctx context.Context, r *Runner, source ServiceSource, maxWait time.Duration) (outage string, err error) {
	p := s.process
	if !s.profile.IsRepeatable() { // a second request may fail even without a fault
		if !p.isListening() { // its exit is about to be reported
			_ = p.sleep(ctx, stopTimeout)
		}
		return "", nil
	}
	for pause, deadline := time.Millisecond, time.Now().Add(maxWait); !p.hasExited(); pause = min(4*pause, time.Second) {
		if err := p.reset(ctx, source, r.Timeout); errors.Is(err, errSchemaChanged) {
			return "", s.close()
		} else if err != nil {
			return "", err
		}
		run, err := s.execute(ctx, r, source, oneRequest)
		switch {
		case err != nil || run.Copies[0].Status == record.Succeeded:
			return "", err
		case run.Hang != "":
			return fmt.Sprintf("no response within %v", r.Timeout), nil
		case time.Now().After(deadline):
			return fmt.Sprintf("%s (still after %v)", run.Copies[0].Error, maxWait), nil
		}
		p.gate.setMode(modeIdle)                           // a health check may repair the service
		_ = p.sleep(ctx, min(pause, time.Until(deadline))) // the loop notices an exit, and execute the end of ctx
	}
	return "", nil
}

// failsWithoutFaults reports whether a new process stops serving within so many clean runs, as one
// with a rate limit does. Processes are then replaced before that.
func (s *Service) failsWithoutFaults(ctx context.Context, r *Runner, source ServiceSource, outage *record.Run, runs int) (bool, error) {
	if s.profile.CanServe(runs) { // but the request's credentials may have expired since
		runs = 1
	}
	served := 0
	for ; served < runs; served++ {
		if err := s.prepare(ctx, r, source); err != nil {
			return false, err
		}
		run, err := s.execute(ctx, r, source, record.Clean(len(r.Programs)))
		if err != nil {
			return false, errors.Join(err, s.close())
		}
		if run.Copies[0].Status != record.Succeeded {
			break
		}
	}
	if served == 0 {
		failure, err := s.probe(ctx, r, source, r.Timeout) // the new process may not have been ready
		if failure != "" {
			err = fmt.Errorf("the request has succeeded before, but now fails on a new process without any fault, "+
				"as it does when its credentials have expired: %s", explain.Hide(failure, outage))
		}
		if err != nil {
			return false, errors.Join(err, s.close())
		}
	}
	s.profile.SawServe(served, served < runs)
	return served < runs, s.close()
}
