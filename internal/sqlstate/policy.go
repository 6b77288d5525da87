package sqlstate

import (
	"slices"
	"strings"
)

// row is one line of the policy table. The first row that matches decides.
type row struct {
	codes    []string // exact codes, or a class of two characters; none matches every code
	phase    Phase    // PhaseUnknown matches every phase
	fatal    fatality
	when     func(Facts) bool // nil matches always
	verdict  Verdict
	document string // the line of the documentation that this row implements
}

// fatality restricts a row to errors that end, or don't end, the session.
type fatality uint8

const (
	anySeverity fatality = iota
	onlyError
	onlyFatal
)

// policy is the table, most specific rows first. It is never changed.
var policy = slices.Concat(connectRows(), quorumRows(), transactionRows(), nodeRows(), commitRows(), planRows(), otherRows())

// connectRows holds what is special while a session is being opened.
func connectRows() []row {
	return []row{
		{
			codes: []string{"57P03", "57P01", "57P02", "08001", "08004"}, phase: PhaseConnect,
			verdict:  Verdict{Kind: NotReady, Effect: NothingSent, Node: NodeNotReady, Retry: RetryOtherNode},
			document: "57P03, 08001, 08004 at connect: not sent; other node",
		},
		{
			codes: []string{"53300", "53400"}, phase: PhaseConnect,
			verdict:  Verdict{Kind: NodeFull, Effect: NothingSent, Node: NodeCrowded, Retry: RetryOtherNode},
			document: "53300, 53400 at connect: node full, or dialed too often: other node, throttle, not down",
		},
		{
			when: func(f Facts) bool { return f.Dialect.refusesCredential(f) }, phase: PhaseConnect,
			verdict:  Verdict{Kind: Auth, Effect: NothingSent, Retry: RetryFreshCredential},
			document: "the dialect's own codes of a refused credential (DSQL's 08006) at connect: like 28xxx",
		},
		{
			codes: []string{"28"}, phase: PhaseConnect,
			verdict:  Verdict{Kind: Auth, Effect: NothingSent, Retry: RetryFreshCredential},
			document: "28xxx: refresh credential once, then report; not node-down",
		},
		{
			codes: []string{"25006"}, phase: PhaseConnect,
			verdict:  Verdict{Kind: NotWritable, Effect: NothingSent, Node: NodeReadOnly, Retry: RetryOtherNode},
			document: "25006: node not writable: leave the write set, probe",
		},
		{
			codes: []string{"", "08", "58", "XX"}, phase: PhaseConnect,
			verdict:  Verdict{Kind: Connection, Effect: NothingSent, Node: NodeSuspect, Retry: RetryOtherNode},
			document: "other 08xxx, EOF, RST, timeout: by what had been flushed (at connect: nothing)",
		},
		{
			phase:    PhaseConnect,
			verdict:  Verdict{Kind: Unclassified, Effect: NothingSent},
			document: "any other error at connect (unknown database, bad option): reported, nothing was sent",
		},
	}
}

// quorumRows holds what a node says about a commit that it decides together with other nodes. These
// errors borrow their codes, so the dialect knows them by their messages.
func quorumRows() []row {
	return []row{
		{
			when:     func(f Facts) bool { return f.WarnedInDoubt || f.Dialect.isUndecided(f) },
			verdict:  Verdict{Kind: InDoubt, Effect: Doubtful},
			document: "any error after the warning 08007, or the dialect's message of a commit that the nodes decide later: outcome unknown",
		},
		{
			when: func(f Facts) bool { return f.Dialect.refusedNextTx(f) }, phase: PhaseCommit,
			verdict:  Verdict{Kind: InDoubt, Effect: Doubtful},
			document: "the dialect's refusal to begin a transaction, where a commit may have come before: outcome unknown",
		},
		{
			when:     func(f Facts) bool { return f.Dialect.IsNotOnline(f.Message) },
			verdict:  Verdict{Kind: Reconfiguring, Effect: Undone, Retry: RetryOtherNode},
			document: "the dialect's message of a node that isn't online, also if it ends the session: definite abort; other node",
		},
		{
			when: func(f Facts) bool { return f.Dialect.isInterrupted(f) }, fatal: onlyError,
			verdict:  Verdict{Kind: Reconfiguring, Effect: Undone, Retry: RetryAnyNode},
			document: "the dialect's message of a commit that another node's failure has rolled back: definite abort, retried after a backoff",
		},
		{
			codes: []string{"0A", "22", "25", "3F", "42"}, when: func(f Facts) bool { return f.Dialect.isRejected(f) }, fatal: onlyError,
			verdict:  Verdict{Kind: Unclassified, Effect: Undone},
			document: "the dialect's message of a commit that another node can't apply, and would refuse again: definite abort, reported",
		},
		{
			when: func(f Facts) bool { return f.Dialect.isRejected(f) }, fatal: onlyError,
			verdict:  Verdict{Kind: Conflict, Effect: Undone, Retry: RetryAnyNode},
			document: "the dialect's message of a commit that another node has refused, with any other code: definite abort, conflict",
		},
	}
}

// transactionRows holds what the server says about the transaction itself.
func transactionRows() []row {
	return []row{
		{
			codes: []string{"40001", "40P01"}, fatal: onlyError,
			verdict:  Verdict{Kind: Conflict, Effect: Undone, Retry: RetryAnyNode},
			document: "40001, 40P01: definite abort, conflict; node healthy",
		},
		{
			when: func(f Facts) bool { return f.Dialect.isConflict(f) }, fatal: onlyError,
			verdict:  Verdict{Kind: Conflict, Effect: Undone, Retry: RetryAnyNode},
			document: "the dialect's own codes (DSQL's OC000/OC001 in its message): definite abort, conflict",
		},
		{
			codes:    []string{"40003", "08007"},
			verdict:  Verdict{Kind: InDoubt, Effect: Doubtful},
			document: "40003, 08007: outcome unknown",
		},
		{
			codes: []string{"XXA00"}, fatal: onlyError, when: func(f Facts) bool { return !f.InFunction },
			verdict:  Verdict{Kind: SchemaChange, Effect: Done},
			document: "XXA00 (CockroachDB): committed, but a schema change of the transaction has failed",
		},
	}
}

// nodeRows holds what a session in use says about its node or connection.
func nodeRows() []row {
	return []row{
		{
			codes:    []string{"57P01", "57P02"},
			verdict:  Verdict{Kind: Draining, Effect: ByFlush, Node: NodeGoing, Retry: RetryOtherNode},
			document: "57P01, 57P02: node draining: reads retry, writes by flush",
		},
		{
			codes:    []string{"57P03"}, // a node without a lease answers so to a statement or probe
			fatal:    onlyError,
			verdict:  Verdict{Kind: NotReady, Effect: Undone, Node: NodeNotReady, Retry: RetryOtherNode},
			document: "57P03 with severity ERROR: the node ran nothing of the statement",
		},
		{
			codes: []string{"57P03"}, fatal: onlyFatal,
			verdict:  Verdict{Kind: NotReady, Effect: ByFlush, Node: NodeNotReady, Retry: RetryOtherNode},
			document: "57P03 that ends an open session: by what had been flushed",
		},
		{
			codes:    []string{"25P04"},
			verdict:  Verdict{Kind: SessionEnded, Effect: ByFlush},
			document: "25P04: the transaction took too long, and would again: reported",
		},
		{
			codes: []string{"25P03"}, fatal: onlyFatal, when: func(f Facts) bool { return !canReplan(f) },
			verdict:  Verdict{Kind: SessionEnded, Effect: Undone},
			document: "25P03 later in a transaction: it was idle for too long, and would be again: reported",
		},
		{
			// A server sends these while the session is idle, before it has read
			// what was sent to it, and not while anything runs.
			codes: []string{"57P05", "25P03"}, fatal: onlyFatal,
			verdict:  Verdict{Kind: SessionEnded, Effect: Undone, Retry: RetryFreshSession},
			document: "57P05, 25P03: session ended while idle: nothing was run; fresh connection, same node",
		},
		{
			codes:    []string{"57P05", "25P03"},
			verdict:  Verdict{Kind: SessionEnded, Effect: ByFlush, Retry: RetryFreshSession},
			document: "57P05, 25P03: session ended: fresh connection, same node",
		},
		{
			codes: []string{"08P01"}, when: isForbiddenByPooler,
			verdict:  Verdict{Kind: SessionEnded, Effect: ByFlush},
			document: "08P01 for PgBouncer's timeouts of a transaction, or for its statement mode: it would end the work again: reported",
		},
		{
			codes: []string{"08P01"}, fatal: onlyError, when: func(f Facts) bool { return f.Open },
			verdict:  Verdict{Kind: Unclassified, Effect: Undone},
			document: "08P01 with severity ERROR in a session that goes on: the statement's own error (a wrong number of parameters)",
		},
		{
			// A connection that is lost answers nothing more; a pooler that has lost
			// its own may, but names no routine of a server's.
			codes: []string{"08"}, fatal: onlyError, when: func(f Facts) bool { return isRaised(f) && f.Block },
			verdict:  Verdict{Kind: Unclassified, Effect: Undone},
			document: "08xxx that a server has raised with severity ERROR (a function, a foreign server) in a block that is still open: the statement's own error",
		},
		{
			// Foreign servers commit before the local one: the answer that is missing
			// may be that to their COMMIT.
			codes: []string{"08"}, fatal: onlyError, when: isRaised,
			verdict:  Verdict{Kind: Foreign, Effect: Doubtful},
			document: "08xxx that a server has raised with severity ERROR where a commit may have been under way: unknown",
		},
		{
			codes: []string{"", "08"},
			verdict: Verdict{
				Kind: Connection, Effect: ByFlush, Node: NodeSuspect, Retry: RetryOtherNode,
			},
			document: "other 08xxx, EOF, RST, timeout: by what had been flushed",
		},
		{
			codes: []string{"25006"}, fatal: onlyError,
			verdict:  Verdict{Kind: NotWritable, Effect: Undone, Node: NodeReadOnly, Retry: RetryOtherNode},
			document: "25006: node not writable: leave the write set, probe",
		},
		{
			when: func(f Facts) bool { return f.Dialect.refusesWrites(f) }, fatal: onlyError,
			verdict:  Verdict{Kind: NotWritable, Effect: Undone, Node: NodeReadOnly, Retry: RetryOtherNode},
			document: "an error of the dialect's own routines that refuse writes (Spock's): like 25006",
		},
		{
			codes: []string{"XX000"}, fatal: onlyError, when: func(f Facts) bool { return f.Dialect.isUnavailable(f) && mayHideCommit(f) },
			verdict:  Verdict{Kind: Unavailable, Effect: Doubtful, Retry: RetryAnyNode},
			document: "the dialect's temporary faults (DSQL's 'server unavailable') where a commit may have been under way: unknown; node healthy",
		},
		{
			codes: []string{"XX000"}, fatal: onlyError, when: func(f Facts) bool { return f.Dialect.isUnavailable(f) },
			verdict:  Verdict{Kind: Unavailable, Effect: Undone, Retry: RetryAnyNode},
			document: "the dialect's temporary faults before the commit: definite abort, retried after a backoff; node healthy",
		},
	}
}

// commitRows holds errors that leave a commit unknown. A server may commit on others before
// it does itself, as Citus and postgres_fdw do, and reports their faults as its own.
func commitRows() []row {
	return []row{
		{
			codes: []string{"58", "XX", "HV"}, fatal: onlyError, when: mayHideCommit,
			verdict:  Verdict{Kind: ServerFault, Effect: Doubtful},
			document: "58xxx, XXxxx, HVxxx with severity ERROR where a commit may have been under way: unknown",
		},
		{
			codes: []string{"53", "57014"}, fatal: onlyError, when: endsElsewhere,
			verdict:  Verdict{Kind: Resource, Effect: Doubtful},
			document: "53xxx, 57014 at a commit or outside a transaction, where other servers take part: unknown",
		},
		{
			phase: PhaseCommit, fatal: onlyError, when: func(f Facts) bool { return !f.InFunction && !rollsBack(f.Code) },
			verdict:  Verdict{Kind: Unclassified, Effect: Doubtful},
			document: "any other ERROR at a commit, unless a trigger has raised it or its code is known to mean a rollback: unknown",
		},
	}
}

// rollsBack reports whether a code that answers a commit is known to come before the commit:
// from a deferred constraint or trigger, a cursor WITH HOLD, a lock or a limit. The classes are
// those of appendix A of the PostgreSQL manual.
func rollsBack(code string) bool {
	return matchesCode([]string{
		"03", "09", "0A", "0B", "0F", "0L", "0P", "0Z", "20", "21", "22", "23", "24", "25", "26", "27", "28", "2B", "2D", "2F",
		"34", "38", "39", "3B", "3D", "3F", "40000", "40002", "42", "44", "53", "54", "55", "57014", "72", "P0",
	}, code)
}

// endsElsewhere reports whether the error may have met a commit that other servers carry out.
func endsElsewhere(f Facts) bool {
	return f.Dialect.faultInDoubt(f) || f.InParts && (f.Phase == PhaseCommit || !f.InTx)
}

// mayHideCommit reports whether a fault of the server may have come during a commit. Two are
// known not to: CockroachDB's code for ordinary errors without one, and PostgreSQL's
// message, which is never translated, for a statement whose types have been dropped.
func mayHideCommit(f Facts) bool {
	return f.Phase == PhaseCommit || endsElsewhere(f) ||
		f.MayCommit && f.Code != "XXUUU" && !strings.HasPrefix(f.Message, "cache lookup failed")
}

// planRows holds prepared statements that no longer fit.
func planRows() []row {
	return []row{
		{
			codes: []string{"26000"}, fatal: onlyError, when: canReplan,
			verdict:  Verdict{Kind: StalePlan, Effect: Undone, Retry: RetrySameSession, DropStatement: true},
			document: "26000 outside a transaction or first in it: drop the statement, once more on the same node",
		},
		{
			codes: []string{"0A000"}, fatal: onlyError, when: func(f Facts) bool { return isStalePlan(f) && canReplan(f) },
			verdict:  Verdict{Kind: StalePlan, Effect: Undone, Retry: RetrySameSession, DropStatement: true},
			document: "0A000 'cached plan' outside a transaction or first in it: drop the statement, once more",
		},
		{
			codes: []string{"26000"}, fatal: onlyError,
			verdict:  Verdict{Kind: StalePlan, Effect: Undone, DropStatement: true},
			document: "26000 later in a transaction: drop the statement, report",
		},
		{
			codes: []string{"0A000"}, fatal: onlyError, when: isStalePlan,
			verdict:  Verdict{Kind: StalePlan, Effect: Undone, DropStatement: true},
			document: "0A000 'cached plan' later in a transaction: drop the statement, report",
		},
	}
}

// otherRows holds the rest; its last rows match every error.
func otherRows() []row {
	return []row{
		{
			codes: []string{"25P02"}, fatal: onlyError,
			verdict:  Verdict{Kind: AbortedTx, Effect: Undone},
			document: "25P02: never retried, first error reported",
		},
		{
			codes: []string{"53"}, fatal: onlyError,
			verdict:  Verdict{Kind: Resource, Effect: Undone},
			document: "53xxx with severity ERROR: the statement's own error",
		},
		{
			codes: []string{"58", "XX"}, fatal: onlyError,
			verdict:  Verdict{Kind: ServerFault, Effect: Undone},
			document: "58xxx, XXxxx with severity ERROR before the commit: definite abort",
		},
		{
			codes: []string{"58", "XX"}, fatal: onlyFatal,
			verdict: Verdict{
				Kind: ServerFault, Effect: ByFlush, Node: NodeSuspect, Retry: RetryOtherNode,
			},
			document: "58xxx, XX000 FATAL or PANIC after flush: unknown",
		},
		{
			codes: []string{"57014"}, fatal: onlyError, when: func(f Facts) bool { return f.OwnCancel },
			verdict:  Verdict{Kind: Canceled, Effect: Undone},
			document: "57014 by our own cancel: never counts against a node",
		},
		{
			codes: []string{"28"}, fatal: onlyFatal,
			verdict:  Verdict{Kind: Auth, Effect: ByFlush, Retry: RetryFreshCredential},
			document: "28xxx: refresh credential once, then report; not node-down",
		},
		{
			fatal:    onlyFatal,
			verdict:  Verdict{Kind: Fatal, Effect: ByFlush, Retry: RetryFreshSession},
			document: "any other FATAL or PANIC: the session is gone, by what had been flushed",
		},
		{
			verdict:  Verdict{Kind: Unclassified, Effect: Undone},
			document: "any other ERROR: the user's own",
		},
	}
}

// Classify returns the policy for one error. It is pure and safe for
// concurrent use.
func Classify(f Facts) Verdict {
	for i := range policy {
		if r := &policy[i]; r.matches(f) {
			return r.verdict
		}
	}
	return Verdict{Kind: Unclassified, Effect: ByFlush}
}

func (r *row) matches(f Facts) bool {
	if r.phase != PhaseUnknown && r.phase != f.Phase {
		return false
	}
	if r.fatal == onlyFatal && !endsSession(f.Severity) || r.fatal == onlyError && endsSession(f.Severity) {
		return false
	}
	return matchesCode(r.codes, f.Code) && (r.when == nil || r.when(f))
}

// matchesCode reports whether code is one of codes or falls in one of their
// two-character classes.
func matchesCode(codes []string, code string) bool {
	if len(codes) == 0 {
		return true
	}
	for _, c := range codes {
		if c == code || len(c) == 2 && len(code) == 5 && code[:2] == c {
			return true
		}
	}
	return false
}

// endsSession reports whether the server closes the connection after an error
// of this severity.
func endsSession(severity string) bool {
	return severity == "FATAL" || severity == "PANIC"
}

// isRaised reports whether a database server has raised the error itself and
// outlived it, and takes everything back on an error.
func isRaised(f Facts) bool { return f.Raised && f.Open && !f.Dialect.faultInDoubt(f) }

// isForbiddenByPooler reports whether PgBouncer has ended a transaction that its configuration forbids. Its
// "query timeout" doesn't count, because that also means a dead link to the server.
func isForbiddenByPooler(f Facts) bool {
	messages := []string{"idle transaction timeout", "transaction timeout", "transaction blocks not allowed in statement pooling mode"}
	return !f.Raised && slices.Contains(messages, f.Message)
}

// canReplan reports whether the statement can be run once more without losing
// work: outside a transaction, or as its first statement.
func canReplan(f Facts) bool { return !f.InTx || f.FirstInTx }

// isStalePlan tells the 0A000 of a changed result type from every other
// "feature not supported". PostgreSQL gives it no code of its own, and its message
// may be in any language; other servers name other routines.
func isStalePlan(f Facts) bool {
	return f.Routine == "RevalidateCachedQuery" || strings.HasPrefix(f.Message, "cached plan")
}
