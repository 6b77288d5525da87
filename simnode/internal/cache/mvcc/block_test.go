package mvcc

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// unindexed replaces the table by one without secondary indexes, whose rows can be packed.
func (f *fixture) unindexed() (*catalog.Table, *tableData) {
	table := *f.table
	table.Indexes = table.Indexes[:1]
	td := newTableData(catalog.PostgresOID, &table, nil)
	f.store.setTable(table.Place(), td)
	return &table, td
}

func (f *fixture) write(id int32) txlog.Write {
	row := appendRow(nil, f.table, types.Row{id, nil, ""}, 0)
	return txlog.Write{Table: f.table.Place(), Key: f.key(id), Row: row}
}

// Whether rows are packed makes no difference to reads, writes, commits and aborts.
func TestBlocks(outer *testing.T) {
	packed := 0
	rapid.Check(outer, func(t *rapid.T) {
		f := newFixture(outer)
		table, td := f.unindexed()
		ids, of := rapid.Int32Range(0, 300), txlog.TxID{Origin: 2, Inc: 1, Seq: 1}
		committed, open := map[int32]bool{}, map[int32]bool{}
		rows := func(into map[int32]bool, n int32) (writes []txlog.Write) {
			for id := ids.Draw(t, "from"); n > 0; id, n = id+2, n-1 {
				into[id] = true
				writes = append(writes, f.write(id))
			}
			return writes
		}
		t.Repeat(map[string]func(*rapid.T){
			"part": func(t *rapid.T) {
				require.NoError(t, f.store.ApplyPart(f.store.Applied()+1, of, message.Pack(rows(open, 10))))
				packed += td.packed
			},
			"write": func(t *rapid.T) { require.NoError(t, f.store.Apply(f.store.Applied()+1, rows(committed, 1))) },
			"end": func(t *rapid.T) {
				if rapid.Bool().Draw(t, "commit") {
					require.NoError(t, f.store.ApplyCommit(f.store.Applied()+1, of, nil))
					maps.Copy(committed, open)
				} else {
					require.NoError(t, f.store.ApplyAbort(f.store.Applied()+1, of))
				}
				clear(open)
			},
			"read": func(t *rapid.T) {
				tx := f.store.Begin(ReadCommitted, true)
				defer tx.Finish()
				id, from, to := ids.Draw(t, "id"), ids.Draw(t, "from"), ids.Draw(t, "to")
				_, found := tx.Get(table, f.key(id))
				require.Equal(t, committed[id], found)
				r := index.Range{From: []byte(f.key(from)[8:]), To: []byte(f.key(to)[8:]), Reverse: rapid.Bool().Draw(t, "down")}
				var got []int32
				for _, row := range tx.ScanIndex(table, &table.Indexes[0], r) {
					got = append(got, row[0].(int32))
				}
				if r.Reverse {
					slices.Reverse(got)
				}
				want := slices.DeleteFunc(slices.Sorted(maps.Keys(committed)), func(id int32) bool { return id < from || id >= to })
				require.True(t, slices.Equal(want, got), "want %v, got %v", want, got)
			},
		})
	})
	require.Positive(outer, packed)
}

// The planner's sample has rows from all over a table that was just loaded.
func TestSampleOfPackedRows(t *testing.T) {
	f := newFixture(t)
	table, td := f.unindexed()
	load := func(of txlog.TxID, from int32) {
		var writes []txlog.Write
		for id := from; id < from+500; id++ {
			writes = append(writes, f.write(id))
		}
		require.NoError(t, f.store.ApplyPart(f.store.Applied()+1, of, message.Pack(writes)))
	}
	committed, open := txlog.TxID{Origin: 2, Inc: 1, Seq: 1}, txlog.TxID{Origin: 2, Inc: 1, Seq: 2}
	load(committed, 0)
	load(committed, 500)
	load(open, 1000)
	load(committed, 1500)
	require.NoError(t, f.store.ApplyCommit(f.store.Applied()+1, committed, nil))
	tx := f.store.Begin(ReadCommitted, true)
	defer tx.Finish()
	tx.Get(table, f.key(500))
	var perBlock [4]int
	for _, row := range tx.Sample(table, 200).Rows {
		perBlock[row[0].(int32)/500]++
	}
	require.InDeltaSlice(t, []int{50, 50, 0, 50}, perBlock[:], 20)
	require.Equal(t, 1500, td.packed)
}
