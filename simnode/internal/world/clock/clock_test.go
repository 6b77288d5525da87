package clock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestClockWaitsForDuties(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(0)
		d := c.Duty()
		runs := func(want time.Duration, why string) {
			t.Helper()
			began := c.Now()
			time.Sleep(time.Second)
			require.Equal(t, want, c.Since(began), why)
		}
		runs(time.Second, "nothing to do")
		d.Arrive()
		runs(slack, "work in the queue")
		d.Arrive()
		d.Take()
		runs(0, "the same work in hand")
		require.Equal(t, shortestSleep, c.Sleep(time.Nanosecond), "a timer doesn't spin meanwhile")
		d.Next(c.Now().Add(50 * time.Millisecond))
		runs(50*time.Millisecond+slack, "a timer that is not served")
		d.Suspend(true)
		runs(time.Second, "frozen")
		d.Suspend(false)
		runs(slack, "thawed with old work")
		d.Idle()
		runs(time.Second, "done")
		d.Arrive()
		d.Close()
		runs(time.Second, "ended")
	})
}

func TestClockFollowsTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for latency, want := range map[time.Duration]time.Duration{0: 1, latencyBorne: 1, 10 * latencyBorne: 10} {
			c := New(latency)
			began := c.Now()
			require.Equal(t, want*time.Second, c.Sleep(time.Second))
			time.Sleep(want * time.Second)
			require.Equal(t, time.Second, c.Since(began))
			require.Equal(t, time.Second, c.Of(want*time.Second))
		}
	})
}

func TestTimeoutWaitsWithTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, late := New(0), errors.New("late")
		d := c.Duty()
		d.Arrive()
		ctx, cancel := c.WithTimeout(t.Context(), time.Second, late)
		defer cancel()
		time.Sleep(time.Minute)
		require.NoError(t, ctx.Err())
		c.Now()
		d.Close()
		began := time.Now()
		<-ctx.Done()
		require.Equal(t, time.Second-slack, time.Since(began))
		require.Equal(t, late, context.Cause(ctx))
	})
}
