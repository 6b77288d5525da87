package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

// idleSubscriptions asks for the subscriptions of this database that have no worker. The
// driver sees a stopped subscription only if its provider is among the nodes.
const idleSubscriptions = `select nullif(count(*), 0) from pg_catalog.pg_subscription s, pg_catalog.pg_database d
	where d.oid = s.subdbid and datname = current_database()
	and not exists (select from pg_catalog.pg_stat_subscription where subid = s.oid and pid is not null)`

// replication returns what is wrong with the replication to a node.
func (e *examination) replication(ctx context.Context, n status.Node) (out []Finding) {
	const subscriptions = "Look for a disabled subscription, and in this server's log for a conflict or a failing login. " +
		"Don't drop the subscription or its slot: the changes that it lacks would be lost."
	switch s := n.Stats; {
	case s.ReplicationStopped && n.Role == cluster.RoleReadOnly:
		out = append(out, problem("Its replication has stopped: it isn't streaming from a primary, or its replay is paused.",
			"Check primary_conninfo, pg_is_wal_replay_paused() and this server's log."))
	case s.ReplicationStopped:
		out = append(out, problem("Its replication has stopped: it doesn't receive the changes of another node.", subscriptions))
	case n.Askable():
		if idle, _ := e.observer.Ask(ctx, n.Addr, idleSubscriptions); idle != nil { // other engines may not know
			out = append(out, warning(fmt.Sprintf("Replication has stopped for %d of its subscriptions.", *idle), subscriptions))
		}
	}
	const causes = "Check its load, its link to the other servers, and long queries that hold up replay."
	behind := fmt.Sprintf("Its replication lags by %v", n.Stats.Lag.Round(100*time.Millisecond))
	switch {
	case n.Stats.Lagging:
		out = append(out, problem(behind+", so max_lag keeps work from it.", causes))
	case n.Stats.Lag >= status.NotableLag:
		out = append(out, warning(behind+".", causes+" max_lag keeps work from such a node."))
	}
	return out
}
