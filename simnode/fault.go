package simnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/simnode/internal/control/address"
	"github.com/anywriter/anywriter/simnode/internal/control/fault"
)

// Undo takes one fault back. It is idempotent and safe for concurrent use.
type Undo func()

// ErrNotSimulated is the error of faults and inspections of caches and storage nodes if
// Config.Postgres is set: there are none.
var ErrNotSimulated = fault.ErrNotSimulated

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

// CommitPoint says on which side of its commit point a commit loses its reply:
// after that point the commit record is durable, before it the transaction can
// still be given up.
type CommitPoint uint8

// The two sides.
const (
	CommitPointUnknown CommitPoint = iota
	// BeforeCommit: COMMIT has arrived, and the transaction is rolled back.
	BeforeCommit
	// AfterCommit: the transaction is durable and in the caches, as for any commit
	// that is answered.
	AfterCommit
)

// String gives "before" or "after".
func (p CommitPoint) String() string {
	switch p {
	case BeforeCommit:
		return "before"
	case AfterCommit:
		return "after"
	default:
		return "unknown"
	}
}

// DropCommitReply makes the next commits, on whichever node, end without a word: their
// clients' connections are reset instead of answered, and only another connection
// can tell on which side of the commit point that was.
//
// A commit is a COMMIT, or the end of the simple query or the Sync that ends an
// implicit transaction, if the transaction wrote or locked something. AfterCommit
// counts only those that succeed. commits is how many, 1 and more; calls add up,
// and a restart of a node changes nothing. Undo lets off those that are left.
//
// It is short for CutBefore or CutAfter of Commits(), whose Selector can choose among commits.
func (s *Sim) DropCommitReply(point CommitPoint, commits int) (Undo, error) {
	return dropCommitReply(s.faults.OnAnyNode(), point, commits)
}

// RejectCommits ends the next commits that write something, on whichever node, with 40001, as if
// another transaction had won. commits is how many, 1 and more; Undo lets off those that are left.
//
// It is short for Fail of Commits(), whose Selector can choose among commits.
func (s *Sim) RejectCommits(commits int) (Undo, error) {
	return s.faults.OnAnyNode().RejectCommits(fault.Commits(), commits)
}

func dropCommitReply(scope fault.Scope, point CommitPoint, commits int) (Undo, error) {
	if point != BeforeCommit && point != AfterCommit {
		return nil, fmt.Errorf("simnode: unknown commit point %d: want BeforeCommit or AfterCommit", point)
	}
	return scope.DropCommitReply(fault.Commits(), point == AfterCommit, commits)
}

// Partition cuts every link between the two groups, in both directions: messages
// and bytes vanish without a word, as behind a broken switch. Connections stay
// open, and go on when it is undone or healed.
func (s *Sim) Partition(a, b []Endpoint) Undo { return s.network.Partition(union(a), union(b)) }

// PartitionOneWay cuts what from sends to to; the other direction works.
func (s *Sim) PartitionOneWay(from, to []Endpoint) Undo {
	return s.network.PartitionOneWay(union(from), union(to))
}

// SetLatency delays everything between two places by latency and up to jitter
// more, in both directions each.
func (s *Sim) SetLatency(a, b Endpoint, latency, jitter time.Duration) (Undo, error) {
	return s.network.SetLatency(a.group, b.group, latency, jitter)
}

// SetLoss drops that share (0 to 1) of the messages between two places, in both
// directions. On client connections, as in TCP, it costs time and no bytes.
func (s *Sim) SetLoss(a, b Endpoint, share float64) (Undo, error) {
	return s.network.SetLoss(a.group, b.group, share)
}

// Heal takes back every network fault that is still in force: partitions,
// latency, loss and isolation. Killed and frozen nodes stay as they are; EndFaults
// ends those faults too.
func (s *Sim) Heal() { s.network.Heal() }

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

// StopStorage stops storage node n, 1 to 6, as a crash would: what it stored is kept, its
// leases are forgotten. With four of six running, writes go on. With three, reads go on and a
// write ends with SQLSTATE 53000, not committed.
func (s *Sim) StopStorage(n int) (Undo, error) { return s.storage.StopNode(n) }

// StopAZ stops every storage node of an availability zone, 1 to 3.
func (s *Sim) StopAZ(az int) (Undo, error) { return s.storage.StopAZ(az) }

// ReplaceStorage wipes storage node n, 1 to 6, running or stopped, and starts an empty one in
// its place. That refills itself from three others before it takes part: see
// StorageStatus.Refilling. The call is refused if fewer than three others have their data.
func (s *Sim) ReplaceStorage(n int) error { return s.storage.ReplaceNode(n) }

// FailStorage makes storage node n, 1 to 6, lose that share (0 to 1) of the requests to it.
// It fills the gaps from its peers, and clients notice nothing while four others answer.
func (s *Sim) FailStorage(n int, share float64) (Undo, error) {
	return s.storage.DropRequests(n, share)
}

// SlowStorage makes storage node n, 1 to 6, get every request later by delay. A commit waits
// for the fastest four.
func (s *Sim) SlowStorage(n int, delay time.Duration) (Undo, error) {
	return s.storage.DelayRequests(n, delay)
}

// KillHead ends the process of head n, usually Sim.Head. If it led, a standby takes over and
// writes go on within 500 ms. Undo starts it again as a standby.
func (s *Sim) KillHead(n int) (Undo, error) { return s.storage.KillHead(n) }

// FreezeHead stops head n as SIGSTOP would. After Undo it goes on as if it still led, until the
// storage nodes refuse it.
func (s *Sim) FreezeHead(n int) (Undo, error) { return s.storage.FreezeHead(n) }

// IsolateHead cuts head n off from everything, while it runs. Heal ends that too.
func (s *Sim) IsolateHead(n int) (Undo, error) { return s.storage.IsolateHead(n) }

// HoldJobs keeps the jobs of CREATE INDEX ASYNC and ALTER TABLE ASYNC from running; otherwise they
// finish with their statement. While a job is held, its index or constraint isn't valid, its unique
// index refuses no duplicate, and sys.wait_for_job waits. After Undo the jobs run on the rows that the
// tables have then, before the next transaction begins. Calls add up. It needs Config.DSQL.
func (s *Sim) HoldJobs() (Undo, error) {
	switch {
	case s.isClosed():
		return nil, ErrClosed
	case s.dsql == nil:
		return nil, errors.New("simnode: only a cluster in the DSQL mode has jobs to hold")
	}
	release := s.dsql.System.Hold()
	s.record("cluster", "jobs", "jobs are held")
	return s.faults.Add(fault.Injection{Kind: "hold_jobs", Text: "jobs are held"}, func() {
		release()
		s.record("cluster", "jobs", "a hold on jobs has ended")
	}), nil
}

// Injection is a fault that a call has set, and what has come of it.
type Injection struct {
	// ID counts the cluster's faults from 1. The event of a hit has it as fault=ID.
	ID int
	// Kind is the name of the function in SQL that sets such a fault, such as "kill" or "cut_after".
	Kind string
	// Node is the node that it is set on; 0 for whichever node, the network and the storage.
	Node int
	// Part is the number of the head, the storage node or the zone that it is set on, as Kind says; else 0.
	Part int
	// Text says what it does.
	Text string
	// Hits is how many statements or commits it has met. Any other fault acts at once, and has 1.
	Hits int
	// Active is set until the fault is undone or used up.
	Active bool
}

// String gives one line.
func (i Injection) String() string {
	state := "over"
	if i.Active {
		state = "active"
	}
	return fmt.Sprintf("fault %d: %s (%s, %s)", i.ID, i.Text, plural.Count(i.Hits, "hit"), state)
}

// Injections lists the faults of every kind with their hits, oldest first. Of those that have fired
// and are over, it keeps at least the last thousand. It also works after Close.
func (s *Sim) Injections() []Injection {
	faults := s.faults.List()
	list := make([]Injection, len(faults))
	for i, f := range faults {
		list[i] = Injection{ID: f.ID, Kind: f.Kind, Node: f.Node, Part: f.Part, Text: f.Text, Hits: f.Hits, Active: f.Active}
	}
	return list
}

// EndFault ends the fault with an ID of Injections, as its Undo does. It does nothing if there is no
// such fault, or if the fault is over.
func (s *Sim) EndFault(id int) { s.faults.Undo(id) }

// EndFaults ends all faults of every kind: those of statements and commits, of the network, the
// heads and the storage nodes. It starts killed nodes, thaws frozen ones, and ends their drains,
// lags, limits and read-only modes. It returns when all nodes serve again, or with the error of
// Node.Start or WaitReady. A Schedule that still plays goes on to set its next faults.
func (s *Sim) EndFaults(ctx context.Context) error {
	if s.isClosed() {
		return ErrClosed
	}
	s.faults.UndoAll()
	var errs []error
	for _, n := range s.Nodes() {
		if p := n.process.Load(); p != nil {
			p.server.SetMaxConnections(s.cfg.MaxConnections) // limits may have been undone out of order
		} else if err := n.Start(); !errors.Is(err, ErrRemoved) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, s.WaitReady(ctx))...)
}

// Unfired returns an error if a fault of statements or commits has never fired, whether it is
// still set or was undone. The error says what kept each such fault from firing, and lists the
// statements that came nearest. It leaves out those with Selector.Optional and those of a Schedule.
// It also works after Close.
func (s *Sim) Unfired() error { return s.faults.Unfired() }

// RequireFired makes a test fail at its end with the error of Unfired, if there is one. t is a
// *testing.T or *testing.B. Package simtest makes this check by itself.
func (s *Sim) RequireFired(t interface {
	Helper()
	Cleanup(func())
	Errorf(format string, args ...any)
},
) {
	t.Helper()
	t.Cleanup(func() {
		t.Helper()
		if err := s.Unfired(); err != nil {
			t.Errorf("%v", err)
		}
	})
}

func (s *Sim) storageFault(f Fault) (Undo, error) {
	switch f.Kind {
	case FaultKillHead:
		return s.KillHead(s.Head())
	case FaultFreezeHead:
		return s.FreezeHead(s.Head())
	case FaultIsolateHead:
		return s.IsolateHead(s.Head())
	case FaultSlowStorage:
		return s.SlowStorage(f.Node, plannedDelay)
	case FaultLossyStorage:
		return s.FailStorage(f.Node, plannedLoss)
	case FaultReplaceStorage:
		return s.loseStorage(f.Node)
	default:
		replace, err := s.loseStorage(f.Node)
		if err != nil {
			return nil, err
		}
		start, err := s.StopAZ(f.Node%address.StorageAZs + 1) // the zone after its own
		return func() { replace(); start() }, err
	}
}

// loseStorage stops a storage node. Undo replaces it, or starts it if its data is needed.
func (s *Sim) loseStorage(n int) (Undo, error) {
	start, err := s.StopStorage(n)
	return func() {
		if s.ReplaceStorage(n) != nil {
			start()
		}
	}, err
}

// visit adds a node, which Undo removes. The cluster's events tell if either fails.
func (s *Sim) visit(ctx context.Context) Undo {
	node, err := s.AddNode(ctx)
	if err != nil {
		s.record("schedule", "failed", err.Error())
		return func() {}
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*farewellLimit)
		defer cancel()
		if err := s.RemoveNode(ctx, node.number); err != nil {
			s.record("schedule", "failed", err.Error())
		}
	}
}
