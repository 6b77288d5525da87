package simnode

import (
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/dsql"
	"github.com/anywriter/anywriter/simnode/internal/dsql/system"
)

// newDSQL returns the service of a cluster with Config.DSQL.
func (s *Sim) newDSQL() *dsql.Service {
	return dsql.New(s.engine, system.New(s.sqlTime, s.generation > 0))
}

// firstImage returns the image that the cluster begins with, nil for none. With DSQL even a new
// cluster has the role admin and the schema sys.
func (c Config) firstImage() (*Image, error) {
	if c.Image != nil || !c.DSQL {
		return c.Image, nil
	}
	rows, err := system.Image()
	if err != nil {
		return nil, fmt.Errorf("simnode: %w", err)
	}
	return &Image{rows: rows, dsql: true, engine: dsql.NewSQL()}, nil
}

// HoldJobs keeps the jobs of CREATE INDEX ASYNC and ALTER TABLE ASYNC from running; otherwise they
// finish with their statement. While a job is held, its index or constraint isn't valid, its unique
// index refuses no duplicate, and sys.wait_for_job waits. After Undo the jobs run on the rows that the
// tables have then, before the next transaction begins. Calls add up. It needs Config.DSQL.
func (s *Sim) HoldJobs() (Undo, error) {
	switch {
	case s.isClosed():
		return nil, ErrClosed
	case s.dsql == nil:
		return nil, errors.New("simnode: only a cluster in the DSQL mode has jobs to hold")
	}
	release := s.dsql.System.Hold()
	s.record("cluster", "jobs", "jobs are held")
	return s.faults.Add(fault.Injection{Kind: "hold_jobs", Text: "jobs are held"}, func() {
		release()
		s.record("cluster", "jobs", "a hold on jobs has ended")
	}), nil
}
