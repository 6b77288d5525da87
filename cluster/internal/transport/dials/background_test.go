package dials_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestBackgroundLoginHasItsResultWhenItReportsItsEnd(t *testing.T) {
	ended := make(chan struct{})
	b := dials.StartBackground(func(ctx context.Context) (int, error) { return 7, ctx.Err() }, func() { close(ended) })
	<-ended
	require.True(t, b.Ended())
	conn, err := b.Result()
	require.NoError(t, err)
	require.Equal(t, 7, conn)
}

func TestResultCancelsABackgroundLogin(t *testing.T) {
	b := dials.StartBackground(func(ctx context.Context) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}, func() {})
	require.False(t, b.Ended())
	_, err := b.Result()
	require.ErrorIs(t, err, context.Canceled)
}
