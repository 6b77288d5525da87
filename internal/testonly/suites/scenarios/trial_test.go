package scenarios_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// A probe examines the commit fence on a connection of the pool, and must leave it as it was.
func TestTrialKeepsWhatAfterConnectHasSet(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role app login superuser")
	db := drivertest.OpenWith(t, drivertest.WithParams(server.DSN(), "user=app", "commit_fence=auto", "min_idle=2"), func(c *driver.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "set default_transaction_read_only = on; set application_name = pool")
			return err
		}
	})
	c := drivertest.ClusterOf(t, db)
	eventually(t, func(t *assert.CollectT) { assert.GreaterOrEqual(t, c.Stats().Nodes[0].Idle, 2) })
	drivertest.Control(t, server, "alter role app nologin")
	// The loss of the probes' session makes the next probe examine the fence again, on the other one.
	// Only probes run on these sessions. With a hook each ends in COMMIT, which an idle session shows.
	const sessions = " from pg_stat_activity where usename = 'app' and query like 'commit%' and query_start > now() - interval '1 s'"
	admin, err := sql.Open("pgx", server.DSN())
	require.NoError(t, err)
	defer admin.Close()
	var first int
	eventually(t, func(t *assert.CollectT) {
		assert.NoError(t, admin.QueryRow("select pid"+sessions+" and query_start > backend_start + interval '0.5 s' order by query_start desc").Scan(&first))
	})
	var endedAt time.Time
	require.NoError(t, admin.QueryRow("select now() from pg_terminate_backend($1)", first).Scan(&endedAt))
	eventually(t, func(t *assert.CollectT) {
		assert.NoError(t, admin.QueryRow("select pid"+sessions+" and pid <> $1 and query_start > $2", first, endedAt).Scan(new(int)))
	})
	var readOnly string
	require.NoError(t, db.QueryRow("select current_setting('default_transaction_read_only')").Scan(&readOnly))
	require.Equal(t, "on", readOnly)
}

// A hook may be as slow as a login.
func TestSlowHookWithinTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
