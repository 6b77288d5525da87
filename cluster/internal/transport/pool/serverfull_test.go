package pool

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// The governor's pauses after a refusal.
const (
	crowdPause = 50 * time.Millisecond
	maxBackoff = 150 * time.Millisecond
)

var errCrowded = errors.New("no room")

// full makes the server refuse further connections, or ends that.
func (s *server) full(full bool) {
	var err *error
	if full {
		err = &errCrowded
	}
	s.refused.Store(err)
}

func crowds(c *Config[int]) {
	c.MaxConns = 10
	c.Limiter = dials.New(dials.Config{IsTooManyConns: func(err error) bool { return errors.Is(err, errCrowded) }})
}

// A server that has no room for more isn't asked again by everybody: the patient wait
// for the connections that there are, the others are told what it said.
func TestFullServer(t *testing.T) {
	s := &server{delay: time.Millisecond}
	inBubble(t, s, crowds, func(t *testing.T, p *Pool[int]) {
		a := acquire(t, p)
		s.full(true)
		began := time.Now()
		_, err := p.Acquire(t.Context(), nanos(), true)
		require.ErrorIs(t, err, errCrowded, "the server was asked")
		require.Equal(t, time.Millisecond, time.Since(began))
		_, err = p.Acquire(t.Context(), nanos(), false)
		require.ErrorIs(t, err, errCrowded)
		require.Equal(t, time.Millisecond, time.Since(began), "it wasn't asked again")

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err = p.Acquire(ctx, nanos(), true)
		require.ErrorIs(t, err, context.DeadlineExceeded, "nothing was given back")
		time.AfterFunc(5*time.Millisecond, func() { p.Release(a, nanos()) })
		b, err := p.Acquire(t.Context(), nanos(), true)
		require.NoError(t, err)
		require.Same(t, a, b)
		require.Equal(t, 16*time.Millisecond, time.Since(began))
		require.Equal(t, Stat{Total: 1, Acquired: 1}, p.Stat(), "what was refused takes no place")

		s.full(false)
		virtualtime.Sleep(crowdPause)
		c := acquire(t, p) // it may be asked again, and has room
		d := acquire(t, p)
		for _, x := range []*Conn[int]{b, c, d} {
			p.Release(x, nanos())
		}
	})
}

// A server without room for any connection is asked ever less often, by one at a time.
func TestServerWithoutRoom(t *testing.T) {
	s := &server{delay: time.Millisecond}
	inBubble(t, s, crowds, func(t *testing.T, p *Pool[int]) {
		s.full(true)
		asked := 0
		for range 10_000 {
			began := time.Now()
			_, err := p.Acquire(t.Context(), nanos(), true)
			require.ErrorIs(t, err, errCrowded)
			if time.Since(began) > 0 {
				asked++
			}
			virtualtime.Sleep(time.Millisecond)
		}
		require.InDelta(t, 10*time.Second/maxBackoff, asked, 5)
		s.full(false)
		virtualtime.Sleep(maxBackoff)
		p.Release(acquire(t, p), nanos())
	})
}

// When the last connection of a full server breaks, whoever waits for it opens another.
func TestLastConnectionOfFullServerBreaks(t *testing.T) {
	s := &server{delay: time.Millisecond}
	inBubble(t, s, crowds, func(t *testing.T, p *Pool[int]) {
		a := acquire(t, p)
		s.full(true)
		_, err := p.Acquire(t.Context(), nanos(), true)
		require.ErrorIs(t, err, errCrowded)
		time.AfterFunc(time.Millisecond, func() {
			s.full(false)
			p.Destroy(a)
		})
		b, err := p.Acquire(t.Context(), nanos(), true)
		require.NoError(t, err)
		require.NotSame(t, a, b)
		p.Release(b, nanos())
	})
}

func TestHigherLimitEndsNoBackoff(t *testing.T) {
	s := &server{delay: time.Millisecond}
	inBubble(t, s, crowds, func(t *testing.T, p *Pool[int]) {
		held := acquire(t, p)
		s.full(true)
		_, err := p.Acquire(t.Context(), nanos(), true)
		require.ErrorIs(t, err, errCrowded)
		time.AfterFunc(time.Millisecond, func() { p.AddMaxConns(1) })
		time.AfterFunc(10*time.Millisecond, func() { p.Release(held, nanos()) })
		c, err := p.Acquire(t.Context(), nanos(), true)
		require.NoError(t, err, "the server isn't asked again")
		p.Release(c, nanos())
	})
}

// A caller that waits behind the one dial of a backoff dials as soon as that has succeeded.
func TestWaitersDialOnceTheServerHasRoom(t *testing.T) {
	t.Run("first in the queue", func(t *testing.T) { testWaitersDial(t, false) })
	t.Run("behind a caller that never dials", func(t *testing.T) { testWaitersDial(t, true) })
}

func testWaitersDial(t *testing.T, behindAcquireOpen bool) {
	s := &server{delay: time.Millisecond}
	inBubble(t, s, crowds, func(t *testing.T, p *Pool[int]) {
		held := acquire(t, p)
		defer func() { p.Release(held, nanos()) }()
		s.full(true)
		_, err := p.Acquire(t.Context(), nanos(), true)
		require.ErrorIs(t, err, errCrowded)
		s.full(false)
		virtualtime.Sleep(crowdPause)

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		conns, errs := make([]*Conn[int], 4), make([]error, 4)
		var callers sync.WaitGroup
		if behindAcquireOpen {
			callers.Go(func() { p.AcquireOpen(ctx, nanos()) }) // ends with ctx
			synctest.Wait()
		}
		for i := range conns {
			callers.Go(func() { conns[i], errs[i] = p.Acquire(ctx, nanos(), true) }) // ends with ctx
		}
		callers.Wait()
		for _, c := range conns {
			if c != nil {
				p.Release(c, nanos())
			}
		}
		require.NoError(t, errors.Join(errs...))
	})
}
