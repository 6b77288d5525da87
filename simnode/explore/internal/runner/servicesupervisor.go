package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
)

// How long a new process is watched for background statements. firstQuiet is longer than
// firstLeftoverWait, so that a poller that could fire during that wait is known by then.
const (
	firstQuiet = 600 * time.Millisecond
	laterQuiet = 30 * time.Millisecond
)

// supervisor keeps one process of a service running.
type supervisor struct {
	program Program
	profile *profile.Profile

	httpPort string          // see ensurePort
	process  *serviceProcess // nil if the next run has to start one
}

// ensurePort gives the service a free port. That stays the same after a restart, unless another program has
// taken it in between.
func (s *supervisor) ensurePort() (err error) {
	if s.httpPort != "" && IsUsablePort(s.httpPort) {
		return nil
	}
	if s.httpPort, err = ChooseServicePort(); err != nil {
		return fmt.Errorf("a port for the service: %w", err)
	}
	return nil
}

// prepare starts the service if need be, and resets its database.
func (s *supervisor) prepare(ctx context.Context, r *Runner, source ServiceSource) (err error) {
	if s.process != nil && !s.process.hasExited() {
		if err := s.process.reset(ctx, source, r.Timeout); !errors.Is(err, errSchemaChanged) {
			return err
		}
	}
	if err := s.close(); err != nil {
		return err
	}
	p, err := startService(ctx, r, s, source)
	if err != nil {
		return startError{err}
	}
	if err := s.awaitReady(ctx, p, source.Snapshot() == nil, r.Timeout); err != nil {
		return errors.Join(startError{err}, p.stop())
	}
	s.process = p
	return p.reset(ctx, source, r.Timeout)
}

// ErrServiceStart matches the error of a service that has ended before it was ready, or has never listened.
// The Runner stays usable, and tries another start in its next run.
var ErrServiceStart = errors.New("the service doesn't start")

// startError is an error that matches ErrServiceStart, and keeps its text.
type startError struct{ error }

func (e startError) Unwrap() []error { return []error{e.error, ErrServiceStart} }

// awaitReady waits until a process that listens has migrated its database and settled. The first
// process shows what that takes, so that later ones needn't be waited for any longer.
func (s *supervisor) awaitReady(ctx context.Context, p *serviceProcess, isFirst bool, timeout time.Duration) error {
	goal, limit := s.profile.Boot(), timeoutsPerStart*timeout
	defer p.endStartup()
	listening, _ := p.startup.state()
	if goal != (profile.Boot{}) || s.profile.StartsSlowly {
		if err := p.awaitMigrations(ctx, goal, timeout/2, limit); err != nil {
			return err
		}
	}
	if !isFirst {
		return p.settle(ctx, laterQuiet, timeout)
	}
	if err := p.settle(ctx, firstQuiet, timeout); err != nil {
		return err
	}
	// Without a schema change, a write is more likely a heartbeat than a migration.
	if now, _ := p.startup.state(); now.SchemaChanges == listening.SchemaChanges && (now == listening || !s.profile.StartsSlowly) {
		return nil
	}
	p.gate.setMode(modeStarted)
	err := p.awaitMigrations(ctx, goal, firstQuiet, limit)
	goal, _ = p.startup.state()
	s.profile.SawBoot(goal)
	return err
}

// close stops the process. If that has died, the profile learns of it.
func (s *supervisor) close() error {
	p := s.process
	if p == nil {
		return nil
	}
	s.process = nil
	if p.hasExited() {
		if abort, ok := errors.AsType[*Abort](p.exitError()); ok {
			return errors.Join(abort, p.stop())
		}
		s.profile.Health.SawExit(p.exitError().Error(), p.recentFaults())
	}
	return p.stop()
}
