package seam

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/hook"
)

// TestNoSetAllocatesNothing also holds after the last set is removed.
func TestNoSetAllocatesNothing(t *testing.T) {
	var hub Hub
	hub.Add(hook.Set{Detailed: true})()
	tap, ctx := hub.Tap(hook.Session{}), t.Context()
	require.Nil(t, tap.Call())
	require.False(t, tap.Detailed())
	require.Zero(t, testing.AllocsPerRun(100, func() {
		tap.Call()
		_ = tap.AfterCommit(hook.Commit{}, tap.BeforeCommit(ctx))
		tap.Idle('I')
	}))
}

// TestAnswersOfSeveralSets adds the delays up, and takes the first answer of each other field.
func TestAnswersOfSeveralSets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hub Hub
		for _, action := range []hook.Action{
			{Delay: -time.Hour, Cut: 99, Rows: 9},
			{Delay: time.Second, Cut: hook.CutWithin, Rows: -1},
			{Delay: time.Minute, Cut: hook.CutBefore, AsOf: 4},
			{AsOf: 5},
		} {
			hub.Add(hook.Set{Before: func(context.Context, hook.Statement) hook.Action { return action }})
		}
		began := time.Now()
		action, err := hub.Tap(hook.Session{}).Call().Before(t.Context())
		require.NoError(t, err)
		require.Equal(t, hook.Action{Delay: 61 * time.Second, Cut: hook.CutWithin, AsOf: 4}, action)
		require.Equal(t, action.Delay, time.Since(began))
	})
}
