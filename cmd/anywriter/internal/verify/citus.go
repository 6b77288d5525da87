package verify

import (
	"context"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

// citusFacts says which nodes of Citus a run verifies. The run distributes no table, so its tables
// usually exist only on the coordinator, which gets all work by default.
type citusFacts struct {
	// coordinatorOnly is set if the run leaves the workers out.
	coordinatorOnly bool
	// workersGetWork is set if the user's keys send work to a node that is left out.
	workersGetWork bool
}

// leavesOut reports whether a node is a worker, or a worker's standby, that the run doesn't verify.
func (f citusFacts) leavesOut(n cluster.NodeStats) bool {
	return f.coordinatorOnly && n.Engine == "citus" && !n.Coordinator
}

// coordinatorFirst sorts nodes in place. Only the coordinator may create and drop the schema.
func coordinatorFirst(nodes []cluster.NodeStats) []cluster.NodeStats {
	rank := func(n cluster.NodeStats) int {
		if n.Coordinator {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(nodes, func(a, b cluster.NodeStats) int { return rank(a) - rank(b) })
	return nodes
}

// examineWorkers takes the workers into the run if they have the markers' table, as with
// citus.enable_schema_based_sharding. It needn't wait, because Citus creates a table on all its
// nodes in one transaction. It fails if no worker has the table and one hasn't said that it lacks it.
func (v *verifier) examineWorkers(ctx context.Context) error {
	facts := &v.facts.citus
	workers := slices.DeleteFunc(v.cluster.Stats().Nodes, func(n cluster.NodeStats) bool { return !facts.leavesOut(n) || !inUse(n) })
	var failure error
	for _, n := range workers {
		err := v.onNode(ctx, n.Addr, func(ctx context.Context) error {
			return v.control.QueryRowContext(ctx, v.markers.countQuery(), 0).Scan(new(int))
		})
		switch {
		case err == nil:
			facts.coordinatorOnly = false
			return nil
		case !isUndefined(err):
			failure = fmt.Errorf("looking for the run's table on the worker %s: %w", n.Addr, err)
		}
	}
	if failure != nil {
		return failure
	}
	facts.workersGetWork = slices.ContainsFunc(workers, func(n cluster.NodeStats) bool { return n.GetsReads || status.WriterInUse(n) })
	return nil
}
