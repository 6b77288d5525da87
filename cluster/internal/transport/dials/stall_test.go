package dials

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

const (
	ms = int64(time.Millisecond)
	// These are the constants of package logins.
	stallThreshold, keptDials = 5, 5
)

// timedLimiter is a Limiter whose calls each say what time it is.
type timedLimiter struct {
	*Limiter
	now int64
}

func (w *timedLimiter) at(now int64) *Limiter {
	w.now = now
	return w.Limiter
}

func (w *timedLimiter) allowRetry(now int64, onlyNode, poolFull bool) bool {
	r := logins.Request{BeganAt: now, PoolFull: poolFull}
	if onlyNode {
		r.Caller = logins.WaitingOperation
	}
	return w.at(now).NextDial(r).Allowed()
}

// hanging returns a limiter with so many dials that were begun at 0 and hang, and
// operations that have waited for them until 100 ms.
func hanging(t *testing.T, dials, waits int) (w *timedLimiter, under []context.Context, ends []func(error)) {
	t.Helper()
	w = &timedLimiter{}
	w.Limiter = New(Config{Now: func() int64 { return w.now }})
	for range dials {
		ctx, end := w.at(0).StartDial(t.Context())
		under, ends = append(under, ctx), append(ends, end)
	}
	for range waits {
		w.at(100 * ms).RecordWaitTimeout()
	}
	return w, under, ends
}

func TestStallErr(t *testing.T) {
	boom := errors.New("boom")
	t.Run("waits in a row", func(t *testing.T) {
		w, _, ends := hanging(t, 1, stallThreshold-1)
		require.NoError(t, w.Logins().StallErr(100*ms))
		w.at(150 * ms).RecordWaitTimeout()
		require.Equal(t, time.Second, w.Logins().UnresponsiveFor(1100*ms), "since the first")
		require.EqualError(t, w.Logins().StallErr(1100*ms), "its dials hang; waits that timed out: 5, the first 1s ago")
		ends[0](boom)
		require.EqualError(t, w.Logins().StallErr(1100*ms), "its dials hang; waits that timed out: 5, the first 1s ago; last dial error: boom")
	})
	t.Run("a dial that is answered", func(t *testing.T) {
		w, _, ends := hanging(t, 2, stallThreshold)
		ends[0](boom)
		require.Error(t, w.Logins().StallErr(200*ms))
		ends[1](nil)
		require.Zero(t, w.Logins().UnresponsiveFor(200*ms))
		require.NoError(t, w.Logins().StallErr(200*ms))
		require.NoError(t, w.Logins().WaitTimeoutErr(200*ms))
	})
	t.Run("in between", func(t *testing.T) {
		w, _, ends := hanging(t, 2, stallThreshold-1)
		ends[0](nil)
		w.at(200 * ms).RecordWaitTimeout()
		require.NoError(t, w.Logins().StallErr(200*ms))
		require.EqualError(t, w.Logins().WaitTimeoutErr(200*ms), "its dials hang; waits that timed out: 1, the first 0s ago")
	})
	t.Run("no dial", func(t *testing.T) {
		w, _, ends := hanging(t, 1, 0)
		ends[0](nil)
		for range 2 * stallThreshold {
			w.at(100 * ms).RecordWaitTimeout()
		}
		require.NoError(t, w.Logins().WaitTimeoutErr(100*ms), "all connections were in use")
	})
	t.Run("failed dials", func(t *testing.T) {
		w, _, ends := hanging(t, 1, 0)
		ends[0](boom)
		for range stallThreshold {
			w.at(100 * ms).RecordWaitTimeout()
		}
		require.Error(t, w.Logins().StallErr(100*ms))
	})
}

func TestAllowRetry(t *testing.T) {
	w, _, _ := hanging(t, 1, stallThreshold)
	var tries []int64
	for at := int64(100); at < 15_000; at++ {
		if w.allowRetry(at*ms, false, false) {
			tries = append(tries, at)
			require.False(t, w.allowRetry(at*ms, true, false), "one at a time")
			w.at(at * ms).RecordWaitTimeout()
		}
	}
	require.Equal(t, []int64{350, 850, 1850, 3850, 6350, 8850, 11350, 13850}, tries)
	require.False(t, w.allowRetry((13850+249)*ms, true, false))
	require.True(t, w.allowRetry((13850+250)*ms, true, false), "who has no other node tries sooner")

	_, end := w.at(0).StartDial(t.Context())
	end(nil)
	for range stallThreshold + 1 {
		w.at(20_000 * ms).RecordWaitTimeout()
	}
	require.False(t, w.allowRetry(20_249*ms, false, false))
	require.True(t, w.allowRetry(20_250*ms, false, false), "the pauses begin again")
}

func TestRetryCancelsOldDials(t *testing.T) {
	w, under, ends := hanging(t, 8, stallThreshold)
	given := func() (n int) { // from the end
		for n < len(under) && under[len(under)-1-n].Err() != nil {
			n++
		}
		for _, ctx := range under[:len(under)-n] {
			require.NoError(t, ctx.Err(), "an older one was given up")
		}
		return n
	}
	require.True(t, w.allowRetry(1999*ms, false, true))
	require.Zero(t, given(), "they may succeed")
	require.True(t, w.allowRetry(4000*ms, false, false))
	require.Equal(t, 8-keptDials, given())
	for _, end := range ends[keptDials:] {
		end(context.Canceled)
	}
	require.NotContains(t, w.Logins().StallErr(4000*ms).Error(), "ended", "that was us")
	require.True(t, w.allowRetry(8000*ms, false, true))
	require.Equal(t, 7, given(), "one goes on where there is no room")
	ends[0](errors.New("its time is up"))
	require.ErrorContains(t, w.Logins().StallErr(8000*ms), "last dial error: its time is up")
}
