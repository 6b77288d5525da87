package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Rows are updated, deleted and collected between the two steps of a build, also rows that an image shares.
func TestBuildBesideApply(t *testing.T) {
	for _, shared := range []bool{false, true} {
		t.Run(fmt.Sprint("shared=", shared), func(t *testing.T) {
			f := newFixture(t)
			f.remote(types.Row{int32(1), nil, "a"}, types.Row{int32(2), nil, "b"}, types.Row{int32(3), nil, "c"}, types.Row{int32(4), nil, "d"})
			if shared {
				f.store = newImage(f.store, nil).NewStore()
			}
			table := testTable()
			table.Indexes[2].OID, table.Indexes[2].Name = 16404, "added"
			table.Layout = &catalog.Layout{ID: 16405, Storage: table.Place()}
			tx := f.begin(ReadCommitted)
			require.NoError(t, tx.ReplaceTable(t.Context(), table))
			f.commit(tx)
			td := f.store.table(table.Place())
			ix := td.index(16404)
			scan := func(tx *Txn) (values string) {
				defer tx.Finish()
				for _, row := range tx.ScanIndex(table, &table.Indexes[2], index.Range{}) {
					values += row[2].(string)
				}
				return values
			}

			pending := ix.computeEntries()
			f.remote(types.Row{int32(1), nil, "z"})
			f.remoteDelete(2)
			f.store.Collect()
			old := f.begin(RepeatableRead)
			f.remote(types.Row{int32(3), nil, "y"})
			ix.built.Do(func() {
				ix.earlier = map[*version]string{}
				ix.insert(pending)
			})
			require.Equal(t, "cdz", scan(old))
			require.Equal(t, "dyz", scan(f.begin(ReadCommitted)))

			f.remoteDelete(4)
			f.store.Collect()
			require.Equal(t, "yz", scan(f.begin(ReadCommitted)))
			require.Equal(t, 2, ix.tree.Len())
			require.Empty(t, ix.earlier)
			require.Empty(t, td.dropped)
		})
	}
}
