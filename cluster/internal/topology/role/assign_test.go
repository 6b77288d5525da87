package role

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPromotedCopyReplacesAMemberOnceItHasJoined(t *testing.T) {
	member := SelfReport{Role: Writer, RunID: "1", System: "a", Timeline: 1, UpstreamSlots: "ba", Slots: "ab"}
	peer := SelfReport{Role: Writer, RunID: "2", System: "b", Timeline: 1, UpstreamSlots: "ab", Slots: "ba"}
	promoted := SelfReport{Role: Writer, RunID: "3", System: "a", Timeline: 2, UpstreamSlots: "ba"}
	require.Equal(t, Writer, Assign([]SelfReport{member, peer, promoted}, 0).Role)
	require.Equal(t, Superseded, Assign([]SelfReport{member, promoted}, 0).Role, "its links may be those of an ordinary primary")
	promoted.Slots = "ab"
	require.Equal(t, Superseded, Assign([]SelfReport{member, peer, promoted}, 0).Role)
}
