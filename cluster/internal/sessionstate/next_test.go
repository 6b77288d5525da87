package sessionstate

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// bySession has the verdicts for a session that is unused, has read, has written, has state, and is in a transaction.
type bySession [5]Verdict

func verdicts(f Facts) (got bySession) {
	for i, use := range []Use{{}, {ran: HasRead}, {ran: HasWritten}, {ran: HasWritten, Dirty: true}, {ran: HasRead}} {
		f.Use.ran, f.Use.Dirty = use.ran, use.Dirty
		f.InTx = i == len(got)-1
		got[i] = Next(&f)
	}
	return got
}

func TestNext(t *testing.T) {
	var (
		inherited    = Use{Inherited: true}
		write        = Work{NeedsWriter: true, Writes: true}
		standby      = Node{ReadOnly: true}
		offOneWriter = Node{OffOneWriter: true}
		formerNode   = Node{OffOneWriter: true, WasOneWriter: true}
		offTarget    = Node{OffTarget: true}
		readNode     = Node{OffTarget: true, OnlyForReads: true}

		stays          = bySession{}
		movesIfUnused  = bySession{Move, Stay, Stay, Stay, Stay}
		movesIfRead    = bySession{Move, Move, Stay, Stay, Stay}
		movesIfNoState = bySession{Move, Move, Move, Stay, Stay}
	)
	movesIfReadOr := func(v Verdict) bySession { return bySession{Move, Move, v, v, v} }
	for _, c := range []struct {
		name  string
		facts Facts
		want  bySession
	}{
		{"a write on a writer", Facts{Work: write}, stays},
		{"a dead connection", Facts{Conn: Conn{Dead: true}}, movesIfReadOr(FailDeadConn)},
		{"a read on a standby", Facts{Node: standby}, stays},
		{"a write on a standby", Facts{Node: standby, Work: write}, movesIfRead},
		{"a write on a subscriber", Facts{Node: Node{ReadOnly: true, Subscriber: true}, Work: write}, movesIfReadOr(RefuseOnSubscriber)},
		{"a write on a worker", Facts{Node: Node{Worker: true}, Work: write}, stays},
		{"a read of a worker's catalog", Facts{Node: Node{Worker: true}, Work: Work{PrefersCoordinator: true}}, movesIfRead},
		{"DDL on a worker", Facts{Node: Node{Worker: true}, Work: Work{PrefersCoordinator: true, WrongOnWorker: true}}, movesIfReadOr(RefuseOnWorker)},
		{"no lock off the one writer", Facts{Node: offOneWriter, Work: write}, stays},
		{"a lock off the one writer", Facts{Node: offOneWriter, Work: Work{Locks: Locks}}, movesIfNoState},

		{"a preferred writer", Facts{Node: offTarget}, movesIfUnused},
		{"a mesh's one writer", Facts{Node: offTarget, Work: Work{MovesUpTo: HasRead}}, movesIfRead},
		{"the same after a yield", Facts{Yielded: true, Node: offTarget, Work: Work{MovesUpTo: HasRead}}, stays},
		{"multimaster's writer", Facts{Yielded: true, Node: offTarget, Work: Work{MovesUpTo: HasWritten}}, movesIfNoState},
		{"a write after spread reads", Facts{Node: readNode, Work: Work{NeedsTarget: true}}, bySession{Move, Move, Move, RefuseOffTarget, RefuseOffTarget}},
		{"a setting after spread reads", Facts{Node: readNode}, movesIfNoState},

		{"a late lock", Facts{Event: BeforeSend, Node: offOneWriter, Work: Work{Locks: MayLock}}, bySession{3: FailOffOneWriter, 4: AbortTx}},
		{"a late setting", Facts{Event: BeforeSend, Node: offOneWriter, Work: Work{Locks: PrefersOneWriter}}, stays},
		{"a function on the former one writer", Facts{Event: BeforeSend, Node: formerNode, Work: Work{Locks: MayLock}}, bySession{4: AbortTx}},
		{"a lock there", Facts{Event: BeforeSend, Node: formerNode, Work: Work{Locks: Locks}}, bySession{3: FailOffOneWriter, 4: AbortTx}},

		{"an inherited session on a suitable node", Facts{Use: inherited, Work: write}, stays},
		{"on another node", Facts{Use: inherited, Node: Node{OffRoute: true}}, movesIfNoState},
		{"when a gathering has just begun", Facts{Use: inherited, Node: offTarget}, movesIfNoState},
		{"after spread reads", Facts{Use: inherited, Node: readNode, Work: Work{NeedsTarget: true}}, bySession{Move, Move, Move, FailOffTarget, FailOffTarget}},

		{"idle in a quiet pool", Facts{Event: CheckoutMayEnd}, stays},
		{"idle in a busy pool", Facts{Event: CheckoutMayEnd, Conn: Conn{Contended: true}}, bySession{Move, Move, MoveWithinNode, StayBeyondLimit, StayBeyondLimit}},
		{"the next call", Facts{Event: CheckoutMayBegin}, stays},
		{"the next call after a cut", Facts{Event: CheckoutMayBegin, Conn: Conn{Dead: true}}, movesIfNoState},
	} {
		assert.Equal(t, c.want, verdicts(c.facts), c.name)
	}
}

func TestAReadDoesNotUndoAWrite(t *testing.T) {
	var use Use
	use.RecordWrite()
	use.RecordRead()
	assert.Equal(t, HasWritten, use.Ran())
}
