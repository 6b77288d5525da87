package reach

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network opens connections, which are numbers, counted from 1. After heals a login takes
// as long as takes says; one that was begun before that is lost.
type network struct {
	began        time.Time
	heals, takes time.Duration
	err          error
	begun        atomic.Int64
	closed       atomic.Int64
	most, open   atomic.Int64
}

func (n *network) login(ctx context.Context, _ bool) (int, error) {
	number := int(n.begun.Add(1))
	n.most.Store(max(n.most.Load(), n.open.Add(1)))
	defer n.open.Add(-1)
	var answer <-chan time.Time
	if time.Since(n.began) >= n.heals {
		answer = time.After(n.takes)
	}
	select {
	case <-answer:
		return number, n.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (n *network) opener() Hedger[int] {
	return Hedger[int]{
		Open: n.login, Close: func(int) { n.closed.Add(1) },
		ExpectedDuration: func() time.Duration { return 0 }, LastActivity: func() time.Time { return time.Time{} },
	}
}

// TestConnect: a login has all its time, and one that was lost in a network that is well
// again doesn't last that long.
func TestConnect(t *testing.T) {
	refused := errors.New("refused")
	for _, c := range []struct {
		heals, takes, took time.Duration
		err                error
		result             int
	}{
		{0, time.Millisecond, time.Millisecond, nil, 1},
		{0, 9 * time.Second, 9 * time.Second, nil, 1},
		{100 * time.Millisecond, time.Millisecond, time.Second + time.Millisecond, nil, 2},
		{7500 * time.Millisecond, 100 * time.Millisecond, 8100 * time.Millisecond, nil, 9},
		{5500 * time.Millisecond, 3 * time.Second, 9 * time.Second, nil, 7},
		{2500 * time.Millisecond, 0, 3 * time.Second, refused, 4},
		{time.Hour, 0, 10 * time.Second, context.DeadlineExceeded, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{began: time.Now(), heals: c.heals, takes: c.takes, err: c.err}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			result, err := n.opener().Connect(ctx)
			require.ErrorIs(t, err, c.err)
			require.Equal(t, c.result, result)
			require.Equal(t, c.took, time.Since(n.began))
			require.LessOrEqual(t, n.most.Load(), int64(maxHedges+2), "one may just be making room")
			require.Zero(t, n.open.Load())
			require.Zero(t, n.closed.Load())
		})
	}
}

// TestConnectCloses: of two that succeed at the same time one is closed.
func TestConnectCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		o := n.opener()
		o.Open = func(_ context.Context, first bool) (int, error) {
			if first {
				time.Sleep(1500 * time.Millisecond)
				return 1, nil
			}
			time.Sleep(time.Second) // whatever its context says
			return 2, nil
		}
		result, err := o.Connect(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, result)
		require.Equal(t, int64(1), n.closed.Load())
	})
}

// TestConnectWaits: while the server speaks, one login is enough.
func TestConnectWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{began: time.Now(), takes: 20 * time.Second}
		o := n.opener()
		o.LastActivity = func() time.Time { return time.Now().Add(-hedgeDelay / 2) }
		_, err := o.Connect(t.Context())
		require.NoError(t, err)
		require.Equal(t, int64(1), n.begun.Load())
	})
}

// TestNoHedgeWithinExpectedDuration: where the last login took long, this one isn't taken for lost before.
func TestNoHedgeWithinExpectedDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{began: time.Now(), takes: 7 * time.Second}
		o := n.opener()
		o.ExpectedDuration = func() time.Duration { return 7 * time.Second }
		_, err := o.Connect(t.Context())
		require.NoError(t, err)
		require.Equal(t, int64(1), n.begun.Load())
	})
}

// TestConnectGoexit: an Open that ends its goroutine has failed.
func TestConnectGoexit(t *testing.T) {
	o := (&network{}).opener()
	o.Open = func(context.Context, bool) (int, error) {
		runtime.Goexit()
		return 1, nil
	}
	_, err := o.Connect(t.Context())
	require.ErrorIs(t, err, ErrGoexit)
}
