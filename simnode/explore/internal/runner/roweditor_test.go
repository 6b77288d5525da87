package runner

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
)

func newRowEditor(t *testing.T, timeout time.Duration) *rowEditor {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	r := &Runner{Subject: Function{}, Timeout: timeout}
	require.NoError(t, r.Open())
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return &rowEditor{runner: r, sim: sim}
}

func TestRowEditorOutlastsTheProgramsTimeout(t *testing.T) {
	_, err := newRowEditor(t, time.Nanosecond).readCatalog(t.Context())
	require.NoError(t, err)
}

func TestRowEditorReportsWhyItWasStopped(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	reason := errors.New("interrupted")
	err := newRowEditor(t, time.Minute).connect(ctx, func(conn *pgx.Conn) error {
		cancel(reason)
		return conn.Ping(ctx)
	})
	require.ErrorIs(t, err, reason)
}
