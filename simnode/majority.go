package simnode

import (
	"fmt"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// majorityKind is the Event.Kind of a majority that is lost or regained.
const majorityKind = "majority"

// majorityLog writes an event when the cluster loses or regains its majority, and when a single node
// does while the cluster has one. The protocol doesn't depend on it. A nil majorityLog writes nothing.
// It is safe for concurrent use.
//
// A node on the smaller side of a partition gets its event after 250 ms. The log goes by what each node hears, so it
// has nothing for a node that hears the others but isn't heard, although that node's commits fail. A single writer
// needs no votes, and has no such events.
type majorityLog struct {
	sim *Sim

	mu       sync.Mutex
	state    majorityState
	hears    map[*Node]bool // hears has the last report of each node since its start or its last freeze
	minority map[*Node]bool // minority has the nodes whose own loss was logged, and not yet its end
}

type majorityState uint8

const (
	majorityUnknown majorityState = iota // the cluster is starting
	majorityHeld
	majorityLost
)

func newMajorityLog(sim *Sim) *majorityLog {
	return &majorityLog{sim: sim, hears: map[*Node]bool{}, minority: map[*Node]bool{}}
}

// report takes in that a node has begun or ceased to hear a majority.
func (m *majorityLog) report(n *Node, heard bool) {
	if m == nil || m.sim.isClosed() {
		return
	}
	members := m.sim.volume.Members()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hears[n] = heard
	m.checkCluster(members)
	newlyInMinority := !heard && !m.minority[n] && slices.Contains(members, txlog.NodeID(n.number))
	switch {
	case heard && m.minority[n]:
		delete(m.minority, n)
		m.sim.log.Add(n.String(), majorityKind, "regained by this node")
	case newlyInMinority && m.state == majorityHeld:
		m.minority[n] = true
		m.sim.log.Add(n.String(), majorityKind, "lost by this node, which hears too few others; its commits fail")
	}
}

// processChanged takes in that a node's process has started, ended, frozen or thawed.
func (m *majorityLog) processChanged(n *Node) {
	if m == nil || m.sim.isClosed() {
		return
	}
	members := m.sim.volume.Members()
	m.mu.Lock()
	defer m.mu.Unlock()
	if n.process.Load() == nil || n.frozen.Load() {
		delete(m.hears, n)
	}
	m.checkCluster(members)
}

// checkCluster logs a change of the cluster's majority. The caller holds mu.
func (m *majorityLog) checkCluster(members []txlog.NodeID) {
	why := m.whyLost(members)
	switch {
	case why == "":
		if m.state == majorityLost {
			m.sim.log.Add("cluster", majorityKind, "regained")
		}
		m.state = majorityHeld
	case m.state == majorityHeld:
		m.state = majorityLost
		m.sim.log.Add("cluster", majorityKind, "lost, because "+why+"; commits fail")
	}
}

// whyLost says why no member can get the votes for a commit, or returns "" if one can.
func (m *majorityLog) whyLost(members []txlog.NodeID) string {
	running, anyHears := 0, false
	for _, id := range members {
		if n := m.sim.Node(int(id)); n.process.Load() != nil && !n.frozen.Load() {
			running++
			anyHears = anyHears || m.hears[n]
		}
	}
	switch {
	case 2*running <= len(members):
		return fmt.Sprintf("%d of %d nodes can vote", running, len(members))
	case !anyHears:
		return "no node hears enough others"
	}
	return ""
}
