package virtualtime_test

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestDueTimers crashes the race detector when it is run by synctest.Test on two processors.
func TestDueTimers(t *testing.T) {
	processors := runtime.GOMAXPROCS(0)
	virtualtime.Test(t, func(*testing.T) {
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for range 50_000 {
					timer := time.NewTimer(time.Millisecond)
					time.Sleep(2 * time.Millisecond)
					<-timer.C
				}
			})
		}
		all.Wait()
	})
	require.Equal(t, processors, runtime.GOMAXPROCS(0))
}

func TestSleepOnlyInABubble(t *testing.T) {
	require.Panics(t, func() { virtualtime.Sleep(0) })
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		virtualtime.Sleep(time.Hour)
		require.Equal(t, time.Hour, time.Since(began))
	})
}
