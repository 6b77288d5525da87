package simnode

import (
	"errors"
	"fmt"
	"time"
)

// AdvanceClock moves the clock of SQL forward on all nodes: now(), clock_timestamp() and the like.
// A test can so let a lease or a back-off expire without waiting. An open transaction keeps its
// now(), and timeouts and pg_sleep don't follow the jump. It needs the simulated storage.
func (s *Sim) AdvanceClock(d time.Duration) error {
	switch {
	case s.isClosed():
		return ErrClosed
	case s.postgres != nil:
		return errors.New("simnode: AdvanceClock needs the simulated storage, not Postgres")
	case d < 0:
		return fmt.Errorf("simnode: AdvanceClock got %v, but the clock can only move forward", d)
	}
	s.clockOffset.Add(int64(d))
	return nil
}

// sqlTime is the clock of SQL.
func (s *Sim) sqlTime() time.Time {
	now := time.Now
	if s.cfg.Now != nil {
		now = s.cfg.Now
	}
	return now().Add(time.Duration(s.clockOffset.Load()))
}
