package scenarios_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// A trial examines the commit fence on a connection of the pool, and must leave it as it was.
func TestTrialKeepsWhatAfterConnectHasSet(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role app login superuser")
	db := drivertest.OpenWith(t, drivertest.WithParams(server.DSN(), "user=app", "commit_fence=auto"), func(c *driver.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "set default_transaction_read_only = on; set application_name = pool")
			return err
		}
	})
	c := drivertest.ClusterOf(t, db)
	eventually(t, func(t *assert.CollectT) { assert.GreaterOrEqual(t, c.Stats().Nodes[0].Idle, 2) })
	drivertest.Control(t, server, "alter role app nologin")
	eventually(t, func(collect *assert.CollectT) {
		drivertest.Control(t, server, "select count(pg_terminate_backend(pid)) from pg_stat_activity where usename = 'app' and application_name <> 'pool'")
		assert.ErrorContains(collect, c.Stats().Nodes[0].Err, "28000")
	})
	var readOnly string
	require.NoError(t, db.QueryRow("select current_setting('default_transaction_read_only')").Scan(&readOnly))
	require.Equal(t, "on", readOnly)
}

// A hook may be as slow as a login.
func TestSlowHookWithinTheDeadline(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) {
			c.DialFunc = sim.Dial
			c.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error {
				select {
				case <-time.After(15 * time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		})
		require.NoError(t, db.PingContext(within(t, time.Minute)))
	})
}
