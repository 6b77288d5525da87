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

	httpPort string          // stays the same after a restart
	process  *serviceProcess // nil if the next run has to start one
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
	if s.httpPort == "" {
		if s.httpPort, err = chooseServicePort(); err != nil {
			return fmt.Errorf("a port for the service: %w", err)
		}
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

// close stops the process. If that has died, the profile learns of it.
func (s *supervisor) close() error {
	p := s.process
	if p == nil {
		return nil
	}
	s.process = nil
	if p.hasExited() {
		var abort *Abort
		if errors.As(p.exitError(), &abort) {
			return errors.Join(abort, p.stop())
		}
		s.profile.Health.SawExit(p.exitError().Error(), p.recentFaults())
	}
	return p.stop()
}
