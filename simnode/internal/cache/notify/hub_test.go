package notify

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

func TestListenerThatTakesNothingIsEnded(t *testing.T) {
	var h Hub
	attentive, deaf := h.Join(5, func() {}), h.Join(5, func() {})
	attentive.Listen([]string{"c"})
	deaf.Listen([]string{"c"})
	writes := []txlog.Write{Notification{Channel: "c", Database: 5, Payload: strings.Repeat("x", 1<<20)}.Write()}
	for range queueBytes >> 20 {
		h.Deliver(1, writes)
		got, err := attentive.Take()
		require.NoError(t, err)
		require.Len(t, got, 1)
	}
	require.Empty(t, deaf.queue)
	_, err := deaf.Take()
	require.ErrorContains(t, err, "NOTIFY queue")
}
