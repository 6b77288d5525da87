package runner

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// ServiceSource is the Source of a Service. Start gives the database that the service starts on, and
// Rows and Snapshot describe the database that each run begins with.
type ServiceSource interface {
	Source
	// Snapshot returns a result of Service.Modify, or nil for the database as the service's start leaves it.
	Snapshot() *Snapshot
}

// Service is the Subject whose copies are requests to one server. The server keeps running between
// runs, and its database is reset under it. Program and Profile must be set.
type Service struct {
	// Program is the server. It listens on the port of Env.ServiceURL until its context ends.
	Program Program
	// Retry repeats a failed request once.
	Retry   bool
	Profile *Profile

	httpPort string          // stays the same after a restart
	process  *serviceProcess // nil if the next run has to start one
	requests requests
	// confirming is set from Refresh until the next run with a fault or an order.
	confirming bool
}

const (
	// firstQuiet is how long the first process is watched for background statements. It is longer than
	// firstLeftoverWait, so that no unknown poller keeps a run from ending.
	firstQuiet, laterQuiet = 600 * time.Millisecond, 30 * time.Millisecond
	// maxObservation bounds the wait for a slow poller.
	maxObservation = 10 * time.Second
	// maxAttempts bounds the repetitions of a run in which the profile keeps changing.
	maxAttempts = 4
)

// Refresh gives the next run a new process, so that a finding doesn't depend on earlier runs.
func (s *Service) Refresh() error {
	s.confirming = true
	return s.close()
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

func (s *Service) close() error {
	p := s.process
	if s.process = nil; p == nil {
		return nil
	}
	var abort *Abort
	if p.hasExited() {
		if errors.As(p.exitError(), &abort) {
			return errors.Join(abort, p.stop())
		}
		s.Profile.sawExit(p.exitError().Error(), p.recentFaults())
	}
	return p.stop()
}

// Modify applies a change to the database of source while the service runs, and returns the result.
func (s *Service) Modify(ctx context.Context, r *Runner, source ServiceSource, change func(*simnode.Sim) error) (*Snapshot, error) {
	if err := s.prepare(ctx, r, source); err != nil {
		return nil, err
	}
	if err := change(s.process.sim); err != nil {
		return nil, err
	}
	snapshot, err := takeSnapshot(ctx, s.process.admin)
	if err != nil {
		return nil, fmt.Errorf("saving the service's database: %w", err)
	}
	s.process.restored = snapshot
	return snapshot, nil
}

// Observe watches the service without a request for as long as it has been running, so that each
// poller that has fired before fires again. It reports whether the first run had one's statement, and
// then makes the next run the first one again.
func (s *Service) Observe(ctx context.Context) (found bool, err error) {
	first := s.Profile.FirstRun()
	if s.process == nil || first == nil {
		return false, nil
	}
	var shapes []uint32
	for _, st := range first.Statements {
		if s.Profile.OnlyInFirstRequest(&st) {
			shapes = append(shapes, st.Shape)
		}
	}
	if found, err = s.observe(ctx, shapes); found {
		defer s.Profile.lock()()
		s.Profile.firstRun = nil
	}
	return found, err
}

// observe reports whether the service sends any of the statements without a request.
func (s *Service) observe(ctx context.Context, shapes []uint32) (found bool, err error) {
	if len(shapes) == 0 {
		return false, nil
	}
	s.process.gate.setMode(modeObserving)
	if err := s.process.sleep(ctx, min(time.Since(s.process.started), maxObservation)); err != nil && !s.process.hasExited() {
		return false, err
	}
	return slices.ContainsFunc(shapes, func(shape uint32) bool { return s.Profile.originOf(shape) >= originShared }), nil
}

// prepare starts the service if need be, and resets its database.
func (s *Service) prepare(ctx context.Context, r *Runner, source ServiceSource) error {
	if s.process != nil && !s.process.hasExited() {
		if err := s.process.reset(ctx, source, r.Timeout); !errors.Is(err, errSchemaChanged) {
			return err
		}
	}
	if err := s.close(); err != nil {
		return err
	}
	if s.httpPort == "" {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return fmt.Errorf("a port for the service: %w", err)
		}
		_, s.httpPort, _ = net.SplitHostPort(listener.Addr().String())
		_ = listener.Close() // the service opens it again
	}
	p, err := startService(ctx, r, s, source)
	if err != nil {
		return err
	}
	s.process = p
	quiet := laterQuiet
	if source.Snapshot() == nil {
		quiet = firstQuiet
	}
	if err := p.settle(ctx, quiet, r.Timeout); err != nil {
		return err
	}
	return p.reset(ctx, source, r.Timeout)
}

func (s *Service) run(ctx context.Context, r *Runner, from Source, plan record.Plan) (run *record.Run, err error) {
	source, ok := from.(ServiceSource)
	if !ok {
		return nil, errors.New("a service needs a ServiceSource")
	}
	unlock := s.Profile.lock()
	repetitions, lingers := s.Profile.repetitions[plan.Token()], s.Profile.lingers[plan.Token()]
	unlock()
	// A fault that leaks one connection stops the service only when the pool is used up.
	for left := max(repetitions, 1); left > 0; left-- {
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
		repeat := false
		if run.Hang == "" && !s.process.hasExited() {
			if repeat, err = s.learn(ctx, run, firstOfProcess); err != nil {
				return nil, err
			}
		}
		if earlier != nil {
			s.Profile.sawOnce(earlier)
		}
		invalid, err := s.checkHealth(ctx, r, source, run)
		if err != nil {
			return nil, err
		}
		if !invalid && (!repeat || s.process == nil) || attempt == maxAttempts {
			s.confirming = s.confirming && isSerial(plan)
			return run, nil
		}
		earlier = run
	}
}

// chooseProcess provides a process that has served no request if the plan needs that, and otherwise
// one that has served a request. The database is reset afterwards.
func (s *Service) chooseProcess(ctx context.Context, r *Runner, source ServiceSource, plan record.Plan) (firstOfProcess bool, err error) {
	needsNew := s.Profile.needsNewProcess(plan)
	if p, limit := s.process, s.Profile.MaxRuns(); p != nil && (needsNew && p.runs > 0 || limit > 0 && p.runs >= limit) {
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
		s.Profile.RestartForEachRun()
	}
	return s.process.runs == 0, nil
}

// execute runs a plan on the prepared process.
func (s *Service) execute(ctx context.Context, r *Runner, source Source, plan record.Plan) (*record.Run, error) {
	s.requests = requests{}
	switch {
	case s.confirming && len(plan.Faults) > 0:
		s.requests.minLeftoverWait = confirmLeftoverWait
	case s.Profile.FirstRun() == nil:
		s.requests.minLeftoverWait = firstLeftoverWait
	}
	s.process.runs++
	s.process.gate.setMode(modeRunning)
	defer s.process.gate.setMode(modeResetting)
	return r.execute(ctx, source, s.process.sim, plan)
}

// learn updates the profile from the last execution, and reports whether its run has to be repeated.
func (s *Service) learn(ctx context.Context, run *record.Run, firstOfProcess bool) (repeat bool, err error) {
	unlock := s.Profile.lock()
	late := slices.DeleteFunc(slices.Clone(s.requests.late), func(shape uint32) bool { return s.Profile.leftovers[shape] })
	unlock()
	// Work after the response looks like a slow poller, but only a poller comes again without a request.
	if found, err := s.observe(ctx, late); found || err != nil {
		return true, err
	}
	// The first request of a process may be silent because it loads code, and a fault may cause a pause.
	if s.requests.yielded && (!firstOfProcess || s.Profile.Restarts()) && isSerial(run.Plan) {
		repeat = s.Profile.sawBlocking(s.requests.blocking, len(run.Statements) > s.requests.statementsAtYield)
	}
	repeat = s.Profile.learn(run, firstOfProcess) || repeat || s.requests.cutShort
	defer s.Profile.lock()()
	for _, shape := range late {
		s.Profile.leftovers[shape] = true
	}
	// Without a bound, a poller that is taken for leftover work would keep each run from ending.
	s.Profile.leftoverDelay = min(max(s.Profile.leftoverDelay, s.requests.lateDelay), confirmLeftoverWait/2)
	if s.requests.minLeftoverWait > 0 && s.requests.lateDelay > tick { // an earlier wait may have been too short
		clear(s.Profile.endings)
	}
	for _, ending := range s.requests.endings {
		s.Profile.endings[ending] = true
	}
	return repeat, nil
}

// isSerial reports whether a plan runs its copies one after the other without a fault.
func isSerial(plan record.Plan) bool { return len(plan.Faults)+len(plan.Order) == 0 && !plan.Together }

// databaseURL returns the URL that the service has got.
func (p *serviceProcess) databaseURL(address url.URL) string {
	address.Host = p.port.address()
	return address.String()
}

// withoutServiceURL replaces the service's address in a result, since each Runner's service has its own.
func withoutServiceURL(result string, env Env) string {
	return strings.ReplaceAll(result, strings.TrimPrefix(env.ServiceURL, "http://"), "service")
}
