package compare

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestComparison(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Nodes: 3, PromoteAfter: 3 * time.Second, EndpointDelay: 3 * time.Second, InMemory: true}
		r, err := Run(t.Context(), cfg)
		require.NoError(t, err)
		t.Log("\n", r)
		singlePgx, single, multiPgx, multi := r.Columns[0], r.Columns[1], r.Columns[2], r.Columns[3]
		for i, c := range r.Columns {
			require.Equal(t, []int{1, 1, 3, 3}[i], c.Writers, c.Title)
			require.Equal(t, int(cfg.Duration()/tick), c.Writes, c.Title)
			require.Zero(t, c.Lost, c.Title)
		}
		for _, gap := range []func(Column) time.Duration{
			func(c Column) time.Duration { return c.Killed }, func(c Column) time.Duration { return c.Frozen },
		} {
			require.InDelta(t, 6.5, gap(singlePgx).Seconds(), 0.55, "pgx waits for the endpoint")
			require.InDelta(t, 3.5, gap(single).Seconds(), 0.55, "the driver waits for the promotion only")
			require.Less(t, gap(multi), time.Second)
		}
		require.Positive(t, singlePgx.Resets)
		require.Positive(t, singlePgx.Stale)
		require.Positive(t, single.Stale)
		require.Zero(t, multiPgx.Stale+multi.Stale+multi.FailedReads)
		require.Less(t, multi.FailedWrites, single.FailedWrites)
		require.Less(t, single.FailedWrites, singlePgx.FailedWrites)
		require.Regexp(t, `assumed promotion \+ endpoint delay +\| 3s \+ 3s +\| 3s \+ 3s +\| none +\| none`, r.String())
	})
}

func TestInterruptedComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := Run(ctx, Config{Nodes: 3, PromoteAfter: time.Minute, EndpointDelay: time.Minute, InMemory: true})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Less(t, time.Since(began), 5*time.Second)
	})
}

func TestLongestGap(t *testing.T) {
	times := []time.Duration{1, 12, 13, 18, 19, 40}
	require.EqualValues(t, 5, longestGap(times, 10, 20))
	require.EqualValues(t, 11, longestGap(times, 10, 30), "the time after the last write counts")
	require.EqualValues(t, 10, longestGap(times, 20, 30))
}
