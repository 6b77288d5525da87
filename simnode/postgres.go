package simnode

import (
	"context"
	"fmt"
	"strconv"

	"github.com/anywriter/anywriter/internal/scratchdb"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// ErrNotSimulated is the error of faults and inspections of caches and storage nodes if
// Config.Postgres is set: there are none.
var ErrNotSimulated = fault.ErrNotSimulated

// server reads Config.Postgres and makes sure that the server lets its user in. Without
// Postgres the server is nil. scope may be nil.
func (c Config) server(ctx context.Context, scope *scratchdb.Scope) (*relay.Server, error) {
	if c.Postgres == "" {
		return nil, nil
	}
	server, err := relay.NewServer(c.Postgres)
	if err == nil {
		err = server.Open(ctx, scope)
	}
	if err != nil {
		return nil, fmt.Errorf("simnode: Postgres: %w", err)
	}
	return server, nil
}

// relay passes the clients of one life of the node on to the PostgreSQL server.
func (n *Node) relay(core *node.Node) *relay.Config {
	id := strconv.Itoa(n.number)
	settings := map[string]string{"simnode.cluster_id": n.sim.clusterID, "simnode.node_id": id, "simnode.version": version}
	reported := []session.Parameter{
		{Name: "simnode.cluster_id", Value: n.sim.clusterID},
		{Name: "simnode.node_id", Value: id},
		{Name: "simnode.storage", Value: "postgres"},
		{Name: "simnode.version", Value: version},
	}
	if seed := n.sim.cfg.Seed; seed != 0 {
		settings["simnode.seed"] = strconv.FormatUint(seed, 10)
		reported = append(reported, session.Parameter{Name: "simnode.seed", Value: settings["simnode.seed"]})
	}
	return &relay.Config{
		Server:     n.sim.postgres,
		Parameters: reported,
		Show: func(name string) (string, bool) {
			switch name {
			case "simnode.ready":
				return "on", true
			case "simnode.nodes":
				return n.sim.addresses(), true
			case "simnode.role":
				return n.role(core), true
			}
			value, ok := settings[name]
			return value, ok
		},
		Seam:     &n.sim.seam,
		ReadOnly: func() bool { return n.readOnly.Load() > 0 },
		Troubled: n.sim.troubled,
		Vote:     core.Vote,
	}
}

// role is what a client may give the node, in the words that a simulated node uses.
func (n *Node) role(core *node.Node) string {
	switch {
	case !core.HearsMajority():
		return "no majority"
	case n.readOnly.Load() > 0, !n.listed.Load():
		return "read-only"
	default:
		return "writer"
	}
}

// postgresLocks is Locks in front of a PostgreSQL server.
func (s *Sim) postgresLocks(ctx context.Context) (hook.Locks, error) {
	var pids []uint32
	for _, p := range s.running() {
		for _, conn := range p.server.Conns() {
			pids = append(pids, conn.PID)
		}
	}
	locks, err := s.postgres.Locks(ctx, pids)
	if err != nil {
		return hook.Locks{}, fmt.Errorf("simnode: Locks: %w", err)
	}
	return locks, nil
}

// troubled reports whether a fault may keep nodes from hearing each other.
func (s *Sim) troubled() bool {
	if s.network.Disrupted() {
		return true
	}
	for _, n := range s.Nodes() {
		if n.frozen.Load() || n.process.Load() == nil {
			return true
		}
	}
	return false
}
