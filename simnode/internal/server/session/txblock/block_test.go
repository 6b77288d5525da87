package txblock

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestBlock is the whole table of the transaction block: state and event on the
// left, what becomes of them on the right.
func TestBlock(t *testing.T) {
	describe := func(s Move) string {
		text := s.Next.String()
		if s.Effect != EffectNone {
			text += " " + s.Effect.String()
		}
		if s.Warning != nil {
			text += " warning " + s.Warning.Code
		}
		if s.Err != nil {
			text += " error " + s.Err.Code
		}
		return text
	}
	table := map[State]map[Event]string{
		Idle: {
			OnCommand: "single", OnSeries: "series", OnBegin: "open",
			OnCommit: "idle commit warning 25P01", OnRollback: "idle rollback warning 25P01",
			OnSavepoint: "idle error 25P01", OnRelease: "idle error 25P01", OnRollbackTo: "idle error 25P01",
			OnError: "idle rollback", OnEnd: "idle",
		},
		Single: {
			OnCommand: "single", OnSeries: "series", OnBegin: "open",
			OnCommit: "idle commit warning 25P01", OnRollback: "idle rollback warning 25P01",
			OnSavepoint: "single error 25P01", OnRelease: "single error 25P01", OnRollbackTo: "single error 25P01",
			OnError: "idle rollback", OnEnd: "idle commit",
		},
		Series: {
			OnCommand: "series", OnSeries: "series", OnBegin: "open",
			OnCommit: "idle commit warning 25P01", OnRollback: "idle rollback warning 25P01",
			OnSavepoint: "series error 25P01", OnRelease: "series error 25P01", OnRollbackTo: "series error 25P01",
			OnError: "idle rollback", OnEnd: "idle commit",
		},
		Open: {
			OnCommand: "open", OnSeries: "open", OnBegin: "open warning 25001",
			OnCommit: "idle commit", OnRollback: "idle rollback",
			OnSavepoint: "open", OnRelease: "open", OnRollbackTo: "open",
			OnError: "failed", OnEnd: "open",
		},
		Failed: {
			OnCommand: "failed error 25P02", OnSeries: "failed error 25P02", OnBegin: "failed error 25P02",
			OnCommit: "idle rollback", OnRollback: "idle rollback",
			OnSavepoint: "failed error 25P02", OnRelease: "failed error 25P02", OnRollbackTo: "open",
			OnError: "failed", OnEnd: "failed",
		},
	}
	for b := Idle; b <= Failed; b++ {
		for e := OnCommand; e <= OnEnd; e++ {
			t.Run(fmt.Sprintf("%v/%v", b, e), func(t *testing.T) {
				require.Equal(t, table[b][e], describe(Step(b, e)))
			})
		}
	}
}

// TestBlockErrorsAreCopies: a caller may complete an error without spoiling the
// next one.
func TestBlockErrorsAreCopies(t *testing.T) {
	_ = Step(Failed, OnCommand).Err.WithDetail("mine")
	require.Empty(t, Step(Failed, OnCommand).Err.Detail)
}
