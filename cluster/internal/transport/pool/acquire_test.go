package pool

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// Whoever comes while somebody waits doesn't get the connection that has just been
// given back and not been handed on yet.
func TestWaitersAreNotOvertaken(t *testing.T) {
	s := &server{}
	inBubble(t, s, func(c *Config[int]) { c.MaxConns = 1 }, func(t *testing.T, p *Pool[int]) {
		a := acquire(t, p)
		got := make(chan *Conn[int])
		go func() { got <- acquire(t, p) }() // ends when it is granted what is given back
		synctest.Wait()
		a.idleSince.Store(nanos()) // the first half of Release
		p.local.Put(a)
		require.Nil(t, p.TryAcquire(nanos()))
		require.Same(t, a, <-got)
		p.Release(a, nanos())
		require.Same(t, a, p.TryAcquire(nanos()))
		p.Release(a, nanos())
	})
}

// A connection that is given back while somebody decides to wait for one isn't missed
// by both, or he would wait for ever. The moment is short, and tried many times.
func TestNoLostWakeup(t *testing.T) {
	s := &server{}
	inBubble(t, s, func(c *Config[int]) { c.MaxConns = 1 }, func(t *testing.T, p *Pool[int]) {
		begin, ended := make(chan int), make(chan *Conn[int])
		go func() { // ends when begin is closed
			for pause := range begin {
				for range pause {
					runtime.KeepAlive(pause)
				}
				ended <- acquire(t, p)
			}
		}()
		c := acquire(t, p)
		for round := range 30_000 {
			begin <- round % 300 // so that the two meet at every point of their ways
			p.Release(c, nanos())
			c = <-ended
		}
		close(begin)
		p.Release(c, nanos())
	})
}

// However many claim an idle connection, one gets it.
func TestClaimIsExclusive(t *testing.T) {
	const rounds, size = 30_000, 2
	var c Conn[int]
	var here, won atomic.Int64
	meet := func(target int64) { // waits until all are here
		for here.Add(1); here.Load() < target; {
			runtime.Gosched()
		}
	}
	var claimants sync.WaitGroup
	c.idleSince.Store(1)
	for first := range size {
		claimants.Go(func() { // ends after its rounds
			for round := range int64(rounds) {
				meet((2*round + 1) * size)
				if c.claim(c.idleSince.Load()) {
					won.Add(1)
				}
				meet((2*round + 2) * size)
				if first == 0 {
					c.idleSince.Store(round + 2)
				}
			}
		})
	}
	claimants.Wait()
	require.EqualValues(t, rounds, won.Load())
}

// Nobody is lent a connection of a closed pool, also while its last user gives it back.
func TestTryAcquireFromClosedPool(t *testing.T) {
	s := &server{}
	inBubble(t, s, nil, func(t *testing.T, p *Pool[int]) {
		c := acquire(t, p)
		go p.Close() // ends when the connection is given back
		synctest.Wait()
		c.idleSince.Store(nanos()) // the first half of Release
		p.local.Put(c)
		require.Nil(t, p.TryAcquire(nanos()))
		require.True(t, c.claim(c.idleSince.Load()))
		p.Release(c, nanos())
	})
}

// shortfallKey is the context key of a caller's shortfall.
type shortfallKey struct{}

func withShortfalls(maxConns int) func(*Config[int]) {
	return func(c *Config[int]) {
		c.MaxConns = maxConns
		c.OpenTime = func() time.Duration { return time.Second }
		c.Shortfall = func(ctx context.Context) time.Duration { return ctx.Value(shortfallKey{}).(time.Duration) }
	}
}

// acquireLacking calls Acquire with a shortfall and a timeout, and returns nil after an error.
func acquireLacking(p *Pool[int], shortfall, timeout time.Duration) *Conn[int] {
	ctx, cancel := context.WithTimeout(context.WithValue(context.Background(), shortfallKey{}, shortfall), timeout)
	defer cancel()
	c, _ := p.Acquire(ctx, nanos(), false)
	return c
}

func TestCallersWithAShortfallLogInOneAtATime(t *testing.T) {
	const callers, login = 3, 100 * time.Millisecond
	for shortfall, want := range map[time.Duration]time.Duration{0: login, 1: callers * login} {
		inBubble(t, &server{delay: login}, withShortfalls(callers), func(t *testing.T, p *Pool[int]) {
			began, got := time.Now(), make(chan *Conn[int])
			for range callers {
				go func() { got <- acquireLacking(p, shortfall, time.Minute) }() // ends with its login
			}
			for range callers {
				defer p.Release(<-got, nanos())
			}
			require.Equal(t, want, time.Since(began))
		})
	}
}

func TestCallersWithAShortfallLogInAtOnceIfTheServerKeepsUp(t *testing.T) {
	const callers, login = 3, 100 * time.Millisecond
	configure := func(c *Config[int]) {
		withShortfalls(callers)(c)
		c.KeepsUp = func() bool { return true }
	}
	inBubble(t, &server{delay: login}, configure, func(t *testing.T, p *Pool[int]) {
		began, got := time.Now(), make(chan *Conn[int])
		for range callers {
			go func() { got <- acquireLacking(p, 1, time.Minute) }() // ends with its login
		}
		for range callers {
			defer p.Release(<-got, nanos())
		}
		require.Equal(t, login, time.Since(began))
	})
}

func TestClosedConnectionsAreReplacedOneAtATimeForAShortfall(t *testing.T) {
	const conns, login = 2, 100 * time.Millisecond
	inBubble(t, &server{delay: login}, withShortfalls(conns), func(t *testing.T, p *Pool[int]) {
		held := []*Conn[int]{acquireLacking(p, 0, time.Minute), acquireLacking(p, 0, time.Minute)}
		began, got := time.Now(), make(chan *Conn[int])
		for range conns {
			go func() { got <- acquireLacking(p, 1, time.Minute) }() // ends with its login
		}
		synctest.Wait()
		for _, c := range held {
			p.Destroy(c)
		}
		for range conns {
			defer p.Release(<-got, nanos())
		}
		require.Equal(t, conns*login, time.Since(began))
	})
}

func TestOverdueLoginHoldsNoCallerWithAShortfallBack(t *testing.T) {
	inBubble(t, &server{delay: time.Hour}, withShortfalls(3), func(t *testing.T, p *Pool[int]) {
		for _, logins := range []int{1, 1, 2} { // the first one is overdue after a second
			require.Nil(t, acquireLacking(p, 1, 600*time.Millisecond))
			require.Equal(t, logins, p.Stat().Total)
		}
	})
}

func TestWaitersAreServedByRisingShortfall(t *testing.T) {
	inBubble(t, &server{}, withShortfalls(1), func(t *testing.T, p *Pool[int]) {
		held, shortfalls := acquireLacking(p, 0, time.Minute), []time.Duration{2, 0, 1, 0}
		var served []int
		var waiters sync.WaitGroup
		for i, shortfall := range shortfalls {
			waiters.Go(func() { // ends with its turn
				c := acquireLacking(p, shortfall, time.Minute)
				served = append(served, i)
				p.Release(c, nanos())
			})
			synctest.Wait()
		}
		p.Release(held, nanos())
		waiters.Wait()
		require.Equal(t, []int{1, 3, 2, 0}, served)
	})
}

func TestShortfallGrowsWhileACallerWaits(t *testing.T) {
	inBubble(t, &server{}, withShortfalls(1), func(t *testing.T, p *Pool[int]) {
		const ms = time.Millisecond
		held, shortfalls := acquireLacking(p, 0, time.Minute), []time.Duration{0, 50 * ms, 50 * ms, 0, 99 * ms}
		var served []int
		var waiters sync.WaitGroup
		for i, shortfall := range shortfalls {
			waiters.Go(func() { // ends with its turn
				c := acquireLacking(p, shortfall, time.Minute)
				served = append(served, i)
				p.Release(c, nanos())
			})
			virtualtime.Sleep(10 * ms)
		}
		p.Release(held, nanos())
		waiters.Wait()
		require.Equal(t, []int{0, 3, 2, 1, 4}, served)
	})
}
