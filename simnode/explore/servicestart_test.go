package explore_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
)

// With the default timeout of 10 s, a service gets at least 110 s for its start.
func TestServiceMayStartSlowly(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	t.Run("it never listens", func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		starting := func(ctx context.Context, _ explore.Copy) error {
			<-ctx.Done()
			return ctx.Err()
		}
		began := time.Now()
		_, err := explore.Run(t.Context(), explore.Config{Service: starting, Programs: []explore.Program{post}, Timeout: timeout})
		require.ErrorIs(t, err, runner.ErrNeverListens)
		require.GreaterOrEqual(t, time.Since(began), 11*timeout)
	})
	t.Run("it listens after more than a timeout", func(t *testing.T) {
		const timeout = 2 * time.Second // leaves a busy machine over 20 s
		errListening := errors.New("the service listens")
		cfg := serviceConfig(0, new(atomic.Int32), chargeAndCount)
		serve := cfg.Service
		cfg.Timeout = timeout
		cfg.Service = func(ctx context.Context, c explore.Copy) error {
			longtest.Elapse(t, timeout*5/4)
			return serve(ctx, c)
		}
		cfg.Programs = []explore.Program{func(context.Context, explore.Copy) (string, error) { return "", explore.Abort(errListening) }}
		_, err := explore.Run(t.Context(), cfg)
		require.ErrorIs(t, err, errListening)
	})
}

func TestServiceThatExitsIsReportedAtOnce(t *testing.T) {
	service := func(context.Context, explore.Copy) error { return errors.New("a server is already running") }
	_, err := explore.Run(t.Context(), explore.Config{Service: service, Programs: []explore.Program{post}, Timeout: time.Hour})
	require.ErrorIs(t, err, runner.ErrServiceStart)
	require.ErrorContains(t, err, "a server is already running")
}

func TestSearchGoesOnIfASecondServiceCannotStart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var pidFile atomic.Bool
	cfg := serviceConfig(1, new(atomic.Int32), chargeAndCount)
	serve := cfg.Service
	cfg.Jobs, cfg.Budget.Runs, cfg.Service = 2, 20, func(ctx context.Context, c explore.Copy) error {
		if pidFile.Swap(true) {
			return errors.New("a server is already running")
		}
		defer pidFile.Store(false)
		return serve(ctx, c)
	}
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Nil(t, r.Finding, r)
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "a server is already running")
}
