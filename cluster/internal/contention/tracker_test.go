package contention

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
)

// One conflict makes only some runs contended. A caller that gave its connection up without being
// one of them would wait for another, and then run beside the queue.
func TestCallerThatBecameContendedHasItsTicket(t *testing.T) {
	m := NewManager(Config{Learn: true, MaxLimit: func() int { return 1 }, Seed: func() uint64 { return 0 }})
	callers := make([]Tracker, 100)
	for i := range callers {
		callers[i].StartStatement(m, Statement{SQL: "update t set n = n + 1"})
		require.NoError(t, callers[i].Acquire(t.Context(), Request{}))
	}
	m.registry.RecordConflict(&callers[0].op, nil, nil, hotrow.ConflictReport{})
	contended := 0
	for i := range callers {
		if callers[i].BecameContended() {
			contended++
			require.True(t, callers[i].HoldsTurn())
		}
	}
	require.Positive(t, contended)
	require.Less(t, contended, len(callers))
}
