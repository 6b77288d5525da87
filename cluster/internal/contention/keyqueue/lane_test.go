package keyqueue

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

// inLane runs a test with a lane in virtual time, and checks that it leaves the lane unused.
func inLane(t *testing.T, test func(t *testing.T, l *Lane)) {
	virtualtime.Test(t, func(t *testing.T) {
		q := New(1, nil)
		test(t, q.NewLane(LanePolicy{Widest: 8, Wins: 4, Longest: time.Second}))
		require.Equal(t, []int{0, 0}, []int{q.Stats().Keys, q.Stats().Waiting})
	})
}

func enterLane(t *testing.T, l *Lane) *Pass {
	p, err := l.Enter(t.Context(), time.Now(), time.Time{})
	require.NoError(t, err)
	return p
}

// crowd lets twenty goroutines take turns of 10 ms. A turn is lost if more than room run at
// a time. It returns the most that did, and the losses.
func crowd(t *testing.T, l *Lane, room int) (most, losses int) {
	var mu sync.Mutex // guards the counts
	var all sync.WaitGroup
	running := 0
	for range 20 {
		all.Go(func() { // ends after its rounds
			for range 20 {
				p := enterLane(t, l)
				mu.Lock()
				running++
				most = max(most, running)
				lost := running > room
				mu.Unlock()
				time.Sleep(10 * time.Millisecond)
				mu.Lock()
				if running--; lost {
					losses++
					p.Lose(false, 0)
				}
				mu.Unlock()
				p.Leave()
			}
		})
	}
	all.Wait()
	return most, losses
}

func TestLaneFindsItsWidth(t *testing.T) {
	inLane(t, func(t *testing.T, l *Lane) {
		most, losses := crowd(t, l, 20)
		require.Equal(t, []int{8, 0}, []int{most, losses})
		_, losses = crowd(t, l, 1)
		require.Less(t, losses, 400/3)
	})
}

func TestLaneLetsOlderWorkGoFirst(t *testing.T) {
	inLane(t, func(t *testing.T, l *Lane) {
		holder, order := enterLane(t, l), make(chan int, 3)
		for _, age := range []int{2, 1, 3} {
			go func() { // ends with its turn
				p, _ := l.Enter(t.Context(), time.Now().Add(-time.Duration(age)), time.Time{})
				order <- age
				p.Cancel()
			}()
			synctest.Wait()
		}
		holder.Leave()
		require.Equal(t, []int{3, 2, 1}, []int{<-order, <-order, <-order})
		synctest.Wait()
	})
}

func TestLanePausesAndCloses(t *testing.T) {
	inLane(t, func(t *testing.T, l *Lane) {
		var pauses []time.Duration
		for range hopeless {
			p := enterLane(t, l)
			require.NotNil(t, p)
			pauses = append(pauses, p.Lose(false, 0))
			p.Leave()
		}
		const ms = time.Millisecond
		require.Equal(t, []time.Duration{8 * ms, 32 * ms, AtOnce, 128 * ms, 128 * ms, AtOnce}, pauses[:6])
		require.Nil(t, enterLane(t, l))
		time.Sleep(closedFor)
		p := enterLane(t, l)
		require.NotNil(t, p)
		p.Leave()
	})
}

func TestLaneStaysNarrowAfterADeadlock(t *testing.T) {
	inLane(t, func(t *testing.T, l *Lane) {
		crowd(t, l, 2)
		l.level = 1
		p := enterLane(t, l)
		time.Sleep(time.Second)
		p.Lose(true, 0)
		p.Leave()
		most, _ := crowd(t, l, 20)
		require.Equal(t, 1, most)
	})
}

func TestLaneThatStandsStill(t *testing.T) {
	inLane(t, func(t *testing.T, l *Lane) {
		holder, began := enterLane(t, l), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		p, err := l.Enter(ctx, began, time.Time{})
		require.Equal(t, []any{(*Pass)(nil), nil, 100 * time.Millisecond}, []any{p, err, time.Since(began)})

		ended, end := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, end)
		_, err = l.Enter(ended, began, time.Time{})
		require.ErrorIs(t, err, context.Canceled)

		began = time.Now()
		require.Nil(t, enterLane(t, l))
		require.Equal(t, minPatience, time.Since(began))
		next := enterLane(t, l)
		require.NotNil(t, next, "the holder doesn't count any more")
		next.Leave()
		holder.Leave()
	})
}
