package simnode

import (
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// Kill ends the node's process at once, as SIGKILL does: its connections are
// reset, its cache is lost, and nothing is said to anybody. Its host tells the
// storage that the process is gone, so nobody waits for its lease. Undo starts the
// node again.
//
// Kill waits up to a second until the node's sessions have released their locks. Inside a
// hook it returns at once, and the hook's session ends when the hook returns.
func (n *Node) Kill() Undo {
	p, undo := n.kill()
	p.awaitSessions()
	return undo
}

func (n *Node) kill() (*process, Undo) {
	defer n.turn.enter()()
	p := n.end(false)
	return p, n.addFault("kill", "is killed", func() {
		if err := n.Start(); err != nil {
			n.sim.record(n.String(), "start", "failed: "+err.Error())
		}
	})
}

// Start starts a killed node with a cold cache: it takes a new incarnation,
// follows the log, and only then votes and serves. It returns at once; WaitReady
// waits. Starting a node that runs does nothing. The error says that its TCP port
// is taken.
func (n *Node) Start() error {
	if n.sim.isClosed() {
		return ErrClosed
	}
	if n.process.Load() != nil {
		return nil
	}
	n.sim.record(n.String(), "start", "the process starts with a cold cache")
	return n.start()
}

// Freeze stops the node where it stands, as SIGSTOP does: it takes connections, as
// its kernel would, and says nothing to anybody. Undo, and Thaw, let it go on.
func (n *Node) Freeze() Undo {
	defer n.turn.enter()()
	p := n.process.Load()
	if p == nil || n.thaw != nil {
		return n.Thaw
	}
	hold := n.sim.fabric.Freeze(address.OfNode(n.number))
	p.node.Freeze()
	n.thaw = func() {
		p.node.Thaw()
		hold()
	}
	n.frozen.Store(true)
	n.sim.record(n.String(), "freeze", "the process is stopped")
	n.sim.majority.processChanged(n)
	n.addFault("freeze", "is frozen", n.Thaw)
	return n.Thaw
}

// Thaw lets a frozen node go on. On any other node it does nothing.
func (n *Node) Thaw() {
	defer n.turn.enter()()
	if n.thaw != nil {
		n.unfreeze()
		n.sim.record(n.String(), "thaw", "the process goes on")
		n.sim.majority.processChanged(n)
	}
}

func (n *Node) unfreeze() {
	if n.thaw != nil {
		n.thaw()
		n.thaw = nil
		n.sim.faults.MarkEnded(n.number, "freeze")
		n.frozen.Store(false)
	}
}

// Isolate cuts the node off from everybody: clients, nodes and storage. Undo and
// Sim.Heal take it back.
func (n *Node) Isolate() Undo { return n.sim.network.IsolateNode(n.number) }

// Reset resets every client connection of the node, as a firewall that loses its
// state does. Clients can connect again at once.
func (n *Node) Reset() {
	n.sim.fabric.Reset(address.OfClients(), address.OfNode(n.number))
	n.sim.record(n.String(), "reset", "client connections were reset")
	n.addFault("reset", "has its connections reset", nil)
}

// SetLag makes the node's cache take every record that much later than it arrives;
// 0 ends it. It lasts until the node is killed. In strict mode writers everywhere
// wait for the lagging cache, up to one lease. With a lag above a second the node's own
// commits end with 40003.
func (n *Node) SetLag(lag time.Duration) error {
	if lag < 0 {
		return fmt.Errorf("simnode: lag must not be negative, got %v", lag)
	}
	if n.sim.postgres != nil {
		return fmt.Errorf("simnode: SetLag: %w", ErrNotSimulated)
	}
	p := n.process.Load()
	if p == nil {
		return fmt.Errorf("simnode: node %d is not running", n.number)
	}
	p.node.SetLag(lag)
	n.sim.record(n.String(), "lag", lag.String())
	n.sim.faults.MarkEnded(n.number, "set_lag")
	if lag > 0 {
		n.addFault("set_lag", "lags by "+lag.String(), func() { _ = n.SetLag(0) }) // a killed node has no lag
	}
	return nil
}

// Drain shuts the node down in good order, as an administrator does: new clients
// get 57P03, sessions end with 57P01. It returns when all are gone, or with ctx's
// error after closing those that are not. Inside a hook it returns at once. Undo accepts
// clients again.
func (n *Node) Drain(ctx context.Context) (Undo, error) {
	p := n.process.Load()
	if p == nil {
		return nil, fmt.Errorf("simnode: node %d is not running", n.number)
	}
	n.sim.record(n.String(), "drain", "sessions are being ended")
	p.drained.Store(true)
	n.sim.controller.Wake()
	return n.addFault("drain", "is drained", func() {
		p.server.Resume()
		p.drained.Store(false)
		n.sim.controller.Wake()
	}), p.server.Drain(ctx)
}

// SetMaxConnections changes how many clients may be connected; those that are stay.
func (n *Node) SetMaxConnections(limit int) (Undo, error) {
	p := n.process.Load()
	if p == nil {
		return nil, fmt.Errorf("simnode: node %d is not running", n.number)
	}
	before := p.server.SetMaxConnections(limit)
	n.sim.record(n.String(), "limit", "", evlog.F("max_connections", limit))
	return n.addFault("set_max_connections", "takes "+plural.Count(limit, "connection"), func() { p.server.SetMaxConnections(before) }), nil
}

// SetReadOnly makes the node refuse writes with 25006, as a server whose configuration
// says so: it goes on to vote and to answer reads, and transactions that have begun may
// write to their end. It lasts over a restart of the node. Calls add up; Undo takes
// one back.
func (n *Node) SetReadOnly() Undo {
	n.readOnly.Add(1)
	n.sim.record(n.String(), "read-only", "writes are refused")
	return n.addFault("set_read_only", "is read-only", func() {
		if n.readOnly.Add(-1) == 0 {
			n.sim.record(n.String(), "read-only", "writes are taken again")
		}
	})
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

// DropCommitReply is Sim.DropCommitReply on this node alone. A driver that knows several nodes
// may well commit on another.
func (n *Node) DropCommitReply(point CommitPoint, commits int) (Undo, error) {
	return dropCommitReply(n.scope(), point, commits)
}

// RejectCommits is Sim.RejectCommits on this node alone.
func (n *Node) RejectCommits(commits int) (Undo, error) {
	return n.scope().RejectCommits(fault.Commits(), commits)
}

// scope sets faults of statements and commits on this node alone.
func (n *Node) scope() fault.Scope { return n.sim.faults.OnNode(n.number) }

// addFault adds a fault of the node to the registry. With a nil undo the fault is over at once.
func (n *Node) addFault(kind, text string, undo func()) Undo {
	return n.sim.faults.Add(fault.Injection{Kind: kind, Node: n.number, Text: fmt.Sprintf("node %d %s", n.number, text)}, undo)
}
