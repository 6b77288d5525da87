//go:build unix

package pgpool

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestCausalityIsRefusedIfReadsMayLag(t *testing.T) {
	parallel(t)
	r := startRig(t, streaming)
	require.NoError(t, r.second.DelayReplay(time.Hour))
	var token cluster.Token
	ctx := cluster.WithCausality(t.Context(), &token)

	_, err := open(t, r.Addr()).ExecContext(ctx, "insert into t values (1)")
	require.ErrorIs(t, err, cluster.ErrNoCausality)
	require.ErrorContains(t, err, "load_balance_mode")

	// The token has a write from elsewhere, and its first use is in an open transaction.
	_, err = open(t, r.first.Addr()).ExecContext(ctx, "insert into t values (1)")
	require.NoError(t, err)
	tx, err := open(t, r.Addr()).Begin()
	require.NoError(t, err)
	var n int
	require.NoError(t, tx.QueryRow("select 1").Scan(&n))
	require.ErrorIs(t, tx.QueryRowContext(ctx, "select count(*) from t").Scan(&n), cluster.ErrNoCausality)
	require.NoError(t, tx.Commit())
}

func TestCausalityHoldsIfReadsAreCurrent(t *testing.T) {
	parallel(t)
	for name, opts := range map[string]pgtest.PgpoolOptions{"unbalanced": unbalanced, "native": native} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, opts)
			require.NoError(t, r.second.DelayReplay(time.Hour))
			var token cluster.Token
			ctx := cluster.WithCausality(t.Context(), &token)
			_, err := open(t, r.Addr()).ExecContext(ctx, "insert into t values (1)")
			require.NoError(t, err)

			tx, err := open(t, r.Addr()).Begin()
			require.NoError(t, err)
			var n int
			require.NoError(t, tx.QueryRow("select 0").Scan(&n))
			require.NoError(t, tx.QueryRowContext(ctx, "select count(*) from t").Scan(&n))
			require.Equal(t, 1, n)
			require.NoError(t, tx.Commit())
			r.requireAttached(t)
		})
	}
}
