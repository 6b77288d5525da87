package causal

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTextForm(t *testing.T) {
	for text, state := range map[string]State{
		"v1.0.0.0":        {},
		"v1.ab.2.16b3748": {Cluster: 0xab, Position: Position{2, 0x16b3748}},
		"v1.ffffffffffffffff.ffffffff.ffffffffffffffff.u": {
			Cluster: math.MaxUint64, Position: Position{math.MaxUint32, math.MaxUint64}, Unlocated: true,
		},
	} {
		got, err := Parse(text)
		require.NoError(t, err)
		require.Equal(t, state, got)
		require.Equal(t, text, state.String())
	}
	for _, text := range []string{"v2.0.0.0", "v1.", "v1.0.0", "v1.0.0.0.x", "v1.0.-1.0", "v1.0.100000000.0", "v1.0.0.0\n", "\xff"} {
		_, err := Parse(text)
		require.Error(t, err, "%q", text)
	}
}

func TestMarkOnlyAdvances(t *testing.T) {
	var m Mark
	for _, p := range []Position{{1, 90}, {2, 50}, {2, 40}, {1, 99}} {
		require.NoError(t, m.Add(State{Cluster: 7, Position: p}))
	}
	require.ErrorIs(t, m.Add(State{Cluster: 8, Position: Position{3, 1}}), ErrForeign)
	require.Equal(t, State{Cluster: 7, Position: Position{2, 50}}, m.Load())
}

func TestAnAnswerLocatesNoLaterWrite(t *testing.T) {
	var m Mark
	require.NoError(t, m.Add(State{Unlocated: true}))
	asked := m.Load()
	require.NoError(t, m.Add(State{Unlocated: true}))
	m.locate(asked, Position{1, 5})
	require.True(t, m.Load().Unlocated)
	m.locate(m.Load(), Position{1, 6})
	require.Equal(t, "v1.0.1.6", m.Load().String())
}

func TestRecordEnd(t *testing.T) {
	for insert, want := range map[uint64]uint64{0x3000028: 0x3000000, 0x3002018: 0x3002000, 0x3002028: 0x3002028} {
		require.Equal(t, want, recordEnd(insert))
	}
}
