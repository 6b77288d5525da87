package profile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

func TestAReplayHasEndedOnlyWithAllOfItsRecording(t *testing.T) {
	recorded := record.Footprint{Statements: []uint32{1, 2}, Sent: 3, Calls: 1}
	r := newRequests()
	r.SawRecording(recorded)
	require.False(t, r.HasDoneAll([]uint32{2, 1, 2}, 1), "the recorded request wasn't watched")

	recorded.IsComplete = true
	r.SawRecording(recorded)
	require.True(t, r.HasDoneAll([]uint32{2, 1, 2}, 1))
	require.False(t, r.HasDoneAll([]uint32{2, 1}, 1), "a repetition is missing")
	require.False(t, r.HasDoneAll([]uint32{2, 1, 7}, 1), "another statement stands for it")
	require.False(t, r.HasDoneAll([]uint32{2, 1, 2}, 0), "the call is missing")
}
