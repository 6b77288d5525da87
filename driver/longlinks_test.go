package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// openDefaults opens a pool on an in-memory cluster, with the defaults but for keys.
func openDefaults(t *testing.T, sim *simnode.Sim, keys string) *sql.DB {
	t.Helper()
	longtest.CheckClock(t)
	cfg, err := driver.ParseConfig(sim.DSN() + keys)
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	return sql.OpenDB(driver.NewConnector(cfg))
}

// TestLongLinksAreNoFault works through the driver on nodes that are far apart.
func TestLongLinksAreNoFault(t *testing.T) {
	for _, latency := range []time.Duration{70 * time.Millisecond, 500 * time.Millisecond} {
		t.Run(fmt.Sprint(latency), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := openDefaults(t, drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: latency}), "")
				defer func() { require.NoError(t, db.Close()) }()
				ctx := context.Background()
				_, err := db.ExecContext(ctx, "create table t (id serial primary key)")
				require.NoError(t, err)
				for want := 1; want <= 10; want++ {
					_, err = db.ExecContext(ctx, "insert into t default values")
					require.NoError(t, err)
					var count int
					require.NoError(t, db.QueryRowContext(ctx, "select count(*) from t").Scan(&count))
					require.Equal(t, want, count)
				}
			})
		})
	}
}
