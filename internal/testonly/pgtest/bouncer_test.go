//go:build unix

package pgtest_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	t.Run("servers", func(t *testing.T) {
		server := pgtest.Start(t, pgtest.Options{Password: "secret"})
		b := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}})
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		conn, err := pgx.Connect(ctx, b.DSN())
		require.NoError(t, err)
		defer conn.Close(ctx)
		var one int
		require.NoError(t, conn.QueryRow(ctx, "select 1").Scan(&one))

		pools, err := b.Command(ctx, "show pools")
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(pools, func(row [][]byte) bool {
			return string(row[0]) == "postgres" && string(row[len(row)-1]) == "transaction"
		}))

		require.NoError(t, b.Freeze())
		short, stop := context.WithTimeout(ctx, 100*time.Millisecond)
		defer stop()
		_, err = pgx.Connect(short, b.DSN())
		require.Error(t, err)
		require.NoError(t, b.Thaw())
		require.NoError(t, conn.QueryRow(ctx, "select 1").Scan(&one))
	})
}

// A PgBouncer that can't start says why, and leaves nothing behind.
func TestBouncerThatCantStart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	t.Run("servers", func(t *testing.T) {
		server := pgtest.Start(t, pgtest.Options{})
		_, err := server.OpenBouncer(pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "nosuch"}})
		if errors.Is(err, pgtest.ErrNoProgram) {
			pgtest.Missing(t, err)
		}
		require.ErrorContains(t, err, "pool_mode")
	})
}
