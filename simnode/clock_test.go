package simnode_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
)

func TestAdvanceClock(t *testing.T) {
	began := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1, Now: func() time.Time { return began }})
	require.NoError(t, err)
	defer sim.Close()
	conn, err := pgx.Connect(t.Context(), sim.DSN())
	require.NoError(t, err)
	defer conn.Close(t.Context())

	require.NoError(t, sim.AdvanceClock(time.Hour))
	require.NoError(t, sim.AdvanceClock(24*time.Hour))
	for _, clock := range []string{"now()", "clock_timestamp()", "statement_timestamp()", "current_timestamp", "'now'::timestamptz"} {
		var got time.Time
		require.NoError(t, conn.QueryRow(t.Context(), "select "+clock).Scan(&got))
		require.Equal(t, 25*time.Hour, got.Sub(began), clock)
	}

	require.ErrorContains(t, sim.AdvanceClock(-time.Second), "only move forward")
	require.NoError(t, sim.Close())
	require.ErrorIs(t, sim.AdvanceClock(time.Second), simnode.ErrClosed)
}
