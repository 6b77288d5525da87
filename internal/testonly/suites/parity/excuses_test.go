package parity_test

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An excuse is an allowed difference from pgx. It has one of substitute, aspect and roundTrips.
type excuse struct {
	// name is the first cell of the excuse's row in the reference. A row may have several excuses.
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
			name: "Stmt without types", aspect: aspectFormats,
			applies: func(e event) bool { return !e.mode.describes() && e.runsPreparedText() },
		},
		{
			name: "formats of other commands", aspect: aspectFormats,
			applies: func(e event) bool { return e.anyQuery(func(q step) bool { return q.shape == utility }) },
		},
		{
			name: "batch with simple_protocol", aspect: aspectSnapshot,
			applies: func(e event) bool { return e.mode == simpleProtocol && e.call == callSendBatch },
		},
		{
			name: "unnamed statements", aspect: aspectUnnamed,
			applies: func(e event) bool { return e.shape == utility || e.mode != cacheStatement && e.of(e.step).wasPrepared },
		},
		{
			name: "failed statement", aspect: aspectKept,
			applies: func(e event) bool { return e.of(e.step).last.hasFailed() },
		},
		{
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
			name: "BEGIN", roundTrips: 1,
			applies: func(e event) bool {
				sharesFlush := e.mode != simpleProtocol && e.shape != script && e.call != callCopyFrom && !e.raw
				return e.beginPending && !sharesFlush
			},
		},
		{
			name: "Exec of a new text", roundTrips: 1,
			applies: func(e event) bool {
				isNew := !e.of(e.step).ranAsPlainExec || len(e.sql) >= largeText || e.mode == describeExec
				return e.isPlainExec() && e.mode.describes() && isNew
			},
		},
		{
			name: "first run of a Stmt", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool {
					isFirst := e.of(q).last != succeeded || q.prepared && !e.of(q).ranAsStmt
					return e.of(q).wasPrepared && (isFirst || e.mode == describeExec)
				})
			},
		},
		{
			name: "unnamed statements", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool { return q.mayCommit() })
			},
		},
		{
			name: "failed statement", roundTrips: 1,
			applies: func(e event) bool {
				return e.mode.describes() && e.anyQuery(func(q step) bool { return e.of(q).last == failedInBatch })
			},
		},
		{
			name: "names of Tx.Prepare", roundTrips: 1,
			applies: func(e event) bool {
				return e.api == pgxAPI && e.anyQuery(func(q step) bool { return q.prepared != e.of(q).lastRanAsStmt })
			},
		},
		{
			name: "repeated Prepare", roundTrips: 1,
			applies: func(e event) bool { return e.call == callPrepare && e.of(e.step).wasPrepared },
		},
		{
			name: "CopyFrom", roundTrips: 1,
			applies: func(e event) bool { return e.call == callCopyFrom },
		},
		{
			name: "batch of new texts", roundTrips: 1,
			applies: func(e event) bool {
				isNew := func(q step) bool { return e.of(q).last != succeeded || e.mode == describeExec }
				return e.mode.describes() && len(e.batch) > 1 && e.anyQuery(isNew)
			},
		},
		{
			name: "failed command", roundTrips: 1,
			applies: func(e event) bool {
				return e.ours.err != nil && e.txDepth == 0 && e.anyQuery(func(q step) bool { return q.shape != dml })
			},
		},
		{
			name: "failed read beside a write", roundTrips: 1,
			applies: func(e event) bool { return e.asksForPgpool() && !e.askedForPgpool },
		},
		{
			name: "raw connection", roundTrips: 2,
			applies: func(e event) bool { return e.usedRaw && e.endsCheckout() },
		},
		{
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

// checkExcusesAreNeeded fails the test for a row of the reference that no program has needed.
// An excuse for round trips is only an upper bound.
func checkExcusesAreNeeded(t *testing.T, uses map[string]int) {
	for _, x := range excuses() {
		if x.roundTrips == 0 {
			assert.Positive(t, uses[x.name], "no program needs the excuse %q", x.name)
		}
	}
}

// TestExcusesAreInTheReference checks that the excuses are the rows that the reference marks as generated.
func TestExcusesAreInTheReference(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/pgx-differences.md")
	require.NoError(t, err)
	var rows, names []string
	for _, match := range regexp.MustCompile(`(?m)^\| ([^|]+) \|.*\| programs[^|]* \|\r?$`).FindAllSubmatch(page, -1) {
		rows = append(rows, string(slices.DeleteFunc(match[1], func(b byte) bool { return b == '`' })))
	}
	for _, x := range excuses() {
		names = append(names, x.name)
	}
	slices.Sort(names)
	require.ElementsMatch(t, slices.Compact(names), rows)
}
