package system

import (
	"context"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
)

// Hold keeps jobs from running until release is called. Holds add up, and release is idempotent.
func (s *System) Hold() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds++; s.holds == 1 {
		s.released = make(chan struct{})
	}
	return sync.OnceFunc(func() {
		now := s.now()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.holds--; s.holds == 0 {
			close(s.released)
			s.released, s.lastRelease = nil, now
		}
	})
}

// enqueueIfHeld reports whether a new job must be left to RunReleased.
func (s *System) enqueueIfHeld(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.holds > 0 {
		s.backlog, s.lastHeld = true, now
	}
	return s.holds > 0
}

// maxConflicts bounds how long a session tries to finish jobs on a table that others keep writing to.
const maxConflicts = 50

// RunReleased finishes the jobs that are no longer held, each in a transaction of its own on the
// session's node. Several sessions may try at once: certification lets one finish each job.
func (s *System) RunReleased(ctx context.Context, env *session.Env) error {
	s.mu.Lock()
	due, end := s.backlog && s.holds == 0, s.lastRelease
	s.mu.Unlock()
	if !due {
		return nil
	}
	began := s.now()
	if end.IsZero() { // the jobs are those of an image
		end = began
	}
	for more, conflicts := true, 0; more; {
		err := env.Host.Aside(ctx, func(tx *mvcc.Txn) error {
			c := &relation.Command{Ctx: ctx, Env: env, Tx: tx}
			return changeSchema(c, func() (err error) {
				more, err = finishNext(c, end.UTC().Truncate(time.Microsecond))
				return err
			})
		})
		if sqlerr.HasCode(err, "40001") && conflicts < maxConflicts {
			conflicts++
		} else if err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if began.Sub(s.lastHeld) > 2*dialect.MaxTransactionAge { // no transaction with a held job can still commit
		s.backlog = false
	}
	return nil
}

// finishNext finishes the oldest unfinished job, and reports whether there was one.
func finishNext(c *relation.Command, at time.Time) (found bool, _ error) {
	for _, e := range entries(c.Tx, catalog.ClassJob) {
		if j := jobOf(e); j.Status == submitted {
			return true, j.finish(c, at)
		}
	}
	return false, nil
}

// wait is sys.wait_for_job. It looks past the snapshot of the caller's transaction.
func (s *System) wait(env *session.Env, id string) (succeeded bool, err error) {
	if bytes, err := idEncoding.DecodeString(id); err != nil || len(bytes) != 16 {
		return false, sqlerr.New("22P02", "Unable to convert text to UUID")
	}
	ctx, own := env.Ctx, catalog.FindEntry(env.Catalog, catalog.ClassJob, "", id).OID != 0
	for retry := false; ; retry = true {
		s.mu.Lock()
		released := s.released
		s.backlog = s.backlog || retry
		s.mu.Unlock()
		if err := s.RunReleased(ctx, env); err != nil && !sqlerr.HasCode(err, "40001") {
			return false, err
		}
		var j *job
		err := env.Host.Aside(ctx, func(tx *mvcc.Txn) error {
			j = jobOf(catalog.FindEntry(tx, catalog.ClassJob, "", id))
			return nil
		})
		switch {
		case err != nil:
			return false, err
		case j == nil && own:
			return false, sqlerr.New("55000", "job \"%s\" cannot end before its transaction commits", id)
		case j == nil || j.expired(s.now()):
			return false, sqlerr.New("42704", "job \"%s\" does not exist", id)
		case j.Status != submitted:
			return j.Status == completed, nil
		case released == nil: // the job has lost conflicts, or a hold has begun meanwhile
			continue
		}
		select {
		case <-released:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}
