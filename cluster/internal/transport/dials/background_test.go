package dials_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestBackgroundLoginHasItsResultWhenItReportsItsEnd(t *testing.T) {
	ended := make(chan struct{})
	b := dials.StartBackground(func(ctx context.Context) (int, error) { return 7, ctx.Err() }, func() { close(ended) })
	<-ended
	require.Equal(t, logins.Ended, b.Progress())
	conn, err := b.Result()
	require.NoError(t, err)
	require.Equal(t, 7, conn)
}

func TestResultCancelsABackgroundLogin(t *testing.T) {
	b := dials.StartBackground(func(ctx context.Context) (int, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}, func() {})
	require.Equal(t, logins.Running, b.Progress())
	_, err := b.Result()
	require.ErrorIs(t, err, context.Canceled)
}
