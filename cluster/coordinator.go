package cluster

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/topology"
)

// lead says what the work needs of a cluster with a coordinator. A worker has the distributed
// tables, but its catalog, its locks and what is created there are its own.
func (s *Session) lead(o *operation, keyed bool) topology.Lead {
	if o == nil {
		return topology.RatherCoordinator
	}
	switch info := o.Class(); {
	case info.Schema:
		return topology.Coordinator
	case s.toWrite, !info.DML, info.Dirt != 0, readsCatalog(o.SQL), s.cluster.lacked.Has(o.SQL):
		return topology.RatherCoordinator
	case s.tx.active() && !keyed && !s.cluster.settings.BalancerNamed():
		return topology.RatherCoordinator // its later statements aren't known
	default:
		return topology.AnyNode
	}
}

func readsCatalog(sql string) bool {
	sql = strings.ToLower(sql)
	return strings.Contains(sql, "pg_") || strings.Contains(sql, "to_reg") || strings.Contains(sql, "information_schema")
}

// errOnWorker refuses a schema change in a session that can't move to the coordinator.
var errOnWorker = errors.New("a schema change must run on the coordinator, but what has run in the session before ties it to a worker; " +
	"let the schema change come first, or name the coordinator by WithNode")

// leavesWorker reports whether a session on a worker should get another connection for a
// statement. It returns an error if it would have to and can't.
func (s *Session) leavesWorker(ctx context.Context, o *operation) (bool, error) {
	if s.choice.Hinted() || hintsOf(ctx).node != "" {
		return false, nil
	}
	lead := s.lead(o, hintsOf(ctx).key != "" || s.key.tx.key != "")
	if !s.bound && !s.dirty && !s.tx.started() {
		return lead != topology.AnyNode, nil
	}
	if lead == topology.Coordinator {
		return false, &OpError{Node: s.Node(), Outcome: NotSent, Attempts: 1, Err: errOnWorker}
	}
	return false, nil
}

// lackedByWorker reports whether the coordinator may run a statement that a worker has
// refused, and remembers its text if so. Only the coordinator has the tables and functions
// that aren't distributed, and the sequences of serial columns. The errors of the named
// routines have no code of their own; they come before anything is written.
func (s *Session) lackedByWorker(o *operation, refusal *pgconn.PgError) bool {
	if refusal == nil || !o.Conn.Node.Worker() || s.choice.Hinted() || o.CommitsInside() || o.Commit {
		return false
	}
	code, routine := refusal.Code, refusal.Routine
	if !strings.HasPrefix(code, "42") && code != "0A000" && code != "3F000" && routine != "worker_nextval" && routine != "EnsureCoordinator" {
		return false
	}
	s.cluster.lacked.Add(o.SQL)
	return (!o.InTx || o.First) && !s.bound && !s.dirty && !s.toWrite && !o.Spent()
}
