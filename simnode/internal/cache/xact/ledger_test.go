package xact

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Pairs of transactions commit in the reverse order of their numbers. Only the first pair's rows
// stay.
func TestLedgerForgetsRecordsWithoutRows(t *testing.T) {
	var l Ledger
	lsn := txlog.LSN(0)
	pair := func() {
		l.Begin(1, lsn)
		l.Begin(2, lsn)
		for _, tx := range []int{2, 1} {
			lsn++
			id := txlog.TxID{Origin: 1, Seq: uint64(lsn)}
			l.Propose(tx, id)
			l.Decide(id, lsn)
		}
	}
	live := slices.Values([]txlog.LSN{1, 2})
	for range spareRuns {
		pair()
		l.Tidy(3, lsn, live)
	}
	require.EqualValues(t, First+3, l.Writer(3), "an old snapshot may see its rows")
	for range 5 * spareRuns {
		pair()
		l.Tidy(lsn, lsn, live)
	}
	require.Less(t, len(l.records.runs), 2*spareRuns)
	require.Equal(t, []uint64{First + 1, First, frozen}, []uint64{l.Writer(1), l.Writer(2), l.Writer(3)})
	require.Equal(t, "committed", l.Status(First+3, lsn))
	require.Equal(t, "in progress", l.Status(l.Writer(lsn), lsn-1))
	number := l.Begin(3, lsn)
	l.End(3, false)
	require.Equal(t, "aborted", l.Status(number, lsn))
}
