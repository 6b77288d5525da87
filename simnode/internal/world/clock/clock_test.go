package clock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPausesAreLeftOut(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		c := Start()
		began := c.Now()
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, time.Second, c.Since(began))

		c.Close() // no beats, as in a process that stands still
		want := time.Second
		for range 2 {
			time.Sleep(time.Minute)
			want += reserve
			require.Equal(t, want, c.Since(began), "before the pause is noticed")
			c.wind()
			require.Equal(t, want, c.Since(began), "after it")
			time.Sleep(beat)
			require.Equal(t, want+beat, c.Since(began))
		}
	})
}
