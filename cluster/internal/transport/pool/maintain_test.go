package pool

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/retire"
)

// An Open that ignores its context, as a hook of the application's may, keeps nobody
// from looking after the other connections; what ends meanwhile is replaced.
func TestOpenIgnoresItsContext(t *testing.T) {
	s := &server{}
	var stuck atomic.Bool
	var release chan struct{} // of the bubble
	change := func(c *Config[int]) {
		c.MaxConns, c.MinIdleConns = 4, 2
		c.Constructor = func(ctx context.Context) (int, error) {
			if stuck.CompareAndSwap(true, false) {
				<-release
			}
			return s.connect(ctx)
		}
	}
	inBubble(t, s, change, func(t *testing.T, p *Pool[int]) {
		release = make(chan struct{})
		let := sync.OnceFunc(func() { close(release) })
		defer let()
		time.Sleep(time.Second)
		require.Equal(t, Stat{Total: 2, Idle: 2}, p.Stat())
		stuck.Store(true)
		p.Destroy(p.TryAcquire(nanos()))
		time.Sleep(time.Second)
		require.Equal(t, Stat{Total: 2, Idle: 1}, p.Stat(), "one is being opened")

		p.Destroy(p.TryAcquire(nanos()))
		time.Sleep(time.Second)
		require.Equal(t, Stat{Total: 2, Idle: 1}, p.Stat(), "the other one is replaced")
		time.Sleep(31 * time.Minute)
		synctest.Wait()
		require.Equal(t, Stat{Total: 2, Idle: 1}, p.Stat())
		c := p.TryAcquire(nanos())
		require.Equal(t, 4, c.Value, "nobody used it for too long: it was replaced again")
		p.Release(c, nanos())

		let()
		time.Sleep(maintenancePeriod + time.Second)
		synctest.Wait()
		require.Equal(t, Stat{Total: 2, Idle: 2}, p.Stat())
	})
}

// Weed closes the idle connections that are dead, and no others.
func TestDestroyIdleIf(t *testing.T) {
	s := &server{}
	keep := func(c *Config[int]) { c.MaxConns, c.MinIdleConns = 4, 4 }
	inBubble(t, s, keep, func(t *testing.T, p *Pool[int]) {
		synctest.Wait()
		lent := acquire(t, p)
		p.DestroyIdleIf(func(n int) bool { return n%2 == lent.Value%2 })
		synctest.Wait()
		require.Equal(t, Stat{Total: 3, Idle: 2, Acquired: 1}, p.Stat())
		p.Release(lent, nanos())
		time.Sleep(refillDelay)
		synctest.Wait()
		require.Equal(t, Stat{Total: 4, Idle: 4}, p.Stat(), "they are replaced")
		require.Equal(t, 5, s.opened())
		lent = acquire(t, p)
		p.DestroyIdleIf(func(int) bool { return true })
		require.Zero(t, p.Stat().Idle)
		require.Equal(t, 1, p.Stat().Acquired)
		p.Release(lent, nanos())
	})
}

// Review closes the connections that don't prove themselves of those that have been
// idle for as long as one, all at the same time, and Take returns none meanwhile.
func TestCheckIdleAsync(t *testing.T) {
	s := &server{}
	inBubble(t, s, func(c *Config[int]) { c.MaxConns = 8 }, func(t *testing.T, p *Pool[int]) {
		var all []*Conn[int]
		for range 6 {
			all = append(all, acquire(t, p))
		}
		for _, c := range all[:5] { // the sixth is in use
			time.Sleep(time.Second)
			p.Release(c, nanos())
		}
		mine := p.TryAcquire(nanos())
		require.Equal(t, 5, mine.Value, "the one that was used last")
		p.CheckIdleAsync(nanos()-int64(time.Second), func(n int) bool {
			time.Sleep(time.Minute / 2)
			return n%2 == 0
		})
		p.Release(mine, nanos())
		require.Equal(t, Stat{Total: 6, Idle: 1, Acquired: 5}, p.Stat())
		time.Sleep(time.Minute/2 + time.Millisecond)
		synctest.Wait()
		require.Equal(t, Stat{Total: 4, Idle: 3, Acquired: 1}, p.Stat(), "1 and 3 are closed")
		p.CheckIdleAsync(nanos(), func(int) bool { return false })
		p.Destroy(all[5])
	})
	require.Zero(t, s.count(), "Close waits for a review")
}

// Until IdleAfter the pool opens only what is asked for.
func TestWarmupDelay(t *testing.T) {
	s := &server{}
	late := func(c *Config[int]) { c.MaxConns, c.MinIdleConns, c.WarmupDelay = 4, 2, time.Second }
	inBubble(t, s, late, func(t *testing.T, p *Pool[int]) {
		require.NoError(t, p.CreateIdle(t.Context()))
		require.Equal(t, Stat{}, p.Stat())
		lent := acquire(t, p)
		time.Sleep(time.Second - time.Nanosecond)
		synctest.Wait()
		require.Equal(t, Stat{Total: 1, Acquired: 1}, p.Stat())
		time.Sleep(time.Nanosecond)
		synctest.Wait()
		require.Equal(t, Stat{Total: 3, Idle: 2, Acquired: 1}, p.Stat())
		p.Release(lent, nanos())
	})
}

func TestCloseSurplus(t *testing.T) {
	change := func(c *Config[int]) {
		c.MaxConns, c.MinIdleConns = 5, 2
	}
	inBubble(t, &server{}, change, func(t *testing.T, p *Pool[int]) {
		synctest.Wait()
		var conns []*Conn[int]
		for range 5 {
			conns = append(conns, acquire(t, p))
		}
		for _, c := range conns {
			time.Sleep(time.Second)
			p.Release(c, nanos())
		}
		openAfter := func(wait time.Duration, handles int) int {
			time.Sleep(wait)
			p.CloseSurplus(retire.Need{Handles: handles})
			synctest.Wait()
			return p.Stat().Total
		}
		require.Equal(t, 5, openAfter(0, 0), "no bound")
		p.AddMaxConns(-1)
		require.Equal(t, 4, openAfter(0, 5), "MaxConns applies too")
		require.Equal(t, 2, openAfter(time.Second, 1), "MinIdleConns stay")
		time.Sleep(time.Minute)
		require.Equal(t, Stat{Total: 2, Idle: 2}, p.Stat(), "none is opened again")
		c := acquire(t, p)
		require.Same(t, conns[4], c, "the one that was used last has stayed")

		require.True(t, p.Retire(acquire(t, p), true))
		require.False(t, p.Retire(c, true))
		require.True(t, p.Retire(c, false))
	})
}
