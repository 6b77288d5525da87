package stmtclass

//go:generate go run ./gen -out procs_gen.go

// Class says what a text may do. The zero value is Unknown.
type Class uint8

const (
	// Unknown is the zero value; Classify never returns it.
	Unknown Class = iota
	// Empty holds no command at all: only spaces, comments and semicolons.
	Empty
	// Read is one command that reads and changes nothing: SELECT, VALUES, TABLE,
	// SHOW, or WITH over these, without row locks, INTO, and calls of functions
	// that aren't known to be harmless. It may be run again on any node.
	Read
	// Write is everything else, every text of several commands, and every text
	// that the lexer doesn't understand.
	Write
	// Session is one command about the session or its cursors: SET, RESET,
	// LISTEN, PREPARE, DEALLOCATE, DECLARE, FETCH, DISCARD …
	Session
	// Transaction is one command that controls a transaction: BEGIN, COMMIT,
	// SAVEPOINT … Info.Control says which.
	Transaction
)

// String returns the name of c.
func (c Class) String() string {
	switch c {
	case Empty:
		return "Empty"
	case Read:
		return "Read"
	case Write:
		return "Write"
	case Session:
		return "Session"
	case Transaction:
		return "Transaction"
	default:
		return "Unknown"
	}
}

// Control says which transaction command a text is. The zero value,
// ControlNone, is a text that is none.
type Control uint8

const (
	// ControlNone is no transaction command.
	ControlNone Control = iota
	// ControlBegin is BEGIN or START TRANSACTION.
	ControlBegin
	// ControlCommit is COMMIT or END.
	ControlCommit
	// ControlRollback is ROLLBACK or ABORT of the whole transaction.
	ControlRollback
	// ControlSavepoint is SAVEPOINT.
	ControlSavepoint
	// ControlRelease is RELEASE [SAVEPOINT]; see Info.CommitsEarly.
	ControlRelease
	// ControlRollbackTo is ROLLBACK TO [SAVEPOINT].
	ControlRollbackTo
	// ControlPrepare is PREPARE TRANSACTION.
	ControlPrepare
	// ControlPrepared is COMMIT PREPARED or ROLLBACK PREPARED, which act on
	// another transaction than the session's.
	ControlPrepared
	// ControlSet is SET TRANSACTION.
	ControlSet
)

// String returns the name of c.
func (c Control) String() string {
	names := [...]string{
		"None", "Begin", "Commit", "Rollback", "Savepoint", "Release", "RollbackTo",
		"Prepare", "Prepared", "Set",
	}
	if int(c) < len(names) {
		return names[c]
	}
	return "None"
}

// Dirt is a set of reasons for which the server session may differ from a fresh
// one after a text ran and its transaction has ended. The zero value is none.
type Dirt uint16

const (
	// DirtSetting: SET (not SET LOCAL, not SET TRANSACTION), SET SESSION
	// AUTHORIZATION, SET ROLE, RESET, UNLISTEN, or a call of set_config whose last argument isn't true.
	DirtSetting Dirt = 1 << iota
	// DirtListen: LISTEN.
	DirtListen
	// DirtPrepare: PREPARE.
	DirtPrepare
	// DirtCursor: DECLARE … WITH HOLD.
	DirtCursor
	// DirtTemp: a temporary object without ON COMMIT DROP, or SELECT … INTO.
	DirtTemp
	// DirtAdvisory: a call that takes a session-level advisory lock.
	DirtAdvisory
	// DirtLoad: LOAD.
	DirtLoad
	// DirtDiscard: DISCARD or DEALLOCATE: prepared statements may be gone that a
	// cache believes in.
	DirtDiscard
	// DirtSequence: a call of nextval or setval, which set currval and lastval.
	DirtSequence
	// DirtUnknownCall: a call of a function that isn't built in, CALL or DO;
	// counts only where session_reset is strict.
	DirtUnknownCall
)

// Always holds the reasons that count whatever session_reset says, except off.
// currval needs no reset between users of different checkouts as long as they
// don't ask for it, and every insert into a serial column sets it, so
// DirtSequence counts only where session_reset is strict.
const Always = DirtSetting | DirtListen | DirtPrepare | DirtCursor | DirtTemp | DirtAdvisory | DirtLoad | DirtDiscard

// Strict holds the reasons that count where session_reset is strict.
const Strict = Always | DirtSequence | DirtUnknownCall

// String lists the reasons of d, joined with "+".
func (d Dirt) String() string {
	names := [...]string{
		"setting", "listen", "prepare", "cursor", "temp", "advisory", "load", "discard",
		"sequence", "unknown call",
	}
	out := ""
	for i, name := range names {
		if d&(1<<i) == 0 {
			continue
		}
		if out != "" {
			out += "+"
		}
		out += name
	}
	if out == "" {
		return "clean"
	}
	return out
}

// Info is what Classify found out. It is a plain value of a few bytes, made to
// be cached by text.
type Info struct {
	// Commands counts the commands between semicolons; empty ones don't count.
	Commands int
	// Calls has the built-in functions that are taken to change nothing, and are called
	// without their schema: a function of the application may have the same name.
	Calls Names
	// Class says what the text may do as a whole.
	Class Class
	// Control says which transaction command it is, if it is one.
	Control Control
	// Dirt says why the session may be changed afterwards.
	Dirt Dirt
	// ControlsTx is true if any of the commands controls a transaction.
	ControlsTx bool
	// EndsTx is true if any of the commands ends the transaction that it finds:
	// COMMIT, ROLLBACK, PREPARE TRANSACTION.
	EndsTx bool
	// Commits is true if any of the commands is COMMIT or PREPARE TRANSACTION.
	Commits bool
	// CommitsEarly is true if any of the commands commits the open transaction on CockroachDB,
	// and leaves its block open: RELEASE of a savepoint whose name begins with
	// cockroach_restart, or SHOW COMMIT TIMESTAMP.
	CommitsEarly bool
	// Releases is true if any of the commands is RELEASE.
	Releases bool
	// Procedural is true if the last command, or any statement of a batch, is CALL or DO: outside a transaction
	// its body may commit, and fail afterwards.
	Procedural bool
	// InSteps is true if the last command is one that the server carries out in
	// several transactions of its own, such as VACUUM or CREATE INDEX CONCURRENTLY:
	// what it had done before it failed stands.
	InSteps bool
	// SetsReadOnly is true if the text may make a transaction read-only, or take
	// that back, so that only the server knows whether it is: SET TRANSACTION READ
	// ONLY or READ WRITE, and a change of a setting that names one of IsReadOnlySetting.
	// It is also true of some texts that do nothing of the kind.
	SetsReadOnly bool
	// Serializable is true if the text may set the isolation level SERIALIZABLE, for a
	// transaction or as the session's default.
	Serializable bool
	// Configures is true if the text may change a setting, if only for its transaction.
	Configures bool
	// ConfiguresAny is true if the text doesn't show which setting that is, as in
	// set_config($1, $2, true).
	ConfiguresAny bool
	// Declares is true if any of the commands is DECLARE.
	Declares bool
	// NeedsPrimary is true if the text calls a function that a standby refuses although
	// it changes nothing, such as pg_current_wal_lsn. A text that also calls
	// pg_is_in_recovery is written for both kinds of server.
	NeedsPrimary bool
	// Changes is true if the text itself shows a change of data: INSERT, UPDATE,
	// DELETE, MERGE or INTO stands in it, whatever its functions do.
	Changes bool
	// Deletes is true if DELETE stands in the text.
	Deletes bool
	// Schema is true if any of the commands creates, changes or drops an object or a
	// privilege, except for one that creates a temporary object. That includes SELECT INTO
	// and an EXPLAIN of a command that creates a table.
	Schema bool
	// Utility is true if any of the commands is a Write other than DML and COPY, such as DDL,
	// CALL or a command that PostgreSQL doesn't have.
	Utility bool
	// Streams is true if the last command is CockroachDB's changefeed without a sink, whose rows
	// may never end.
	Streams bool
	// Truncates is true if any of the commands is TRUNCATE.
	Truncates bool
	// ServerLocal is true if any of the commands uses something that servers never share:
	// LOCK, an advisory lock, a large object, LISTEN or NOTIFY. Of a DO block's body, only
	// the advisory locks count.
	ServerLocal bool
	// LocksOrNotifies is ServerLocal, except for the release of an advisory lock.
	LocksOrNotifies bool
	// UsesSequenceState is true if the text calls currval or lastval, or has a DO block or a
	// function's body that names one of them.
	UsesSequenceState bool
	// AltersSystem is true if any of the commands is ALTER SYSTEM, which a standby accepts.
	AltersSystem bool
	// LocksRows is true if any of the commands has a locking clause, such as FOR UPDATE.
	LocksRows bool
	// SkipsLocked is true if a locking clause has SKIP LOCKED.
	SkipsLocked bool
	// AsksBackendPID is true if the text calls pg_backend_pid.
	AsksBackendPID bool
	// Copy is true if any of the commands is COPY.
	Copy bool
	// CopyIn is true if any of the commands is COPY … FROM STDIN: after it the
	// server waits for data.
	CopyIn bool
	// DML is true if the text is one SELECT, VALUES, TABLE, INSERT, UPSERT, UPDATE, DELETE
	// or MERGE, with or without WITH: it runs inside the transaction that it
	// finds and can't end it, so other commands can be given the same fate.
	DML bool
	// MayReturnRows is true if any of the commands is a query, has RETURNING, or is EXPLAIN, CALL or
	// EXECUTE. Commands that read no table, such as SHOW and FETCH, don't count.
	MayReturnRows bool
	// HasParameters is true if a placeholder such as $1 stands in the text, outside of strings.
	HasParameters bool
	// Why says what the class was decided by; Word returns the word that it
	// refers to.
	Why Why
	// Malformed is true if the text ends inside a quote or comment, or holds a
	// NUL. The server will refuse it; it is classed as a Write.
	Malformed bool
	// Ambiguous is true if the text means something else in another Syntax.
	Ambiguous bool

	syntax             Syntax  // syntax is that of the fields that describe the commands.
	version            Version // version is the one for which the text was classified.
	versioned          bool    // versioned is set if the text calls a function that only some versions have.
	wordStart, wordEnd uint32  // wordStart and wordEnd delimit Word.
}

// Dirties reports whether the session must be reset after the text ran.
func (i Info) Dirties(strict bool) bool {
	if strict {
		return i.Dirt&Strict != 0
	}
	return i.Dirt&Always != 0
}
