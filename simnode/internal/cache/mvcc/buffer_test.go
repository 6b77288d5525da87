package mvcc

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A transaction that counts as large from its first rows answers and proposes like a small one.
func TestLargeLikeSmall(outer *testing.T) {
	buffered := 0
	rapid.Check(outer, func(t *rapid.T) {
		var fixtures [2]*fixture
		var txs [2]*Txn
		for i := range fixtures {
			f := newFixture(outer)
			for id := range int32(10) {
				f.remote(types.Row{3 * id, id, "old"})
			}
			if i == 1 {
				f.store.many = rapid.IntRange(1, 3).Draw(t, "many")
			}
			fixtures[i], txs[i] = f, f.begin(ReadCommitted)
		}
		both := func(do func(f *fixture, tx *Txn) any) {
			require.Equal(t, do(fixtures[0], txs[0]), do(fixtures[1], txs[1]))
		}
		marks, ids := map[*Txn]Mark{}, rapid.Int32Range(0, 30)
		for range 60 {
			id, other, step := ids.Draw(t, "id"), ids.Draw(t, "other"), rapid.IntRange(0, 14).Draw(t, "step")
			both(func(f *fixture, tx *Txn) any {
				switch step {
				case 8:
					marks[tx] = tx.Savepoint()
				case 9:
					tx.RollbackTo(marks[tx])
				case 10:
					return f.ids(tx)
				case 11:
					tx.NextCommand()
					count := tx.count(f.table)
					require.Len(t, f.ids(tx), count)
					return tx.sortedRows(f.table)
				case 12, 13:
					tx.NextCommand()
				case 14:
					tx.NextCommand()
					return tx.Unbuffer(outer.Context(), f.table)
				default:
					return fmt.Sprint(f.change(tx, step, id, other))
				}
				return nil
			})
			both(func(_ *fixture, tx *Txn) any { return []any{inParts(tx), tx.HasWrites()} })
			if own := txs[1].writes.tables[fixtures[1].table.Place()]; own != nil {
				buffered += own.buffer.len()
			}
		}
		onlyKeys := txs[1].ProposalKeys()
		keys, writes := txs[1].Proposal()
		require.Equal(t, keys, onlyKeys)
		require.Equal(t, fmt.Sprint(keys, writes), inParts(txs[1]))
	})
	require.Positive(outer, buffered)
}

// change inserts, updates, moves or deletes a row.
func (f *fixture) change(tx *Txn, how int, id, other int32) (State, error) {
	if how < 4 {
		return 0, f.insert(tx, id, other, "new")
	}
	got, err := f.lock(tx, id)
	if got.State != Unchanged {
		return got.State, err
	}
	if how == 4 {
		return 0, tx.Delete(blockedContext(), f.table, f.key(id))
	}
	rows := []types.Row{{id, other, "a"}, {id, got.Row[1], "b"}, {other, nil, "c"}}
	_, err = tx.Update(blockedContext(), f.table, f.key(id), rows[how-5])
	return 0, err
}

// inParts prints a proposal that is put together from small parts.
func inParts(tx *Txn) string {
	var keys []txlog.KeyRef
	var writes []txlog.Write
	k, w, _ := tx.ProposalInParts(context.Background(), 3, 2, func(k []txlog.KeyRef, w []txlog.Write) error {
		keys, writes = append(keys, k...), append(writes, w...)
		return nil
	})
	return fmt.Sprint(append(keys, k...), append(writes, w...))
}
