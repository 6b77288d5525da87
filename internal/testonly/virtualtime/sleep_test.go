package virtualtime_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestSleepOnlyInABubble(t *testing.T) {
	require.Panics(t, func() { virtualtime.Sleep(0) })
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		virtualtime.Sleep(time.Hour)
		require.Equal(t, time.Hour, time.Since(began))
	})
}
