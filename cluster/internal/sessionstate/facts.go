package sessionstate

// Facts is what Next needs to know. The zero value is an unused session on an ordinary writer, before
// a statement.
type Facts struct {
	Event Event
	Use   Use
	// InTx is set while the session has a transaction on the server. A pending BEGIN doesn't count.
	InTx bool
	// Yielded is set if the session has written on an earlier connection to the same node, and gave that
	// to another session.
	Yielded bool
	Conn    Conn
	Node    Node
	// Work may be left zero if Node is zero. That saves the classification of the usual statement.
	Work Work
}

// Event says when Next is asked.
type Event uint8

const (
	// BeforeStatement is a statement's request for a connection, or the application's.
	BeforeStatement Event = iota
	// BeforeSend is the moment at which the statement has its connection, and the session can't move any more.
	BeforeSend
	// CheckoutMayEnd is the end of a call behind a wrapper that hides the end of a checkout.
	CheckoutMayEnd
	// CheckoutMayBegin is the start of a call behind a wrapper that hides its beginning too.
	CheckoutMayBegin
)

// Conn describes the session's server connection.
type Conn struct {
	// Dead is set if the connection has failed a test, or is gone.
	Dead bool
	// Contended is set if other sessions may need the connection or its slot.
	Contended bool
}

// Node says how the session's node differs from a writer that may get any work. If the program has named
// the node, only ReadOnly and OffRoute may be set.
type Node struct {
	// ReadOnly is set if the node takes no writes.
	ReadOnly bool
	// Subscriber is set for a one-way subscriber. A standby would refuse a write, but a subscriber commits it.
	Subscriber bool
	// Worker is set for a worker of Citus.
	Worker bool
	// OffOneWriter is set if locks hold only within one node, and another node is the one writer.
	OffOneWriter bool
	// WasOneWriter is set, only with OffOneWriter, if the connection was used while its node was the one writer.
	WasOneWriter bool
	// OffRoute is set, only with Use.Inherited, if a new session would not get this node for the work.
	OffRoute bool
	// OffTarget is set if the work gathers on another writer; see nodestate.TargetOf.
	OffTarget bool
	// OnlyForReads is set, only with OffTarget, if all writes belong on one node, and the session has got
	// this one for reads. A session that has written here may go on, as it would with pgx.
	OnlyForReads bool
}

// Work describes the statement, or the application's use of the connection.
type Work struct {
	// NeedsWriter is set unless the work may run on a node that takes no writes.
	NeedsWriter bool
	// Writes is set if it needs a writer, and its text may change data.
	Writes bool
	Locks  LockUse
	// PrefersCoordinator is set if an unused session would go to the coordinator. WrongOnWorker is set if a
	// worker would apply the statement to its own server only.
	PrefersCoordinator, WrongOnWorker bool
	// NeedsTarget is set if the work may change data, and could damage it on another node than its target.
	NeedsTarget bool
	// MovesUpTo is the highest level at which a session follows the work to its target.
	MovesUpTo Level
}

// LockUse says how work depends on the one writer. Each value includes those before it.
type LockUse uint8

const (
	// NoLocks is work that may run on any node.
	NoLocks LockUse = iota
	// PrefersOneWriter is work that later statements depend on: it keeps the session from moving, or
	// reads OIDs, which differ between the nodes.
	PrefersOneWriter
	// MayLock is work whose text doesn't show what it does, such as a call of the application's function.
	MayLock
	// Locks is work that shows a lock, a notification, a large object or SERIALIZABLE.
	Locks
)

func (f *Facts) level() Level {
	placesWork := f.Event == BeforeStatement || f.Event == BeforeSend
	if placesWork && f.Use.RanFunction && !f.Use.Inherited {
		return HasState
	}
	return f.Use.Level(f.InTx)
}

// followsWork reports whether the session may give up its connection for the work's target.
func (f *Facts) followsWork() bool {
	level := f.level()
	if f.Yielded {
		level = max(level, HasWritten)
	}
	return level <= f.Work.MovesUpTo
}
