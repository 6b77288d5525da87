package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/engine"
)

// idleSubscriptions asks for the subscriptions of this database that have no worker. The
// driver sees a stopped subscription only if its provider is among the nodes.
const idleSubscriptions = `select nullif(count(*), 0) from pg_catalog.pg_subscription s, pg_catalog.pg_database d
	where d.oid = s.subdbid and datname = current_database()
	and not exists (select from pg_catalog.pg_stat_subscription where subid = s.oid and pid is not null)`

// reported returns the report's problems and warnings about a node.
func reported(r status.Report, n status.Node) (out []Finding) {
	for _, f := range r.Problems {
		if f.Node == n.Addr {
			out = append(out, Finding{Level: Problem, What: f.What, Remedy: f.Remedy, Script: f.Script()})
		}
	}
	for _, f := range r.Warnings {
		if f.Node == n.Addr {
			out = append(out, Finding{Level: Warning, What: f.What, Remedy: f.Remedy, Script: f.Script()})
		}
	}
	return out
}

// replication returns what is wrong with the replication to a node.
func (e *examination) replication(ctx context.Context, n status.Node) []Finding {
	var out []Finding
	if states := e.standbyStates(ctx, n); len(states) > 0 {
		out = standbyFindings(states)
	} else {
		out = e.subscriptions(ctx, n)
	}
	const causes = "Check its load, its link to the other servers, and long queries that hold up replay."
	behind := fmt.Sprintf("Its replication lags by at least %v", n.Stats.Lag.Round(100*time.Millisecond))
	if n.Stats.Lagging && n.Stats.Lag <= e.config.Settings.MaxLag/2 {
		behind = "It may lack changes of unknown age"
	}
	switch {
	case n.Stats.Lagging && slices.Contains(e.writes, n.Addr):
		out = append(out, problem(behind+". The writes still go to "+n.Addr+", because max_lag moves neither the one writer of a mesh nor the last writer.", causes))
	case n.Stats.Lagging && n.Stats.GetsReads:
		out = append(out, problem(behind+". It still gets reads, because no better node can take them.", causes))
	case n.Stats.Lagging:
		out = append(out, problem(behind+", so max_lag keeps work from it.", causes))
	case n.Stats.Lag >= status.NotableLag:
		out = append(out, warning(behind+".", causes+" max_lag keeps work from such a node."))
	}
	return out
}

// standbyState says whether a standby's replication works. The values are those of standbyQuery.
type standbyState int64

const (
	streaming standbyState = iota
	replayPaused
	notStreaming
	replayBehind
)

// standbyQuery asks a standby for its start time, which identifies it, and its standbyState.
// Other servers return no row.
const standbyQuery = `select array[(extract(epoch from pg_postmaster_start_time()) * 1e6)::int8, case
	when pg_is_wal_replay_paused() then 1
	when not exists (select from pg_catalog.pg_stat_wal_receiver) then 2
	when pg_last_wal_receive_lsn() > pg_last_wal_replay_lsn() and now() - pg_last_xact_replay_timestamp() > '2 s' then 3
	else 0 end] where pg_is_in_recovery()`

// standbyStates returns the state of each physical standby that a node's address leads to. It opens
// several connections, to find each stopped server behind the address.
func (e *examination) standbyStates(ctx context.Context, n status.Node) []standbyState {
	if profile, _ := engine.ByName(n.Engine); n.Role != cluster.RoleReadOnly || !n.Askable() || profile.Timeline == "" {
		return nil
	}
	byStartTime := map[int64]standbyState{}
	for _, answer := range e.observer.Sample(ctx, n.Addr, standbyQuery) {
		if len(answer) == 2 {
			byStartTime[answer[0]] = standbyState(answer[1])
		}
	}
	return slices.Sorted(maps.Values(byStartTime))
}

// standbyFindings explains the states of the standbys behind one address.
func standbyFindings(states []standbyState) (out []Finding) {
	subject := "Its replication has stopped: "
	if len(states) > 1 {
		subject = fmt.Sprintf("The address leads to %d servers, and on one of them replication has stopped: ", len(states))
	}
	for _, state := range states {
		switch {
		case state == replayPaused:
			out = append(out, problem(subject+"its replay is paused.", "Call pg_wal_replay_resume() on that server."))
		case state == notStreaming:
			out = append(out, problem(subject+"it isn't streaming from a primary.", "Check that the primary runs, primary_conninfo and the standby's log."))
		case state == replayBehind && len(states) > 1: // the driver measures a single server more exactly
			out = append(out, warning(fmt.Sprintf("The address leads to %d servers, and one of them hasn't replayed what it has received.", len(states)),
				"Check recovery_min_apply_delay, and long queries that hold up replay. List the servers themselves to see the lag of each."))
		}
	}
	return out
}

// subscriptions finds logical subscriptions that have stopped.
func (e *examination) subscriptions(ctx context.Context, n status.Node) []Finding {
	const remedy = "Look for a disabled subscription, and in this server's log for a schema that differs from the provider's, " +
		"such as a missing table or column, or for a conflict, a failing login or a failed initial copy. Don't drop the subscription or its slot: the changes that it lacks would be lost."
	if profile, _ := engine.ByName(n.Engine); profile.Quorum {
		return nil // its subscriptions are always disabled, and only name the other nodes
	}
	switch idle := e.count(ctx, n, idleSubscriptions); {
	case !n.Stats.ReplicationStopped && idle == 0:
		return nil
	case e.awaitsMember(n):
		return []Finding{{Level: Note, What: "Its subscription to a server that is down has stopped. Don't drop it by hand, which erases how far it has got."}}
	case n.Stats.ReplicationStopped:
		return []Finding{problem("Its replication has stopped: it doesn't receive the changes of another node.", remedy)}
	default:
		return []Finding{warning(fmt.Sprintf("Replication has stopped for %d of its subscriptions.", idle), remedy)}
	}
}

// lateKeepalives counts the session if it uses TCP, and the server's first keepalive would come after more than
// ten minutes. The server shows the system's default in place of 0, if it can find that out.
const lateKeepalives = `select count(*) where pg_catalog.inet_client_addr() is not null
	and pg_catalog.current_setting('tcp_keepalives_idle')::int not between 1 and 600`

// keepalives warns if a member of a mesh would keep a lost client's locks for long. Behind a pooler, the
// server's keepalives don't reach the clients.
func (e *examination) keepalives(ctx context.Context, n status.Node) []Finding {
	profile, _ := engine.ByName(n.Engine)
	inMesh := profile.Mesh || e.config.Settings.Engine == "mesh"
	if !inMesh || n.Pooler || e.count(ctx, n, lateKeepalives) == 0 || e.ask(ctx, n.Addr, isPgpool) {
		return nil
	}
	return []Finding{warning("tcp_keepalives_idle is unset or more than ten minutes. After a fault of the network, "+
		"a session whose client has gone can keep its locks that long, and stop the replication to this server.",
		"Set tcp_keepalives_idle = 20, tcp_keepalives_interval = 5 and tcp_keepalives_count = 4 on the server.")}
}

// count returns the result of a query for a number, or 0 if the node's engine or the role can't run it.
func (e *examination) count(ctx context.Context, n status.Node, sql string) int64 {
	if profile, _ := engine.ByName(n.Engine); !n.Askable() || profile.PartialCatalog {
		return 0
	}
	if count, _ := e.observer.Ask(ctx, n.Addr, sql); count != nil {
		return *count
	}
	return 0
}
