package mvcc

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func TestAnAppliedRowIsNotDecodedUntilItIsRead(t *testing.T) {
	f := newFixture(t)
	row := types.Row{int32(1), int32(10), "a"}
	f.remote(row)
	v := f.store.table(f.table.Place()).newest(f.key(1))
	require.Nil(t, v.decoded.Load())
	require.Equal(t, row, v.row(f.table))
}

func TestVersionsShareTuplesUntilAnIndexedColumnChanges(t *testing.T) {
	f := newFixture(t)
	td := f.store.table(f.table.Place())
	apply := func(u types.Datum, v string) *version {
		f.remote(types.Row{int32(1), u, v})
		return td.newest(f.key(1))
	}
	first, second := apply(int32(10), "a"), apply(int32(10), "a")
	require.True(t, sameSlice(first.tuples, second.tuples))
	for _, row := range []types.Row{{int32(1), int32(10), "b"}, {int32(1), nil, "b"}} {
		want, err := tuplesOf(f.table, row)
		require.NoError(t, err)
		require.Equal(t, want, apply(row[1], row[2].(string)).tuples)
	}
	require.Zero(t, f.store.Collect())
	for _, ix := range td.indexes {
		require.Equal(t, 1, ix.tree.Len())
	}
}

func TestApplyRefusesARowThatEndsEarly(t *testing.T) {
	f := newFixture(t)
	row := types.Row{int32(1), int32(10), "abc"}
	f.remote(row)
	encoded := appendRow(nil, f.table, row, 0)
	damaged := txlog.Write{Table: f.table.Place(), Key: f.key(1), Row: encoded[:len(encoded)-1]}
	require.Error(t, f.store.Apply(f.store.Applied()+1, []txlog.Write{damaged}))
}

func TestAnUpdateOfADecodedRowDecodesOnlyItsChanges(t *testing.T) {
	f := newFixture(t)
	td := f.store.table(f.table.Place())
	f.remote(types.Row{int32(1), int32(10), "stored"})
	// Only a version that shares this value can have it.
	td.newest(f.key(1)).row(f.table)[2] = "decoded"
	for _, u := range []types.Datum{int32(11), nil, int32(12)} {
		f.remote(types.Row{int32(1), u, "stored"})
		require.Equal(t, types.Row{int32(1), u, "decoded"}, td.newest(f.key(1)).row(f.table))
	}
}
