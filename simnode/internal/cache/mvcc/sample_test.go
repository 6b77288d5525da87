package mvcc

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/cache/rowsample"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A kept sample must not change a plan: it has the rows that a new one would have.
func TestAKeptSampleEqualsANewOne(t *testing.T) {
	const rows, wanted = 100, 10
	f := newFixture(t)
	for id := range int32(rows) {
		f.remote(types.Row{id, nil, "old"})
	}
	td := f.store.table(f.table.Place())
	check := func(tx *Txn) *rowsample.Sample {
		t.Helper()
		defer tx.Finish()
		got := tx.Sample(f.table, wanted)
		kept := td.lastSample.Swap(nil)
		require.Equal(t, tx.Sample(f.table, wanted).Rows, got.Rows)
		td.lastSample.Store(kept)
		return got
	}
	now := func() *rowsample.Sample { t.Helper(); return check(f.begin(ReadCommitted)) }
	first := now()
	require.Same(t, first, now())
	lowest := first.Rows[0][0].(int32)
	require.Positive(t, lowest, "the test needs the row 0 outside the sample")

	f.remote(types.Row{int32(0), nil, "new"})
	require.Same(t, first, now(), "a write to another row keeps the sample")

	before := f.begin(RepeatableRead)
	f.remote(types.Row{lowest, nil, "new"})
	require.Equal(t, "new", now().Rows[0][2])
	require.Equal(t, "old", check(before).Rows[0][2])

	// The table keeps its size, but all rows move by one position.
	now()
	f.remoteDelete(0)
	f.store.Collect()
	f.remote(types.Row{int32(rows), nil, "new"})
	require.Equal(t, lowest+1, now().Rows[0][0])

	f.remoteDelete(1)
	f.store.Collect()
	now()
}
