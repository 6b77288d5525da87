package cluster_test

import (
	"context"
	"database/sql"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

func TestNoNodeUnwrapsToTheFailureToConnect(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, err := sql.Open("anywriter", "postgres://u@"+pgtest.ReserveAddr(t)+"/db?sslmode=disable&acquire_timeout=100ms")
		require.NoError(t, err)
		defer db.Close()
		check := func(err error) {
			t.Helper()
			assert.ErrorIs(t, err, driver.ErrNoNode)
			assert.ErrorAs(t, err, new(*pgconn.ConnectError))
			assert.ErrorAs(t, err, new(*net.OpError))
			assert.Equal(t, driver.NotSent, driver.OutcomeOf(err))
		}
		_ = db.Ping() // starts the prober
		drivertest.WaitState(t, db, 0, health.Down)
		check(db.Ping())
		check(errorOnly(db.Exec("select 1")))
		check(errorOnly(drivertest.ClusterOf(t, db).Exec(t.Context(), "select 1")))
		check(driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, "select 1")) }))
	})
}
