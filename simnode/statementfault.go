package simnode

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/control/fault"
)

// Fail ends the next statements or commits that sel selects, on whichever node, with an SQLSTATE
// instead of running them; 57P01 to 57P05 end the session, too. times is how many in the whole
// cluster, and 0 means all until Undo. With Config.DSQL, 40001 and XX000 have DSQL's messages, and
// the codes OC000 and OC001 choose the kind of 40001.
//
// This holds for all faults that take a Selector. They last over restarts and reach nodes that are
// added later. Delays add up; of the other faults that select one statement the oldest meets it,
// and the others wait for the next. The probes and pings of drivers pass, unless the selector has
// "simnode", "pg_" or "aurora_" in its text.
func (s *Sim) Fail(sel Selector, code string, times int) (Undo, error) {
	return s.faults.OnAnyNode().Fail(sel.spec, code, times)
}

// FailAfterCommit lets the next transactions that sel selects commit, but answers with an SQLSTATE.
// With Fail of the same commits it makes both sides of an unknown outcome, such as Aurora DSQL's
// XX000. A selector of statements stands for the commits of their transactions. It needs the
// simulated storage. See Fail.
func (s *Sim) FailAfterCommit(sel Selector, code string, times int) (Undo, error) {
	return s.faults.OnAnyNode().FailAfterCommit(sel.spec, code, times)
}

// Delay makes the next statements or commits that sel selects wait before they run. See Fail.
func (s *Sim) Delay(sel Selector, wait time.Duration, times int) (Undo, error) {
	return s.faults.OnAnyNode().Delay(sel.spec, wait, times)
}

// CutBefore cuts the connection of the next statements or commits that sel selects instead of
// running them. See Fail.
func (s *Sim) CutBefore(sel Selector, times int) (Undo, error) {
	return s.faults.OnAnyNode().CutBefore(sel.spec, times)
}

// CutAfter runs the next statements or commits that sel selects, and commits a statement outside
// a transaction, but cuts the connection before the client hears of it. Of commits it counts only
// those that succeed. See Fail.
func (s *Sim) CutAfter(sel Selector, times int) (Undo, error) {
	return s.faults.OnAnyNode().CutAfter(sel.spec, times)
}

// CutWithin is CutAfter for statements, but the client gets the first rows of the result, or all
// if it has fewer. That shows a loop which doesn't check rows.Err.
func (s *Sim) CutWithin(sel Selector, rows, times int) (Undo, error) {
	return s.faults.OnAnyNode().CutWithin(sel.spec, rows, times)
}

// Fail is Sim.Fail on this node alone. With times 0 and without Selector.Nth, a fault of one node
// stands for a sick node and meets the probes of drivers too.
func (n *Node) Fail(s Selector, code string, times int) (Undo, error) {
	return n.scope().Fail(s.spec, code, times)
}

// FailAfterCommit is Sim.FailAfterCommit on this node alone.
func (n *Node) FailAfterCommit(s Selector, code string, times int) (Undo, error) {
	return n.scope().FailAfterCommit(s.spec, code, times)
}

// Delay is Sim.Delay on this node alone. See Node.Fail.
func (n *Node) Delay(s Selector, wait time.Duration, times int) (Undo, error) {
	return n.scope().Delay(s.spec, wait, times)
}

// CutBefore is Sim.CutBefore on this node alone. See Node.Fail.
func (n *Node) CutBefore(s Selector, times int) (Undo, error) {
	return n.scope().CutBefore(s.spec, times)
}

// CutAfter is Sim.CutAfter on this node alone. See Node.Fail.
func (n *Node) CutAfter(s Selector, times int) (Undo, error) {
	return n.scope().CutAfter(s.spec, times)
}

// CutWithin is Sim.CutWithin on this node alone. See Node.Fail.
func (n *Node) CutWithin(s Selector, rows, times int) (Undo, error) {
	return n.scope().CutWithin(s.spec, rows, times)
}

// scope sets faults of statements and commits on this node alone.
func (n *Node) scope() fault.Scope { return n.sim.faults.OnNode(n.number) }
