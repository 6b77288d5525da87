package cluster

import (
	"context"
	"fmt"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
)

// Placement says which work the driver keeps on one writer, because spreading it could change its
// result. The zero value means that all work may use every writer.
type Placement struct {
	// Work names that work, for example "all writes".
	Work string `json:"work"`
	// Node is the address of the writer, or "" while no writer works.
	Node string `json:"node"`
	// Reason completes "because ...".
	Reason string `json:"reason"`
	// HowToSpread says how a program can use all writers. It is empty if the program's own
	// settings ask for one writer.
	HowToSpread string `json:"how_to_spread"`
}

// String returns the fields as sentences, or "" for the zero value.
func (p Placement) String() string {
	if p.Work == "" {
		return ""
	}
	text := fmt.Sprintf("The driver sends %s to %s, because %s.", p.Work, orDefault(p.Node, "one node"), p.Reason)
	if p.HowToSpread != "" {
		text += " " + p.HowToSpread
	}
	return text
}

// placeWork is called when the session holds a connection for an operation. If the operation begins
// a write, the session may have to move to the writer on which the pool's writes gather, and wait
// there for those that are still open elsewhere.
func (s *Session) placeWork(ctx context.Context, o *operation, h *hints) error {
	if !s.needsPlacement(h) {
		return nil
	}
	target := s.beginWrite(o, h)
	f := s.facts(sessionstate.BeforeStatement)
	justChosen := !s.use.Used() && s.route.choice.Overrides(target.Scope) // another search would end alike
	f.Node.OffTarget = s.server.lease.Node.Misses(target) && !justChosen
	f.Work.MovesUpTo = target.MovesUpTo
	if sessionstate.Next(&f) == sessionstate.Move {
		s.server.release(false)
		s.route.node = "" // yieldConn has tied the session to its node
		if err := s.newLease(ctx, o, h); err != nil {
			return err
		}
		target = s.beginWrite(o, h)
	}
	s.server.lease.AwaitHandover(ctx, target)
	return nil
}

// placeRawUse is placeWork for a connection that the program is about to get, so that the session can't move.
func (s *Session) placeRawUse() {
	if s.needsPlacement(&noHints) {
		s.server.lease.AwaitHandover(context.Background(), s.beginWrite(nil, &noHints))
	}
}

// needsPlacement reports whether the session's next operation may begin a write that gathers.
func (s *Session) needsPlacement(h *hints) bool {
	return s.cluster.topology.Gathers() && !s.server.lease.Writing() && !s.route.reserving && !s.route.named(h, &s.tx)
}

// beginWrite counts an operation on the session's node, and returns its target after that.
func (s *Session) beginWrite(o *operation, h *hints) nodestate.Target {
	facts := s.workload(o, h).Facts()
	facts.Keyed = facts.Keyed || s.route.choice.Keyed()
	t := s.cluster.topology
	s.server.lease.BeginWrite(t.Place(facts))
	return t.Place(facts)
}
