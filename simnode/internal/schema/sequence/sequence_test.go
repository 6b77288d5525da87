package sequence

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// tape is the log's side: it hands out units one after another.
type tape struct {
	mu      sync.Mutex
	next    map[uint32]int64
	fetches int
}

func (l *tape) fetch(_ context.Context, oid uint32, count int64) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = map[uint32]int64{}
	}
	first := l.next[oid] + 1
	l.next[oid] += count
	l.fetches++
	return first, nil
}

func ascending() *catalog.Sequence {
	return &catalog.Sequence{OID: 17000, Name: "s", Start: 1, Increment: 1, Min: 1, Max: math.MaxInt64, Base: 1}
}

func requireCode(t *testing.T, err error, code, message string) {
	t.Helper()
	var e *sqlerr.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, code, e.Code)
	require.Equal(t, message, e.Message)
}

// host has one descriptor, and no faults.
type host struct {
	*Allocator
	seq       *catalog.Sequence
	committed bool
}

func (h *host) Newest(uint32) (*catalog.Sequence, bool) { return h.seq, h.committed }

func (c *Counters) session(seq *catalog.Sequence) (*Session, *host) {
	h := &host{NewAllocator((&tape{}).fetch), seq, true}
	return c.Stock(1, false).NewSession(h, 5), h
}

func next(t *testing.T, s *Session) int64 {
	t.Helper()
	v, err := s.Nextval(t.Context(), ascending())
	require.NoError(t, err)
	return v
}

func TestBlocksOfOIDsGrow(t *testing.T) {
	l := &tape{}
	a := NewAllocator(l.fetch)
	for i := range uint32(1000) {
		oid, err := a.NextOID(t.Context())
		require.NoError(t, err)
		require.Equal(t, catalog.FirstUserOID+i, oid)
	}
	require.Equal(t, 8, l.fetches, "8+16+32+64+128+256+256+256")
}

// A node that has lost a lock, or lags, draws by an old descriptor.
func TestOldDescriptorsRepeatNoValue(t *testing.T) {
	var c Counters
	a, h := c.session(ascending())
	b, _ := c.session(ascending())
	h.seq, h.committed = ascending(), false
	require.NoError(t, a.Alter(t.Context(), h.seq))
	require.Equal(t, []int64{1, 2, 3}, []int64{next(t, a), next(t, b), next(t, a)})
	a.Rollback()
	require.EqualValues(t, 4, next(t, b), "the rollback takes back no value of another session")

	require.NoError(t, a.Restart(h.seq, 100))
	require.Equal(t, []int64{100, 5}, []int64{next(t, a), next(t, b)})
	a.Prepare(h.Newest)
	h.committed = true
	require.Equal(t, []int64{101, 102}, []int64{next(t, a), next(t, b)})
}

func TestCountersAreFreed(t *testing.T) {
	var c Counters
	s, h := c.session(ascending())
	for range 100 {
		require.NoError(t, s.Restart(h.seq, 1))
		s.Prepare(h.Newest)
		next(t, s)
	}
	require.Len(t, c.databases[5][h.seq.OID].runs, 1)
	for range 3 * lingering {
		h.seq.OID++
		s.Create(h.seq)
		next(t, s)
		s.Rollback()
	}
	require.Len(t, c.databases[5], 1+lingering)
	for i := range uint32(1 + lingering) {
		s.Dropped(5 + i) // the database first
	}
	require.Empty(t, c.databases)
}

func TestBoundsAndCycles(t *testing.T) {
	take := func(s catalog.Sequence, n int) (values []int64, err error) {
		s.OID, s.Name = 1, "s"
		s.Base = s.Start
		a, _ := new(Counters).session(&s)
		for range n {
			var v int64
			if v, err = a.Nextval(context.Background(), &s); err != nil {
				return values, err
			}
			values = append(values, v)
		}
		return values, nil
	}
	values, err := take(catalog.Sequence{Start: 2, Increment: 3, Min: 1, Max: 9}, 9)
	require.Equal(t, []int64{2, 5, 8}, values)
	requireCode(t, err, "2200H", `nextval: reached maximum value of sequence "s" (9)`)

	values, err = take(catalog.Sequence{Start: 2, Increment: 3, Min: 1, Max: 9, Cycle: true}, 9)
	require.NoError(t, err)
	require.Equal(t, []int64{2, 5, 8, 1, 4, 7, 1, 4, 7}, values)

	values, err = take(catalog.Sequence{Start: -1, Increment: -2, Min: -4, Max: -1}, 9)
	require.Equal(t, []int64{-1, -3}, values)
	requireCode(t, err, "2200H", `nextval: reached minimum value of sequence "s" (-4)`)

	values, err = take(catalog.Sequence{Start: -3, Increment: -2, Min: -4, Max: -1, Cycle: true}, 5)
	require.NoError(t, err)
	require.Equal(t, []int64{-3, -1, -3, -1, -3}, values)

	values, err = take(catalog.Sequence{Start: math.MaxInt64 - 1, Increment: 1, Min: math.MinInt64, Max: math.MaxInt64, Cycle: true}, 4)
	require.NoError(t, err)
	require.Equal(t, []int64{math.MaxInt64 - 1, math.MaxInt64, math.MinInt64, math.MinInt64 + 1}, values)

	values, err = take(catalog.Sequence{Start: math.MinInt64, Increment: math.MaxInt64, Min: math.MinInt64, Max: math.MaxInt64}, 9)
	require.Equal(t, []int64{math.MinInt64, -1, math.MaxInt64 - 1}, values)
	require.Error(t, err)
}

func TestOneFetchForManyWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &tape{}
		release := make(chan struct{})
		failing := errors.New("no majority")
		fail := true
		a := NewAllocator(func(ctx context.Context, oid uint32, count int64) (int64, error) {
			<-release
			if fail {
				fail = false
				return 0, failing
			}
			return l.fetch(ctx, oid, count)
		})
		results := make(chan error, 5)
		for range 5 {
			go func() { // ends with its value
				_, err := a.NextOID(t.Context())
				results <- err
			}()
		}
		synctest.Wait()
		close(release)
		var failed []error
		for range 5 {
			if err := <-results; err != nil {
				failed = append(failed, err)
			}
		}
		require.Len(t, failed, 1, "the others try again")
		require.ErrorIs(t, failed[0], failing)
		require.Equal(t, 1, l.fetches)
	})
}

func TestWaiterGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		a := NewAllocator(func(context.Context, uint32, int64) (int64, error) { <-release; return 1, nil })
		go func() { _, _ = a.NextOID(t.Context()) }() // ends when release is closed
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := a.NextOID(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		close(release)
	})
}
