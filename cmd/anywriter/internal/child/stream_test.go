package child

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestALimitWithARateAllowsAnyTotal(t *testing.T) {
	piecesAccepted := func(limit Limit, pause time.Duration) (n int) {
		s := &stream{keepBytes: 100, limit: limit}
		for now := time.Now(); n < 1000 && s.add(make([]byte, 100), now); now = now.Add(pause) {
			n++
		}
		require.LessOrEqual(t, len(s.kept), 200)
		return n
	}
	rate := Limit{Bytes: 1000, BytesPerSecond: 100}
	require.Equal(t, 1000, piecesAccepted(rate, time.Second))
	require.Equal(t, 19, piecesAccepted(rate, time.Second/2))
	require.Equal(t, 10, piecesAccepted(Limit{Bytes: 1000}, time.Hour))
	require.Equal(t, 1000, piecesAccepted(Limit{}, 0))
}
