package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// checkHealth notes in run whether the service has died or keeps failing, and stops a process that
// later runs can't use. invalid says that the run has to be repeated, because earlier runs may
// have caused the failure.
func (s *Service) checkHealth(ctx context.Context, r *Runner, source ServiceSource, run *record.Run) (invalid bool, err error) {
	p, served := s.process, s.process.runs
	leftOpen := slices.ContainsFunc(run.Copies, func(c record.Copy) bool { return c.LeftOpen > 0 })
	faulted, maxWait := len(run.Struck()) > 0, r.Timeout
	isExpected := s.profile.NeverReconnects && run.LostConnection()
	if isExpected {
		maxWait = expectedOutage
	}
	if faulted {
		p.faulted = append(p.faulted, servedPlan{run.Again(), time.Now()})
	}
	switch {
	case run.Hang != "", leftOpen: // the process is replaced in any case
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
	if run.Hang == "" && run.Outage == "" && run.ServiceCrash == "" && !leftOpen {
		s.profile.Health.SawHealthy(run)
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
		if invalid, err = s.failsWithoutFaults(ctx, r, source, served+1); invalid || err != nil {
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
func (s *Service) failsWithoutFaults(ctx context.Context, r *Runner, source ServiceSource, runs int) (bool, error) {
	if s.profile.CanServe(runs) {
		return false, nil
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
	s.profile.SawServe(served, served < runs)
	return served < runs, s.close()
}
