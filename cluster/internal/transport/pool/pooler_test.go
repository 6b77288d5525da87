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
	"github.com/anywriter/anywriter/cluster/internal/transport/retire"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// pooler gives its sessions to connections, first come first served, from their first
// question to their end.
type pooler struct {
	sessions chan struct{}

	mu    sync.Mutex
	given map[int]bool
	made  int
}

// open returns a pool of connections to the pooler.
func (s *pooler) open(most int) *Pool[int] {
	p := New(Config[int]{
		Constructor: func(context.Context) (int, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.made++
			return s.made, nil
		},
		Destructor: func(n int) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.given[n] {
				delete(s.given, n)
				<-s.sessions
			}
		},
		MaxConns: most, MaxConnLifetime: time.Hour, MaxConnIdleTime: time.Hour, Now: nanos,
	})
	p.Start()
	return p
}

func (s *pooler) ask(ctx context.Context, n int) bool {
	select {
	case s.sessions <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.given[n] = true
	return true
}

func (s *pooler) logins() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.made
}

// work runs operations of five milliseconds on sixteen goroutines and returns how many there
// were.
func (s *pooler) work(t *testing.T, p *Pool[int], during time.Duration) int {
	var running sync.WaitGroup
	var mu sync.Mutex
	ops, end := 0, time.Now().Add(during)
	for range 16 {
		running.Go(func() { // ends when the time is up
			for time.Now().Before(end) {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				c, err := p.Acquire(ctx, nanos(), true)
				if err == nil && !c.HasPoolerSession() {
					_, err = p.AwaitPoolerSession(ctx, c, s.ask)
				}
				cancel()
				if errors.Is(err, context.DeadlineExceeded) {
					continue
				}
				if err != nil {
					t.Error(err)
					return
				}
				time.Sleep(5 * time.Millisecond)
				p.Release(c, nanos())
				mu.Lock()
				ops++
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return ops
}

// TestPoolerRotation: of two programs that want more sessions of a pooler than there are, the one
// that comes later soon has as many as the first. One that is alone hardly notices.
func TestPoolerRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &pooler{sessions: make(chan struct{}, 20), given: make(map[int]bool)}
		one, two := s.open(16), s.open(16)
		defer one.Close()
		defer two.Close()
		s.work(t, one, 10*time.Second)
		require.LessOrEqual(t, s.logins(), 16+5, "one in two seconds")

		var running sync.WaitGroup
		var first int
		running.Go(func() { first = s.work(t, one, 10*time.Second) }) // ends when the time is up
		second := s.work(t, two, 10*time.Second)
		running.Wait()
		require.Greater(t, second, first/2)
		require.Greater(t, first, second/2)
		require.Less(t, s.logins(), 21+32+10*20+20, "twenty in a second")

		time.Sleep(time.Minute)
		require.Len(t, s.sessions, 2, "each pool gives back all unused sessions but one")
	})
}

// TestFullServerShortensIdleTime: unused connections to a server without room for more are closed soon,
// but for MinIdle.
func TestFullServerShortensIdleTime(t *testing.T) {
	s := &server{}
	full := errors.New("full")
	change := func(c *Config[int]) {
		c.MaxConns, c.MinIdleConns = 10, 2
		c.Limiter = dials.New(dials.Config{IsTooManyConns: func(err error) bool { return errors.Is(err, full) }})
	}
	inBubble(t, s, change, func(t *testing.T, p *Pool[int]) {
		synctest.Wait() // for the idle connections
		var all []*Conn[int]
		for range 6 {
			all = append(all, acquire(t, p))
		}
		s.refused.Store(&full)
		_, err := p.Acquire(t.Context(), nanos(), false)
		require.ErrorIs(t, err, full)
		for _, c := range all {
			p.Release(c, nanos())
		}
		time.Sleep(retire.ContendedIdleTime + maintenancePeriod + time.Second)
		synctest.Wait()
		require.Equal(t, Stat{Total: 2, Idle: 2}, p.Stat())
	})
}

// TestLatePoolerSession: a connection that gets its session after its caller has given up is
// kept for the next operation.
func TestLatePoolerSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &pooler{sessions: make(chan struct{}, 1), given: make(map[int]bool)}
		p := s.open(16)
		defer p.Close()
		s.sessions <- struct{}{} // another program's
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		c, err := p.Acquire(ctx, nanos(), true)
		require.NoError(t, err)
		_, err = p.AwaitPoolerSession(ctx, c, s.ask)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		<-s.sessions
		synctest.Wait()
		require.Equal(t, Stat{Total: 1, Idle: 1}, p.Stat())
		again := p.TryAcquire(nanos())
		require.Same(t, c, again)
		require.True(t, again.HasPoolerSession())
		p.Release(again, nanos())
	})
}

// TestOneWaits: an operation that waits for a session for long waits with one connection.
// Each further one would take a session from other programs.
func TestOneWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &pooler{sessions: make(chan struct{}, 1), given: make(map[int]bool)}
		p := s.open(16)
		defer p.Close()
		s.sessions <- struct{}{} // another program's
		free := time.AfterFunc(2*time.Second, func() { <-s.sessions })
		defer free.Stop()
		for {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			c, err := p.Acquire(ctx, nanos(), true)
			if err == nil && !c.HasPoolerSession() {
				_, err = p.AwaitPoolerSession(ctx, c, s.ask)
			}
			cancel()
			if err == nil {
				p.Release(c, nanos())
				break
			}
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		require.Equal(t, 1, s.logins())
	})
}

// The pooler may have ended the sessions that have been idle for longer, and the next login may fail.
func TestPoolKeepsThePoolerSessionThatHasAnsweredLast(t *testing.T) {
	for name, c := range map[string]struct{ inUse, idle time.Duration }{
		"rotation":    {inUse: uncontendedRotation},
		"maintenance": {inUse: time.Second, idle: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &pooler{sessions: make(chan struct{}, 2), given: make(map[int]bool)}
				p := s.open(16)
				defer p.Close()
				last, earlier := acquire(t, p), acquire(t, p)
				for _, conn := range []*Conn[int]{last, earlier} {
					_, err := p.AwaitPoolerSession(t.Context(), conn, s.ask)
					require.NoError(t, err)
				}
				p.Release(earlier, nanos())
				virtualtime.Sleep(c.inUse)
				p.Release(last, nanos())
				virtualtime.Sleep(c.idle)
				synctest.Wait()
				require.Equal(t, map[int]bool{last.Value: true}, s.given)
			})
		})
	}
}
