package simnode

import (
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// Fail ends the next statements or commits that sel selects, on whichever node, with an SQLSTATE
// instead of running them; 57P01 to 57P05 end the session, too. times is how many in the whole
// cluster, and 0 means all until Undo.
//
// This holds for all faults that take a Selector. They last over restarts and reach nodes that are
// added later. Delays add up; of the other faults that select one statement the oldest meets it,
// and the others wait for the next. The probes and pings of drivers pass, unless the selector has
// "simnode", "pg_" or "aurora_" in its text.
func (s *Sim) Fail(sel Selector, code string, times int) (Undo, error) {
	return s.everywhere().fail(sel, code, times)
}

// Delay makes the next statements or commits that sel selects wait before they run. See Fail.
func (s *Sim) Delay(sel Selector, wait time.Duration, times int) (Undo, error) {
	return s.everywhere().delay(sel, wait, times)
}

// CutBefore cuts the connection of the next statements or commits that sel selects instead of
// running them. See Fail.
func (s *Sim) CutBefore(sel Selector, times int) (Undo, error) {
	return s.everywhere().cutBefore(sel, times)
}

// CutAfter runs the next statements or commits that sel selects, and commits a statement outside
// a transaction, but cuts the connection before the client hears of it. Of commits it counts only
// those that succeed. See Fail.
func (s *Sim) CutAfter(sel Selector, times int) (Undo, error) {
	return s.everywhere().cutAfter(sel, times)
}

// CutWithin is CutAfter for statements, but the client gets the first rows of the result, or all
// if it has fewer. That shows a loop which doesn't check rows.Err.
func (s *Sim) CutWithin(sel Selector, rows, times int) (Undo, error) {
	return s.everywhere().cutWithin(sel, rows, times)
}

// Fail is Sim.Fail on this node alone. With times 0 and without Selector.Nth, a fault of one node
// stands for a sick node and meets the probes of drivers too.
func (n *Node) Fail(s Selector, code string, times int) (Undo, error) {
	return n.alone().fail(s, code, times)
}

// Delay is Sim.Delay on this node alone. See Node.Fail.
func (n *Node) Delay(s Selector, wait time.Duration, times int) (Undo, error) {
	return n.alone().delay(s, wait, times)
}

// CutBefore is Sim.CutBefore on this node alone. See Node.Fail.
func (n *Node) CutBefore(s Selector, times int) (Undo, error) {
	return n.alone().cutBefore(s, times)
}

// CutAfter is Sim.CutAfter on this node alone. See Node.Fail.
func (n *Node) CutAfter(s Selector, times int) (Undo, error) {
	return n.alone().cutAfter(s, times)
}

// CutWithin is Sim.CutWithin on this node alone. See Node.Fail.
func (n *Node) CutWithin(s Selector, rows, times int) (Undo, error) {
	return n.alone().cutWithin(s, rows, times)
}

// scope is where a fault of statements or commits acts.
type scope struct {
	sim  *Sim
	node int // 0: on whichever node
}

func (s *Sim) everywhere() scope { return scope{sim: s} }

func (n *Node) alone() scope { return scope{n.sim, n.number} }

// String names the scope as events do.
func (at scope) String() string {
	if at.node == 0 {
		return "cluster"
	}
	return nodeAddr(at.node).String()
}

func (at scope) fail(sel Selector, code string, times int) (Undo, error) {
	if !seam.IsErrorCode(code) {
		return nil, fmt.Errorf("simnode: SQLSTATE %q, allowed are five digits and capital letters of an error", code)
	}
	return at.strike("fail", "fail "+code, sel, hook.Action{Code: code}, times)
}

func (at scope) delay(sel Selector, wait time.Duration, times int) (Undo, error) {
	if wait <= 0 {
		return nil, fmt.Errorf("simnode: a delay of %v, allowed is more than 0", wait)
	}
	return at.strike("delay", "delay "+wait.String(), sel, hook.Action{Delay: wait}, times)
}

func (at scope) cutBefore(sel Selector, times int) (Undo, error) {
	return at.strike("cut_before", "cut before", sel, hook.Action{Cut: hook.CutBefore}, times)
}

func (at scope) cutAfter(sel Selector, times int) (Undo, error) {
	return at.strike("cut_after", "cut after", sel, hook.Action{Cut: hook.CutAfter}, times)
}

func (at scope) cutWithin(sel Selector, rows, times int) (Undo, error) {
	switch {
	case rows < 0:
		return nil, fmt.Errorf("simnode: a cut after %d rows, allowed are 0 and more", rows)
	case sel.commits:
		return nil, errors.New("simnode: a commit has no rows to cut within: use CutAfter")
	}
	return at.strike("cut_within", fmt.Sprintf("cut after row %d", rows), sel, hook.Action{Cut: hook.CutWithin, Rows: rows}, times)
}

// strike sets a fault, with the events that tell of its beginning and its end.
func (at scope) strike(kind, what string, sel Selector, action hook.Action, times int) (Undo, error) {
	what += ": " + sel.String()
	return at.arm(&rule{Selector: sel, action: action, times: times}, kind, what, announcement{
		kind: "statement", begins: fmt.Sprintf("%s times=%d", what, times), ends: "no more " + what,
	})
}
