package simnode

import (
	"context"
	"fmt"
	"sync"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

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

// DropCommitReply makes the next commits on the node end without a word: their
// clients' connections are reset instead of answered, and only another connection
// can tell on which side of the commit point that was.
//
// A commit is a COMMIT, or the end of the simple query or the Sync that ends an
// implicit transaction, if the transaction wrote or locked something. AfterCommit
// counts only those that succeed. commits is how many, 1 and more; calls add up,
// and a restart of the node changes nothing. Undo lets off those that are left.
func (n *Node) DropCommitReply(point CommitPoint, commits int) (Undo, error) {
	switch {
	case point != BeforeCommit && point != AfterCommit:
		return nil, fmt.Errorf("simnode: commit point %d, allowed are BeforeCommit and AfterCommit", point)
	case commits < 1:
		return nil, fmt.Errorf("simnode: the replies to %d commits, allowed are 1 and more", commits)
	}
	undo := n.meetCommits(point, commits)
	n.sim.record(n.String(), "drop", "replies to COMMIT", evlog.F("point", point), evlog.F("commits", commits))
	return sync.OnceFunc(func() {
		undo()
		n.sim.record(n.String(), "drop", "no more replies to COMMIT", evlog.F("point", point))
	}), nil
}

// refuse is the point at which RejectCommits acts.
const refuse CommitPoint = 0xff

// RejectCommits ends the next commits of the node that write something with 40001, as if
// another transaction had won. commits is how many, 1 and more; Undo lets off those that
// are left.
func (n *Node) RejectCommits(commits int) (Undo, error) {
	if commits < 1 {
		return nil, fmt.Errorf("simnode: RejectCommits(%d), allowed are 1 and more", commits)
	}
	undo := n.meetCommits(refuse, commits)
	n.sim.record(n.String(), "reject", "commits", evlog.F("commits", commits))
	return sync.OnceFunc(func() {
		undo()
		n.sim.record(n.String(), "reject", "no more commits")
	}), nil
}

// meetCommits acts on the next commits of the node that come to a point.
func (n *Node) meetCommits(point CommitPoint, commits int) Undo {
	var mu sync.Mutex
	var undo Undo
	meet := func(s hook.Session, action hook.Action) hook.Action {
		mu.Lock()
		defer mu.Unlock()
		if s.Node != n.number || commits == 0 {
			return hook.Action{}
		}
		if commits--; commits == 0 {
			undo()
		}
		if point == refuse {
			n.sim.record(n.String(), "rejected", "a commit", evlog.F("pid", s.PID))
		} else {
			n.sim.record(n.String(), "cut", "no reply to COMMIT", evlog.F("point", point), evlog.F("pid", s.PID))
		}
		return action
	}
	action := hook.Action{Cut: hook.CutBefore}
	if point == refuse {
		action = hook.Action{Code: "40001"}
	}
	set := hook.Set{BeforeCommit: func(_ context.Context, s hook.Session) hook.Action { return meet(s, action) }}
	if point == AfterCommit {
		set = hook.Set{AfterCommit: func(s hook.Session, c hook.Commit) hook.Action {
			if c.Code != "" {
				return hook.Action{}
			}
			return meet(s, hook.Action{Cut: hook.CutAfter})
		}}
	}
	mu.Lock()
	defer mu.Unlock()
	undo = n.sim.Intercept(set)
	return undo
}
