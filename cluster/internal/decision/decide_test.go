package decision

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

func TestUsualCases(t *testing.T) {
	var (
		read      = Request{Kind: Read, Commit: CommitAtEnd, Progress: Sent}
		readCalls = Request{Kind: ReadWithCalls, Commit: CommitAtEnd, Progress: Sent}
		hedge     = Request{Kind: Read, Commit: CommitAtEnd, Progress: Sent, Guard: Hedge}
		repeated  = Request{Kind: Read, Commit: CommitAtEnd, Progress: Sent, Guard: Repetition}
		guarded   = Request{Kind: Write, Scope: InTx, Progress: Sent, Guard: Repetition}
		unsent    = Request{Kind: Write, Commit: CommitAtEnd}
		write     = Request{Kind: Write, Commit: CommitAtEnd, Progress: Sent}
		completed = Request{Kind: Write, Commit: CommitAtEnd, Progress: Completed}
		simple    = Request{Kind: Write, Commit: CommitAtEnd, Progress: Completed, SimpleProtocol: true}
		first     = Request{Kind: Write, Scope: FirstInTx, Progress: Sent}
		later     = Request{Kind: Write, Scope: InTx, Progress: Sent}
		afterDDL  = Request{Kind: Write, Scope: AfterPartialCommit, Progress: Sent}
		commit    = Request{Kind: Write, Scope: InTx, Commit: CommitOnly, Progress: Sent}
		procedure = Request{Kind: Utility, Commit: CommitInside, Progress: Sent}
		copyFrom  = Request{Kind: Copy, Progress: Sent, SimpleProtocol: true}

		firstAndCommit = Request{Kind: Read, Scope: FirstInTx, Commit: CommitAtEnd, Progress: Sent}
		firstDDL       = Request{Kind: Utility, Scope: FirstInTx, Progress: Sent, ChangesSchema: true}
		plain          = Session{PlainTx: true}

		lost     = Response{Failure: ConnectionLost}
		shutdown = Response{Failure: ServerError, Error: &pgconn.PgError{Code: "57P01", Severity: "FATAL"}}
		answer   = func(conn ConnState, code string) Response {
			return Response{Failure: ServerError, Conn: conn, Error: &pgconn.PgError{Code: code}}
		}
		canceled               = answer(ConnIdle, "57014")
		conflict, conflictInTx = answer(ConnIdle, "40001"), answer(ConnInFailedTx, "40001")
	)
	const (
		never, anyNode, otherNode = sqlstate.RetryNever, sqlstate.RetryAnyNode, sqlstate.RetryOtherNode
		sameSession               = sqlstate.RetrySameSession
	)
	for _, c := range []struct {
		name     string
		engine   string
		request  Request
		response Response
		lookups  Lookups
		session  Session

		reason Reason
		repeat Repeat
		where  sqlstate.Retry
	}{
		{"a write that wasn't sent", "postgres", unsent, lost, Lookups{}, Session{}, NothingSent, RepeatStatement, otherNode},
		{"a lost write", "postgres", write, lost, Lookups{}, Session{}, NoResponse, RepeatNothing, never},
		{"a lost idempotent write", "postgres", write, lost, Lookups{}, Session{Idempotent: true}, NoResponse, RepeatStatement, otherNode},
		{"a lost read", "postgres", read, lost, Lookups{}, Session{}, NothingToCommit, RepeatStatement, otherNode},
		{"a lost read in a used session", "postgres", read, lost, Lookups{}, Session{Use: sessionstate.HasWritten}, NothingToCommit, RepeatWork, otherNode},
		{"a lost statement of a transaction", "postgres", later, lost, Lookups{}, Session{}, CommitNotSent, RepeatWork, otherNode},
		{"a shutdown at a first statement", "postgres", first, shutdown, Lookups{}, Session{}, CommitNotSent, RepeatWork, otherNode},
		{"the same in a plain transaction", "postgres", first, shutdown, Lookups{}, plain, CommitNotSent, RepeatStatement, otherNode},
		{"its lost first statement", "postgres", first, lost, Lookups{}, plain, CommitNotSent, RepeatStatement, otherNode},
		{"its lost second statement", "postgres", later, lost, Lookups{}, plain, CommitNotSent, RepeatWork, otherNode},
		{"its lost read with COMMIT", "postgres", firstAndCommit, lost, Lookups{}, plain, NothingToCommit, RepeatWork, otherNode},
		{"its conflict", "postgres", first, conflictInTx, Lookups{}, plain, ServerRolledBack, RepeatWork, anyNode},
		{"its lost schema change", "yugabyte", firstDDL, lost, Lookups{}, plain, PartlyCommitted, RepeatNothing, never},
		{"it follows a read", "postgres", first, lost, Lookups{}, Session{PlainTx: true, Use: sessionstate.HasRead}, CommitNotSent, RepeatWork, otherNode},
		{"its lost DELETE", "postgres", first, lost, Lookups{}, Session{PlainTx: true, Deletes: true}, CommitNotSent, RepeatStatement, otherNode},
		{"it may leave an orphan", "multimaster", first, lost, Lookups{}, Session{PlainTx: true, Deletes: true}, CommitNotSent, RepeatWork, otherNode},
		{"it is explored", "postgres", first, lost, Lookups{}, Session{PlainTx: true, Explored: true}, CommitNotSent, RepeatWork, otherNode},
		{"a shutdown at a write", "postgres", write, shutdown, Lookups{}, Session{}, NoResponse, RepeatNothing, never},
		{"a lost COMMIT", "postgres", commit, lost, Lookups{}, Session{}, NoResponse, RepeatNothing, never},

		{"a lost call of a built-in name", "postgres", readCalls, lost, Lookups{}, Session{}, NeedsOverloads, RepeatNothing, never},
		{"it isn't overloaded", "postgres", readCalls, lost, Lookups{Overloads: No}, Session{}, NothingToCommit, RepeatStatement, otherNode},
		{"it is overloaded", "postgres", readCalls, lost, Lookups{Overloads: Yes}, Session{}, MayCallOverload, RepeatNothing, never},
		{"no node tells", "postgres", readCalls, lost, Lookups{Overloads: Unavailable}, Session{}, MayCallOverload, RepeatNothing, never},
		{"a guard replaces the lookup", "postgres", readCalls, lost, Lookups{}, Session{ReadsByText: true}, NothingToCommit, RepeatStatement, otherNode},
		{"unless no attempt follows", "postgres", readCalls, lost, Lookups{}, Session{ReadsByText: true, LastAttempt: true}, NeedsOverloads, RepeatNothing, never},
		{"a hedge writes", "postgres", hedge, answer(ConnIdle, "25006"), Lookups{}, Session{}, ServerRolledBack, RepeatNothing, never},
		{"a repeated read writes", "postgres", repeated, answer(ConnIdle, "25006"), Lookups{}, Session{}, HidesWrite, RepeatNothing, never},
		{"an INSERT under a guard", "postgres", guarded, answer(ConnInFailedTx, "25006"), Lookups{}, Session{}, ServerRolledBack, RepeatWork, anyNode},

		{"a lost fenced COMMIT", "simnode", commit, lost, Lookups{Fence: FenceNotAsked}, Session{}, NeedsFence, RepeatNothing, never},
		{"the fence confirms it", "simnode", commit, lost, Lookups{Fence: FenceCommitted}, Session{}, ConfirmedByFence, RepeatNothing, never},
		{"the fence rules it out", "simnode", commit, lost, Lookups{Fence: FenceAborted}, Session{}, RuledOutByFence, RepeatWork, otherNode},
		{"a worker may have committed", "citus", commit, lost, Lookups{Fence: FenceAborted}, Session{}, RemoteMayHaveCommitted, RepeatNothing, never},

		{"a constraint violation", "postgres", write, answer(ConnIdle, "23505"), Lookups{}, Session{}, ServerRolledBack, RepeatNothing, never},
		{"a conflict", "postgres", write, conflict, Lookups{}, Session{}, ServerRolledBack, RepeatStatement, anyNode},
		{"a conflict in a transaction", "citus", first, conflictInTx, Lookups{}, Session{}, ServerRolledBack, RepeatWork, anyNode},
		{"a conflict in a procedure", "postgres", procedure, conflict, Lookups{}, Session{}, CommittedInside, RepeatNothing, never},
		{"a conflict after a schema change", "yugabyte", afterDDL, conflictInTx, Lookups{}, Session{}, PartlyCommitted, RepeatNothing, never},
		{"a conflict at COMMIT", "cockroachdb", commit, conflict, Lookups{}, Session{}, ServerRolledBack, RepeatWork, anyNode},
		{"the same on PostgreSQL", "postgres", commit, conflict, Lookups{}, Session{}, NeedsRemoteTables, RepeatNothing, never},
		{"without foreign tables", "postgres", commit, conflict, Lookups{RemoteTables: No}, Session{}, ServerRolledBack, RepeatWork, anyNode},
		{"with foreign tables", "postgres", commit, conflict, Lookups{RemoteTables: Yes}, Session{}, RemoteMayHaveCommitted, RepeatNothing, never},
		{"without the catalog", "postgres", commit, conflict, Lookups{RemoteTables: Unavailable}, Session{}, RemoteTablesUnknown, RepeatNothing, never},
		{"at an implicit commit", "citus", completed, conflict, Lookups{}, Session{}, RemoteMayHaveCommitted, RepeatNothing, never},
		{"a write of a read-only role", "cockroachdb", write, answer(ConnIdle, "25006"), Lookups{}, Session{}, ServerRolledBack, RepeatNothing, never},
		{"an ambiguous COMMIT", "cockroachdb", commit, answer(ConnIdle, "40003"), Lookups{}, Session{}, ServerInDoubt, RepeatNothing, never},
		{"a cancelled write", "postgres", write, canceled, Lookups{}, Session{}, ServerRolledBack, RepeatNothing, never},
		{"a cancel after its tag", "postgres", completed, canceled, Lookups{}, Session{}, ServerInDoubt, RepeatNothing, never},
		{"a cancel at COMMIT", "postgres", commit, canceled, Lookups{}, Session{}, ServerInDoubt, RepeatNothing, never},
		{"any error after a query's tag", "postgres", simple, conflict, Lookups{}, Session{}, ServerInDoubt, RepeatNothing, never},
		{"a failed COPY", "postgres", copyFrom, answer(ConnIdle, "22P04"), Lookups{}, Session{InputConsumed: true}, ServerRolledBack, RepeatNothing, never},
		{"a failed COPY in batches", "yugabyte", copyFrom, answer(ConnIdle, "22P04"), Lookups{}, Session{InputConsumed: true}, CommittedInBatches, RepeatNothing, never},

		{"a read-only node", "postgres", first, answer(ConnInFailedTx, "25006"), Lookups{}, Session{}, ServerRolledBack, RepeatStatement, otherNode},
		{"a read-only transaction", "postgres", first, answer(ConnInFailedTx, "25006"), Lookups{}, Session{ChoseReadOnly: true}, ServerRolledBack, RepeatNothing, never},
		{"a recovery conflict", "postgres", read, conflict, Lookups{}, Session{Node: Standby}, ServerRolledBack, RepeatStatement, otherNode},
		{"an outdated description", "postgres", write, answer(ConnIdle, "42883"), Lookups{}, Session{Cached: true}, ServerRolledBack, RepeatStatement, sameSession},
		{"a table that a worker lacks", "citus", write, answer(ConnIdle, "42P01"), Lookups{}, Session{Node: Worker, CanRedirect: true}, ServerRolledBack, RepeatStatement, otherNode},
	} {
		profile, ok := engine.ByName(c.engine)
		require.True(t, ok, c.engine)
		d := Decide(&Facts{Profile: &profile, Request: c.request, Response: c.response, Lookups: c.lookups, Session: c.session})
		assert.Equal(t, c.reason, d.Reason, c.name)
		assert.Equal(t, c.repeat, d.Repeat, c.name)
		assert.Equal(t, c.where, d.Retry, c.name)
	}
}

func TestEffectOnNode(t *testing.T) {
	fatal := func(code string) Response {
		return Response{Failure: ServerError, Error: &pgconn.PgError{Code: code, Severity: "FATAL"}}
	}
	readOnly := Response{Failure: ServerError, Conn: ConnIdle, Error: &pgconn.PgError{Code: "25006"}}
	for name, c := range map[string]struct {
		response Response
		session  Session
		want     sqlstate.NodeEffect
	}{
		"a lost connection":       {Response{Failure: ConnectionLost}, Session{}, sqlstate.NodeSuspect},
		"the caller's deadline":   {Response{Failure: ConnectionLost, ContextDone: true}, Session{}, sqlstate.NodeFine},
		"a bad argument":          {Response{Failure: ClientError, Conn: ConnIdle}, Session{}, sqlstate.NodeFine},
		"a shutdown":              {fatal("57P01"), Session{}, sqlstate.NodeGoing},
		"an idle timeout":         {fatal("57P05"), Session{}, sqlstate.NodeFine},
		"a read-only node":        {readOnly, Session{}, sqlstate.NodeReadOnly},
		"a read-only transaction": {readOnly, Session{ChoseReadOnly: true}, sqlstate.NodeFine},
	} {
		d := Decide(&Facts{Profile: new(engine.Profile), Request: Request{Commit: CommitAtEnd, Progress: Sent}, Response: c.response, Session: c.session})
		assert.Equal(t, c.want, d.Node, name)
	}
	for _, guard := range []Guard{Hedge, Repetition} {
		d := Decide(&Facts{Profile: new(engine.Profile), Request: Request{Kind: Read, Commit: CommitAtEnd, Progress: Sent, Guard: guard}, Response: readOnly})
		assert.Equal(t, sqlstate.NodeFine, d.Node, "guard %d", guard)
	}
}

func TestEveryReasonHasText(t *testing.T) {
	for reason := NoReason; reason <= NeedsFence; reason++ {
		assert.NotEmpty(t, reason.String(), "reason %d", reason)
	}
}

func TestStatementsThatMustNotRunAgain(t *testing.T) {
	var (
		first    = Request{Kind: Write, Scope: FirstInTx, Progress: Sent}
		dblink   = Request{Kind: Write, Commit: CommitAtEnd, Progress: Sent, CommitsElsewhere: true}
		plain    = Session{PlainTx: true}
		shutdown = Response{Failure: ServerError, Error: &pgconn.PgError{Code: "57P01", Severity: "FATAL"}}
		conflict = Response{Failure: ServerError, Conn: ConnIdle, Error: &pgconn.PgError{Code: "40001"}}
	)
	for name, c := range map[string]struct {
		request           Request
		response          Response
		session           Session
		repeat            Repeat
		onlyAfterShutdown bool
	}{
		"a terminated first write":    {first, shutdown, plain, RepeatStatement, true},
		"the same in RunTx":           {first, shutdown, Session{}, RepeatWork, false},
		"a terminated first read":     {Request{Kind: Read, Scope: FirstInTx, Progress: Sent}, shutdown, plain, RepeatStatement, false},
		"a session that had ended":    {first, Response{Failure: ServerError, Error: shutdown.Error, AtBegin: true}, plain, RepeatStatement, false},
		"a lost first write":          {first, Response{}, plain, RepeatStatement, false},
		"a conflict of dblink_exec":   {dblink, conflict, Session{}, RepeatWork, false},
		"an idempotent dblink_exec":   {dblink, conflict, Session{Idempotent: true}, RepeatStatement, false},
		"a dblink_exec that's unsent": {Request{Kind: Write, CommitsElsewhere: true}, Response{}, Session{}, RepeatStatement, false},
	} {
		d := Decide(&Facts{Profile: new(engine.Profile), Request: c.request, Response: c.response, Session: c.session})
		assert.Equal(t, c.repeat, d.Repeat, name)
		assert.Equal(t, c.onlyAfterShutdown, d.OnlyAfterShutdown, name)
	}
}
