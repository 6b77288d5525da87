package hook

import (
	"context"
	"time"
)

// Set is the calls of one user of the seam. Each may be nil. The calls about one session come
// one after the other; those about different sessions come concurrently. A call with a context
// may wait until that ends: the client has then cancelled or gone.
//
// A statement is the whole text of a simple Query, or the first Execute of a portal.
type Set struct {
	// Detailed asks for Result.Accesses and for the accesses and changes of each Commit, and
	// keeps the old rows that Action.AsOf needs. It costs time and memory, and has no effect in
	// front of a PostgreSQL server.
	Detailed bool
	// SampleRows asks for the first rows of each result, at most this many, in Result.Sample.
	SampleRows int

	// Open is called when a client has logged in.
	Open func(Session)
	// Close is called when the session has rolled back and has released its locks.
	Close func(Session, End)

	// Arrive is called before each Parse, Bind and Query, and so before a snapshot or a lock is
	// taken for the statement.
	Arrive func(ctx context.Context, s Session, sql string)
	// Before decides what happens to a statement that is about to run.
	Before func(context.Context, Statement) Action
	// After is called when a statement has ended in any way, before its client gets the result. A
	// Parse or Bind that fails counts as a statement too, without a call of Before. The commit of
	// an autocommit Query comes before After; that of an Execute comes later, with its Sync.
	After func(Statement, Result)
	// Idle is called when the session has answered a Query, a Sync or a Flush, before the answer
	// is sent.
	Idle func(Session, Status)
	// Wait is called when the session has begun to wait for a lock. Sim.Locks reports the waits.
	// It isn't called in front of a PostgreSQL server.
	Wait func(Session)

	// BeforeCommit decides what happens to a transaction that has written or locked something and
	// is about to commit. Code and CutBefore roll it back.
	BeforeCommit func(context.Context, Session) Action
	// AfterCommit is called when such a commit is decided, or when a deferred check has refused it,
	// before its client gets the result. Only CutAfter, its CutMode and CodeAfterCommit count in the Action.
	AfterCommit func(Session, Commit) Action
}

// Session names one client's session.
type Session struct {
	// Node is the node's number, from 1.
	Node int
	// PID is what pg_backend_pid() returns. No two open sessions of a cluster have the same.
	PID uint32
	// Client is the name that was given to Node.Serve, or "".
	Client string
	// User, Database and Application (application_name) are those of the login.
	User, Database, Application string
}

// Status says whether a session is in a transaction, as ReadyForQuery does.
type Status byte

// The states of a session.
const (
	StatusUnknown Status = 0
	NoTransaction Status = 'I'
	InTransaction Status = 'T'
	Aborted       Status = 'E' // in a transaction that has failed
)

// End tells how a session has ended.
type End struct {
	// Status is that before the session rolled back.
	Status Status
	// Cut is set if an Action has cut the connection.
	Cut bool
}

// Statement is a statement of a client.
type Statement struct {
	Session
	SQL string
	// Status is the session's before the statement.
	Status Status
	// Args gives the parameters as text, or is nil if there are none. It may be called only
	// during the call that has received the Statement.
	Args func() []Value
}

// Result tells how a statement has ended.
type Result struct {
	// Tag is that of the last command, such as "UPDATE 1"; "" after an error.
	Tag string
	// Rows is how many rows the statement has returned.
	Rows int
	// Sample has the first rows that the statement has returned. It needs Set.SampleRows.
	Sample Sample
	// Code is the SQLSTATE of its error, and Message the text. Both are "" without an error.
	Code, Message string
	// Cut is set if an Action has cut the connection, or is about to.
	Cut bool
	// OneSnapshot is set if the statement has run in a REPEATABLE READ or SERIALIZABLE transaction.
	OneSnapshot bool
	// Accesses is what it has read, locked or tried to lock, also if it has failed, and the
	// locks that it has released. It needs Set.Detailed.
	Accesses []Access
}

// Sample is the beginning of a result, as text, also if the client has asked for the binary format.
// Of a Query with several commands it is the first result that has a row. COPY has no Sample.
// A Set may keep a Sample, but must not change it.
type Sample struct {
	// Columns has the names of the result's columns, also if there is no row.
	Columns []string
	// Rows has at most Set.SampleRows rows, including those that a cut hides from the client. A value
	// of more than 256 bytes is truncated, and ends with "…".
	Rows [][]Value
}

// Commit tells how a commit has ended.
type Commit struct {
	// Code is the SQLSTATE of its error, or "" if the transaction is committed.
	Code string
	// LSN is its place in the log; 0 after an error, and in front of a PostgreSQL server.
	LSN uint64
	// Accesses is what it has published, and what its deferred checks have read. It needs
	// Set.Detailed.
	Accesses []Access
	// Changes is what it has done to the rows of tables that aren't temporary. It needs
	// Set.Detailed.
	Changes []Change
	// Schema is set instead of Changes if it has changed the schema. Sim.Dump
	// tells the rows then. It needs Set.Detailed.
	Schema bool
}

// Action is what happens to a statement or a commit. The zero value lets it run. If several
// sets answer, the delays add up, and of each other field the first answer counts.
type Action struct {
	// Delay is how long it waits before anything else.
	Delay time.Duration
	// Code is an SQLSTATE with which it fails instead of running. 57P01 to 57P05 end the session.
	Code string
	// CodeAfterCommit, in the answer of AfterCommit, is an SQLSTATE that the client gets although its
	// transaction has committed. It needs the simulated storage.
	CodeAfterCommit string
	// Cut says where its connection is cut.
	Cut Cut
	// CutMode says what the client sees of the cut. It is taken from the same answer as Cut.
	CutMode CutMode
	// Rows is how many rows the client gets before CutWithin.
	Rows int
	// AsOf, if not 0, makes a statement read what a node shows that has applied the log only up to
	// this LSN. It is for an autocommit statement that only reads, or for the BEGIN of a read-only
	// transaction, which then reads that state throughout. It needs Set.Detailed.
	AsOf uint64
}

// Cut is a point at which a connection ends.
type Cut uint8

// The points of a cut.
const (
	NoCut Cut = iota
	// CutBefore: the statement doesn't run.
	CutBefore
	// CutAfter: the statement runs, and commits if it is autocommit. The client gets no result.
	CutAfter
	// CutWithin is CutAfter, but the client gets the first Action.Rows rows of the result.
	CutWithin
)

// CutMode is the way in which a cut ends a connection. Drivers tell the modes apart: some send a
// statement again after an ordinary close, but not after a reset.
type CutMode uint8

// The modes of a cut.
const (
	// CutByReset resets the TCP connection, as a host does that has lost its state.
	CutByReset CutMode = iota
	// CutByClose closes the connection in the ordinary way, as a proxy or a crashed backend does.
	CutByClose
	// CutByShutdown sends the FATAL error 57P01 and then closes the connection, as a fast shutdown
	// or pg_terminate_backend does.
	CutByShutdown
)
