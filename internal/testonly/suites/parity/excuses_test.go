package parity_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An excuse is an allowed difference from pgx. It has one of substitute, aspect and roundTrips.
type excuse struct {
	// name is that of the difference, which may have several excuses. If it changes the result of a call,
	// it is also the first cell of a row in the reference.
	name    string
	applies func(event) bool
	// substitute does the step on pgx in another way, which must give the driver's outcome.
	substitute func(*run, step) record
	// aspect may differ. If it is a part of the outcome, the comparison of the program ends there.
	aspect aspect
	// roundTrips is how many the step may take beyond pgx's, at most.
	roundTrips int
}

func excuses() []excuse {
	return slices.Concat(outcomeExcuses(), batchEntryExcuses(), sessionExcuses(), roundTripExcuses())
}

// outcomeExcuses cover the differences that change the result of a call.
func outcomeExcuses() []excuse {
	return []excuse{
		{
			name: "Stmt without types", substitute: (*run).doUnprepared,
			applies: func(e event) bool { return !e.mode.describes() && e.call != callSendBatch && e.runsPreparedText() },
		},
		{
			name: "outdated statement", substitute: (*run).doAfresh,
			applies: func(e event) bool {
				hasText := e.call == callPrepare || e.call == callCopyFrom || len(e.queries()) > 0
				return e.changed && hasText && !e.raw || e.anyQuery(func(q step) bool { return q.sql == nowSQL })
			},
		},
		{
			name: "outdated statement", substitute: (*run).doTwice,
			applies: func(e event) bool { return len(e.batch) > 1 && !e.raw },
		},
		{
			name: "unchecked Prepare", substitute: (*run).doUnchecked,
			applies: func(e event) bool {
				isUnchecked := e.shape == script || e.mode == simpleProtocol || e.of(e.step).wasPrepared || e.ours.txStatus == failedTx
				return e.api == sqlAPI && e.call == callPrepare && e.ours.err == nil && isUnchecked
			},
		},
		{
			name: "repeated Prepare", substitute: (*run).doAfresh,
			applies: func(e event) bool {
				return e.call == callPrepare && e.of(e.step).wasPrepared && errorClass(e.ours.err) == inFailedTx
			},
		},
		{
			name: "COMMIT of a failed transaction", substitute: (*run).doCheckingCommit,
			applies: func(e event) bool { return e.sql == "commit" },
		},
		{
			name: "Query of several commands", substitute: (*run).doBySimpleProtocol,
			applies: func(e event) bool {
				isAccepted := e.call == callExec || e.sql == twoReads
				return e.api == sqlAPI && e.shape == script && isAccepted && len(e.args) == 0 && !e.raw
			},
		},
		{
			name: "batch entry of several commands", aspect: aspectError,
			applies: func(e event) bool {
				hasScript := slices.ContainsFunc(e.batch, func(q step) bool { return q.shape == script })
				return hasScript && errorClass(e.ours.err) == syntaxError
			},
		},
		{
			name: "unnamed statements", aspect: aspectError,
			applies: func(e event) bool {
				bothOutdated := e.changed && e.ours.mayBeOutdated() && e.pgx.mayBeOutdated()
				return e.mode == cacheDescribe && e.runsPreparedText() && bothOutdated
			},
		},
		{
			name: "BEGIN", aspect: aspectTx,
			applies: func(e event) bool { return e.beginPending && e.call == callPrepare && e.pgx.txStatus == failedTx },
		},
		{
			name: "batch with a bad argument", aspect: aspectError,
			applies: func(e event) bool {
				return e.call == callSendBatch && !e.mode.describes() && e.ours.failedToEncode() && e.pgx.failedToEncode()
			},
		},
		{
			name: "batch with a bad argument", aspect: aspectTx,
			applies: func(e event) bool {
				return e.call == callSendBatch && e.pgx.failedToEncode() && e.pgx.txStatus == closed
			},
		},
	}
}

// batchEntryExcuses cover a batch of which the driver has described only one text anew, as after a reset.
func batchEntryExcuses() (all []excuse) {
	for i := range maxBatchEntries {
		all = append(all, excuse{
			name: "outdated statement", substitute: doWithOneAfresh(i),
			applies: func(e event) bool { return e.changed && i < len(e.batch) && e.of(e.batch[i]).last != succeeded },
		})
	}
	return all
}

const syntaxError = "42601"

func sessionExcuses() []excuse {
	return []excuse{
		{
			name: "BEGIN", aspect: aspectTx,
			applies: func(e event) bool {
				return e.ours.txStatus == idle && e.pgx.txStatus == inTx && (e.beginsTx() || e.beginPending)
			},
		},
		{
			// With exec or simple_protocol, the results of a Stmt come as text.
			name: "Stmt without types", aspect: aspectFormats,
			applies: func(e event) bool { return !e.mode.describes() && e.runsPreparedText() },
		},
		{
			// With pgx, FETCH and CALL return most types in binary. The driver asks for text, except for SELECT
			// and DML.
			name: "formats of other commands", aspect: aspectFormats,
			applies: func(e event) bool { return e.anyQuery(func(q step) bool { return q.shape == utility }) },
		},
		{
			// pgx sends one text with the arguments filled in. The driver sends the batch as with exec, so in a
			// transaction its last entry keeps a snapshot until the next statement.
			name: "batch with simple_protocol", aspect: aspectSnapshot,
			applies: func(e event) bool { return e.mode == simpleProtocol && e.call == callSendBatch },
		},
		{
			// With pgx, each prepared statement has a name on the server, and with cache_statement so has each
			// cached one. The driver names only SELECT and DML, and only with cache_statement.
			name: "unnamed statements", aspect: aspectUnnamed,
			applies: func(e event) bool { return e.shape == utility || e.mode != cacheStatement && e.of(e.step).wasPrepared },
		},
		{
			// pgx deallocates a failed statement before the next call. With the driver it stays on the server, at
			// least until another text is described.
			name: "failed statement", aspect: aspectKept,
			applies: func(e event) bool { return e.of(e.step).last.hasFailed() },
		},
		{
			// pgx's Close deallocates the statement. With the driver it stays on the server until its connection
			// describes another text. If no handle has the Stmt at Close, as with SetMaxIdleConns(0), it stays
			// until the text is prepared again or the cache is full.
			name: "closed Stmt", aspect: aspectKept,
			applies: func(e event) bool {
				return slices.Contains(e.justClosed, e.sql) || slices.Contains(e.ours.closedStmts, e.sql)
			},
		},
	}
}

func roundTripExcuses() []excuse {
	return []excuse{
		{
			// BEGIN takes a round trip of its own before a simple query, CopyFrom or a use of the *pgx.Conn. pgx
			// has spent that round trip in Begin.
			name: "BEGIN", roundTrips: 1,
			applies: func(e event) bool {
				sharesFlush := e.mode != simpleProtocol && e.shape != script && e.call != callCopyFrom && !e.raw
				return e.beginPending && !sharesFlush
			},
		},
		{
			// An Exec without arguments takes one round trip with pgx. The driver may first describe a new text,
			// or one of 64 KiB or more, which finds a frozen node before the write is sent. With describe_exec or
			// a cache capacity of 0, each text counts as new.
			name: "Exec of a new text", roundTrips: 1,
			applies: func(e event) bool {
				isNew := !e.of(e.step).ranAsPlainExec || len(e.sql) >= largeText || e.mode == describeExec
				return e.isPlainExec() && e.mode.describes() && isNew
			},
		},
		{
			// The first run on a connection takes two round trips, and so does each run with describe_exec.
			name: "first run of a Stmt", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool {
					isFirst := e.of(q).last != succeeded || q.prepared && !e.of(q).ranAsStmt
					return e.of(q).wasPrepared && (isFirst || e.mode == describeExec)
				})
			},
		},
		{
			// CALL and DO are described each time, so that their failure before a commit is certain.
			name: "unnamed statements", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool { return q.mayCommit() })
			},
		},
		{
			// All texts of a batch that has failed may be described again.
			name: "failed statement", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool { return e.of(q).last == failedInBatch })
			},
		},
		{
			// A call by the name after one by the text, or the other way round, may describe the text again.
			name: "names of Tx.Prepare", roundTrips: 1,
			applies: func(e event) bool {
				return e.api == pgxAPI && e.anyQuery(func(q step) bool { return q.prepared != e.of(q).lastRanAsStmt })
			},
		},
		{
			// With pgx, preparing a text again under the same name sends nothing. The driver sends nothing only
			// until the connection returns to the pool or the statement leaves the cache, and not in the first
			// call of a transaction.
			name: "repeated Prepare", roundTrips: 1,
			applies: func(e event) bool { return e.call == callPrepare && e.of(e.step).wasPrepared },
		},
		{
			// pgx caches the types of the columns. The driver has them described each time.
			name: "CopyFrom", roundTrips: 1,
			applies: func(e event) bool { return e.call == callCopyFrom },
		},
		{
			// pgx describes new texts in one round trip. The driver takes up to two, because the first shows
			// whether there is a pooler.
			name: "batch of new texts", roundTrips: 1,
			applies: func(e event) bool {
				isNew := func(q step) bool { return e.of(q).last != succeeded || e.mode == describeExec }
				return e.mode.describes() && len(e.batch) > 1 && e.anyQuery(isNew)
			},
		},
		{
			// After a command other than SELECT and DML has failed outside a transaction, the driver may query the
			// catalog to learn the outcome.
			name: "failed command", roundTrips: 1,
			applies: func(e event) bool {
				return e.ours.err != nil && e.txDepth == 0 && e.anyQuery(func(q step) bool { return q.shape != dml })
			},
		},
		{
			// If a read fails in a request that would commit another statement's write, the driver asks once
			// whether the node is a Pgpool-II that balances reads. That takes one round trip on a direct
			// connection, and three in a transaction, whose savepoints are then lost.
			name: "failed read beside a write", roundTrips: 1,
			applies: func(e event) bool { return e.asksForPgpool() && !e.askedForPgpool },
		},
		{
			// The session is usually reset after a use of the *pgx.Conn.
			name: "raw connection", roundTrips: 2,
			applies: func(e event) bool { return e.usedRaw && e.endsCheckout() },
		},
		{
			// Until that reset, Begin takes a round trip. After it, texts may be described again.
			name: "raw connection", roundTrips: 1,
			applies: func(e event) bool {
				return e.usedRaw && e.beginsTx() || e.anyQuery(func(q step) bool { return e.of(q).last.wasReset() })
			},
		},
		{
			name: "raw connection", roundTrips: largeObjectTexts,
			applies: func(e event) bool { return e.call == callLargeObject && e.wasReset },
		},
		{
			// One for the run that has failed, and one for the description.
			name: "outdated statement", roundTrips: 2,
			applies: event.mayBeRepeated,
		},
		{
			// One for ROLLBACK before the transaction begins again.
			name: "outdated statement", roundTrips: 1,
			applies: func(e event) bool { return e.mayBeRepeated() && e.beginPending },
		},
		{
			name: "batch of new texts", roundTrips: 1,
			applies: func(e event) bool { return e.mayBeRepeated() && len(e.batch) > 1 },
		},
	}
}

// mayBeRepeated reports whether the driver may have taken a statement for outdated. It does so after some
// errors that stay.
func (e event) mayBeRepeated() bool {
	wasUsed := e.anyQuery(func(q step) bool { return e.of(q).last != neverUsed })
	return e.pgx.afresh || wasUsed && (e.ours.mayBeOutdated() || e.ours.failedToEncode())
}

// asksForPgpool reports whether an autocommit batch has sent the query for Pgpool-II, which is the only
// simple SELECT that a batch sends.
func (e event) asksForPgpool() bool {
	return len(e.batch) > 1 && !e.raw && e.txDepth == 0 && slices.Contains(e.ours.roundTrips, "Q(select)")
}

// checkExcusesAreNeeded fails the test for a difference that no program has needed.
// An excuse for round trips is only an upper bound.
func checkExcusesAreNeeded(t *testing.T, uses map[string]int) {
	for _, x := range excuses() {
		if x.roundTrips == 0 {
			assert.Positive(t, uses[x.name], "no program needs the excuse %q", x.name)
		}
	}
}

// otherRows are the rows of the reference that no generated program meets. The lists of exceptions to pgx's own
// tests, or the tests of their subjects, cover them.
var otherRows = []string{
	"names of prepared statements", "Rollback", "error before the first row", "Exec that lacks its arguments",
	"temporary table on the pool", "GORM with TimeZone", "COPY … FROM STDIN as a statement", "an Exec without arguments, as operators see it",
	"traces", "BeforeConnect",
}

// TestChangedResultsAreInTheReference checks that the reference has a row for each difference that changes
// the result of a call, and no row for one that has gone. The costs stand only at their excuses.
func TestChangedResultsAreInTheReference(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/pgx-differences.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "|---|\n")
	var rows []string
	for _, match := range regexp.MustCompile(`(?m)^\| ([^|]+) \|`).FindAllStringSubmatch(table, -1) {
		rows = append(rows, strings.ReplaceAll(match[1], "`", ""))
	}
	names := slices.Clone(otherRows)
	for _, x := range slices.Concat(outcomeExcuses(), batchEntryExcuses()) {
		names = append(names, x.name)
	}
	slices.Sort(names)
	require.ElementsMatch(t, slices.Compact(names), rows)
}
