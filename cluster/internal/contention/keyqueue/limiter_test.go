package keyqueue

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// withLimiter runs a test with a limiter in virtual time, and checks that it leaves the limiter unused.
func withLimiter(t *testing.T, test func(t *testing.T, l *Limiter)) {
	synctest.Test(t, func(t *testing.T) {
		q := New(1, nil)
		test(t, q.NewLimiter(LimiterConfig{MaxLimit: func() int { return 8 }, SuccessesPerConflict: 4, MaxPause: time.Second}))
		require.Equal(t, []int{0, 0}, []int{q.Stats().Keys, q.Stats().Waiting})
	})
}

func acquirePermit(t *testing.T, l *Limiter) *Permit {
	p, err := l.Acquire(t.Context(), time.Now(), time.Time{})
	require.NoError(t, err)
	return p
}

// runLoad lets twenty goroutines take turns of 10 ms. A turn is lost if more than room run at
// a time. It returns the most that did, and the losses.
func runLoad(t *testing.T, l *Limiter, room int) (most, losses int) {
	var mu sync.Mutex // guards the counts
	var all sync.WaitGroup
	running := 0
	for range 20 {
		all.Go(func() { // ends after its rounds
			for range 20 {
				p := acquirePermit(t, l)
				mu.Lock()
				running++
				most = max(most, running)
				lost := running > room
				mu.Unlock()
				time.Sleep(10 * time.Millisecond)
				mu.Lock()
				if running--; lost {
					losses++
					p.RecordConflict(false, 0)
				}
				mu.Unlock()
				p.Release()
			}
		})
	}
	all.Wait()
	return most, losses
}

func TestLimiterFindsItsLimit(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		most, losses := runLoad(t, l, 20)
		require.Equal(t, []int{8, 0}, []int{most, losses})
		_, losses = runLoad(t, l, 1)
		require.Less(t, losses, 400/3)
	})
}

func TestLimiterGrantsOlderWorkFirst(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		holder, order := acquirePermit(t, l), make(chan int, 3)
		for _, age := range []int{2, 1, 3} {
			go func() { // ends with its turn
				p, _ := l.Acquire(t.Context(), time.Now().Add(-time.Duration(age)), time.Time{})
				order <- age
				p.Cancel()
			}()
			synctest.Wait()
		}
		holder.Release()
		require.Equal(t, []int{3, 2, 1}, []int{<-order, <-order, <-order})
		synctest.Wait()
	})
}

func TestLimiterPausesAndDisablesItself(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		var pauses []time.Duration
		for range disableAfterConflicts {
			p := acquirePermit(t, l)
			require.NotNil(t, p)
			pauses = append(pauses, p.RecordConflict(false, 0))
			p.Release()
		}
		const ms = time.Millisecond
		require.Equal(t, []time.Duration{8 * ms, 32 * ms, RetryImmediately, 128 * ms, 128 * ms, RetryImmediately}, pauses[:6])
		require.Nil(t, acquirePermit(t, l))
		time.Sleep(disableDuration)
		p := acquirePermit(t, l)
		require.NotNil(t, p)
		p.Release()
	})
}

func TestCommitEnablesLimiter(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		for range disableAfterConflicts {
			p := acquirePermit(t, l)
			p.RecordConflict(false, 0)
			p.Release()
		}
		require.True(t, l.Disabled(time.Now()))
		l.RecordCommit()
		require.False(t, l.Disabled(time.Now()))
	})
}

func TestLimiterKeepsItsLimitAfterDeadlock(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		runLoad(t, l, 2)
		l.level = 1
		p := acquirePermit(t, l)
		time.Sleep(time.Second)
		p.RecordConflict(true, 0)
		p.Release()
		most, _ := runLoad(t, l, 20)
		require.Equal(t, 1, most)
	})
}

func TestStalledLimiterReleasesWaiters(t *testing.T) {
	withLimiter(t, func(t *testing.T, l *Limiter) {
		holder, began := acquirePermit(t, l), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		p, err := l.Acquire(ctx, began, time.Time{})
		require.Equal(t, []any{(*Permit)(nil), nil, 100 * time.Millisecond}, []any{p, err, time.Since(began)})

		ended, end := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, end)
		_, err = l.Acquire(ended, began, time.Time{})
		require.ErrorIs(t, err, context.Canceled)

		began = time.Now()
		require.Nil(t, acquirePermit(t, l))
		require.Equal(t, minStallTimeout, time.Since(began))
		next := acquirePermit(t, l)
		require.NotNil(t, next, "the holder doesn't count any more")
		next.Release()
		holder.Release()
	})
}
