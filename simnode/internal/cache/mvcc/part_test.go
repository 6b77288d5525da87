package mvcc

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Rows that come before their commit are seen from the commit on, and not at all if there
// is none. Collecting leaves nothing of those.
func TestParts(t *testing.T) {
	for _, commits := range []bool{true, false} {
		f := newFixture(t)
		of := txlog.TxID{Origin: 2, Inc: 1, Seq: 7}
		tx := f.begin(ReadCommitted)
		require.NoError(t, f.insert(tx, 1, nil, "before"))
		f.commit(tx)
		before := f.begin(RepeatableRead)

		tx = f.begin(ReadCommitted)
		_, err := f.lock(tx, 1)
		require.NoError(t, err)
		require.NoError(t, tx.Delete(t.Context(), f.table, f.key(1)))
		require.NoError(t, f.insert(tx, 2, int32(5), "part"))
		require.NoError(t, f.insert(tx, 3, int32(6), "commit"))
		_, writes := tx.Proposal()
		tx.Finish()
		require.NoError(t, f.store.ApplyPart(f.store.Applied()+1, of, message.Pack(writes[:2])))
		now := f.begin(ReadCommitted)
		require.Equal(t, []int32{1}, f.ids(now), "an undecided transaction is seen")
		require.NoError(t, f.insert(now, 4, int32(5), "the same unique key"), "an undecided transaction holds a key")
		now.Finish()

		want := []int32{1}
		if commits {
			want = []int32{2, 3}
			require.NoError(t, f.store.ApplyCommit(f.store.Applied()+1, of, writes[2:]))
		} else {
			require.NoError(t, f.store.ApplyAbort(f.store.Applied()+1, of))
		}
		require.Equal(t, []int32{1}, f.ids(before), "an old snapshot changes")
		before.Finish()
		now = f.begin(ReadCommitted)
		require.Equal(t, want, f.ids(now))
		now.Finish()
		require.Zero(t, f.store.Collect())
		require.Equal(t, len(want), f.store.table(f.table.Place()).rows.Len(), "rows that nobody can see stay")
		require.Empty(t, f.store.parts)
	}
}

// ids lists the rows that a transaction sees.
func (f *fixture) ids(tx *Txn) (ids []int32) {
	for _, row := range tx.Scan(f.table, false) {
		ids = append(ids, row[0].(int32))
	}
	return ids
}

// A deleted row that a transaction in parts would have brought back leaves nothing behind.
func TestAbortedPartOverADeletedRow(t *testing.T) {
	f := newFixture(t)
	f.remote(types.Row{int32(1), int32(5), "a"})
	old := f.begin(RepeatableRead) // keeps the row
	f.remoteDelete(1)
	tx := f.begin(ReadCommitted)
	require.NoError(t, f.insert(tx, 1, int32(5), "b"))
	_, writes := tx.Proposal()
	tx.Finish()
	of := txlog.TxID{Origin: 2, Inc: 1, Seq: 7}
	require.NoError(t, f.store.ApplyPart(f.store.Applied()+1, of, message.Pack(writes)))
	old.Finish()
	f.store.Collect()
	require.NoError(t, f.store.ApplyAbort(f.store.Applied()+1, of))
	require.Zero(t, f.store.Collect())
	td := f.store.table(f.table.Place())
	require.Zero(t, td.rows.Len())
	require.Zero(t, td.indexes[0].tree.Len())
}

// A row is deleted and inserted again while a part lies on it. The abort leaves the new row's
// index entry alone.
func TestAbortedPartUnderANewRow(t *testing.T) {
	f, row := newFixture(t), types.Row{int32(1), int32(5), "a"}
	f.remote(row)
	of := txlog.TxID{Origin: 2, Inc: 1, Seq: 7}
	w := txlog.Write{Table: f.table.Place(), Key: f.key(1), Row: appendRow(nil, f.table, row, 0)}
	require.NoError(t, f.store.ApplyPart(f.store.Applied()+1, of, message.Pack([]txlog.Write{w})))
	f.remoteDelete(1)
	f.store.Collect()
	f.remote(row)
	require.NoError(t, f.store.ApplyAbort(f.store.Applied()+1, of))
	f.store.Collect()
	require.ErrorAs(t, f.insert(f.begin(ReadCommitted), 2, int32(5), "b"), new(*UniqueViolation))
}
