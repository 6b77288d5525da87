package prometheus

import (
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
)

// samplesOf returns all series of a snapshot.
func samplesOf(stats cluster.Stats) []sample {
	out, seen := clusterSamples(stats), map[string]bool{}
	for _, n := range stats.Nodes {
		// While SetNodes replaces a node's credentials its address appears twice, the
		// member first. A repeated series would fail the whole scrape.
		if seen[n.Addr] {
			continue
		}
		seen[n.Addr] = true
		n.GetsWrites = n.GetsWrites && stats.Placement.WaitsFor == ""
		for _, s := range nodeSamples(n) {
			s.name, s.labels = "node_"+s.name, append(s.labels, label{"node", n.Addr})
			out = append(out, s)
		}
	}
	return out
}

func clusterSamples(s cluster.Stats) []sample {
	return slices.Concat(
		one("queue_length", "Operations that wait for a connection.", s.Queue),
		one("max_connections_per_node", "The limit of each node's pool.", s.MaxConnsPerNode),
		one("no_node_total", "Operations for which no node was found.", s.NoNode),
		one("writes_waiting", "1 if the writes of a mesh wait for an election, or would wait.", bit(s.Placement.WaitsFor != "")),
		one("stalls_total", "Times that this process stood still.", s.Stalls),
		one("discovery_failures_total", "Failed requests for the list of nodes.", s.Discovery.Failures),
		one("learned_rows", "Statements whose conflicts are remembered.", s.LearnedRows),
		one("keys", "Keys in use: those of WithKey and of contended work.", s.Keys.Keys),
		one("key_queue_length", "Operations that wait for a key.", s.Keys.Waiting),
		one("key_turns_total", "Turns taken on keys.", s.Keys.Entered),
		one("key_waits_total", "Turns that were waited for.", s.Keys.Waited),
		one("key_wait_seconds_total", "Time spent waiting for turns.", s.Keys.WaitTime.Seconds()),
		by("key_failures_total", "Operations that got no turn.", "reason", map[string]int64{
			"full": s.Keys.RefusedFull, "late": s.Keys.RefusedLate, "gave_up": s.Keys.GaveUp,
		}),
		one("hedge_reads_total", "Reads that could have been hedged.", s.Hedges.Reads),
		one("hedge_sent_total", "Reads that were sent to a second node.", s.Hedges.Sent),
		one("hedge_won_total", "Reads whose result came from the second node.", s.Hedges.Won),
		one("hedge_denied_total", "Slow reads for which there was no budget or no second node.", s.Hedges.Denied),
		one("hedge_cancelled_total", "Losing attempts that were cancelled.", s.Hedges.Cancelled),
		one("causality_writes_total", "Commits that were added to tokens.", s.Causality.Writes),
		one("causality_checks_total", "Times that a node was asked whether it has a token's writes.", s.Causality.Checks),
		one("causality_behind_total", "Operations whose first node lacked a token's writes.", s.Causality.Behind),
		one("causality_failed_total", "Operations that ended in ErrBehind.", s.Causality.Failed),
	)
}

func nodeSamples(n cluster.NodeStats) []sample {
	return slices.Concat(
		one("info", "The node's engine, version and zone; always 1.", 1,
			label{"engine", n.Engine}, label{"version", n.Version}, label{"zone", n.Zone}),
		one("up", "1 if the node is Up or Recovering and accepts this client.", bit(n.State.Serving() && n.Err == nil)),
		by("state", "1 for the node's state.", "state", states(n.State, health.Draining)),
		by("role", "1 for the node's role.", "role", states(n.Role, cluster.RoleSuperseded)),
		by("eligible", "1 if the balancer may choose the node.", "work", map[string]int64{
			"writes": bit(n.GetsWrites), "reads": bit(n.GetsReads),
		}),
		one("breaker_open", "1 if the node's breaker is open.", bit(n.Breaker == health.BreakerOpen)),
		one("round_trip_seconds", "Mean round trip of the recent probes.", n.RoundTrip.Seconds()),
		lag(n),
		one("replication_stopped", "1 if the node receives or applies no changes.", bit(n.ReplicationStopped)),
		one("lagging", "1 if max_lag has taken the node out.", bit(n.Lagging)),
		one("reserve", "1 if the node takes writes, but they go to other nodes.", bit(n.Reserve)),
		one("overtaken", "1 if the node is a mesh's reserve that may keep older rows, and gets no writes.", bit(n.Overtaken)),
		by("connections", "Connections of the node's pool.", "state", map[string]int64{
			"idle": int64(n.Idle), "used": int64(n.InFlight),
		}),
		one("sockets_opened_total", "Sockets opened, cancel requests included.", n.Opened),
		one("sockets_cut_total", "Sockets closed because the node was down.", n.Cuts),
		one("picks_total", "Connections given to operations.", n.Picks),
		one("statements_total", "Finished statements.", n.Ops),
		one("errors_total", "Failed statements.", n.Errors),
		one("conflicts_total", "Statements that failed with a conflict.", n.Conflicts),
		one("retries_total", "Failed work that was tried again.", n.Retries),
		by("outcomes_total", "Attempts by outcome; CommitSent means unknown.", "outcome", map[string]int64{
			"Committed": n.Outcomes.Committed, "NotSent": n.Outcomes.NotSent,
			"DefinitelyAborted": n.Outcomes.DefinitelyAborted, "CommitSent": n.Outcomes.CommitSent,
		}),
		by("resolved_total", "Lost commits by what the commit fence found.", "outcome", map[string]int64{
			"Committed": n.FoundCommitted, "DefinitelyAborted": n.FoundAborted, "CommitSent": n.StayedUnknown,
		}),
		by("graces_total", "Calls that waited for cancel_grace, by whether they kept their connection.", "result", map[string]int64{
			"kept": n.GracesKept, "expired": n.GracesExpired,
		}),
		[]sample{{name: "latency_seconds", help: "Time to a statement's first answer.", latency: &n.Latency}},
	)
}

// lag has no series while the lag isn't known: 0 would say that the node is up to date.
func lag(n cluster.NodeStats) []sample {
	if !n.LagKnown {
		return nil
	}
	return one("replication_lag_seconds", "How far the node's replication is behind.", n.Lag.Seconds())
}

// one returns a metric with one series.
func one[N int | int64 | float64](name, help string, value N, labels ...label) []sample {
	return []sample{{name: name, help: help, value: float64(value), labels: labels}}
}

// by returns a metric with one series for each value of a label.
func by(name, help, labelName string, values map[string]int64) []sample {
	var out []sample
	for labelValue, value := range values {
		out = append(out, one(name, help, value, label{labelName, labelValue})...)
	}
	return out
}

// states maps the names of an enum's values up to last to 1 for the current one, or else 0.
func states[E ~uint8](current, last E) map[string]int64 {
	out := map[string]int64{}
	for e := range last + 1 {
		out[fmt.Sprint(e)] = bit(e == current)
	}
	return out
}

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
