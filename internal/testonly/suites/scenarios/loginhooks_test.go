package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// loginHooks installs a function as each kind of hook that sees a new session.
var loginHooks = map[string]func(*driver.Config, func(context.Context, *pgconn.PgConn) error){
	"the pool's AfterConnect": func(c *driver.Config, f func(context.Context, *pgconn.PgConn) error) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error { return f(ctx, conn.PgConn()) }
	},
	"pgconn's AfterConnect": func(c *driver.Config, f func(context.Context, *pgconn.PgConn) error) {
		c.Nodes[0].Conn.AfterConnect = f
	},
	"ValidateConnect": func(c *driver.Config, f func(context.Context, *pgconn.PgConn) error) {
		c.Nodes[0].Conn.ValidateConnect = f
	},
	"set by BeforeConnect": func(c *driver.Config, f func(context.Context, *pgconn.PgConn) error) {
		c.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
			config.AfterConnect = f
			return nil
		}
	},
}

// openHooked opens a DB with one connection to the simulator's first node.
func openHooked(t *testing.T, sim *simnode.Sim, params string, change func(*driver.Config)) *sql.DB {
	config := drivertest.Config(t, listSim(sim, "&max_conns_per_node=1"+params, 1))
	config.DialFunc = sim.Dial
	change(&config)
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(drivertest.ClusterOf(t, db).Close) // waits for the last reset
	return db
}

// requireLimited leaves state in sessions in several ways, and looks at the next checkout.
func requireLimited(t *testing.T, db *sql.DB) {
	t.Helper()
	pool := drivertest.ClusterOf(t, db)
	for _, sql := range []string{
		"select set_config('app.tenant', 'a', true)", "set app.tenant = 'a'; select 1", "reset role", "discard all", "prepare mine as select 1",
	} {
		for _, exec := range []func() error{
			func() error { _, err := db.ExecContext(t.Context(), sql); return err },
			func() error { _, err := pool.Exec(t.Context(), sql); return err },
		} {
			require.NoError(t, exec(), sql)
			var got string
			require.NoError(t, db.QueryRowContext(t.Context(), `select concat_ws(',', current_user,
				current_setting('app.region', true), nullif(current_setting('app.tenant', true), ''))`).Scan(&got), sql)
			require.Equal(t, "limited,eu", got, sql)
		}
	}
}

func TestWhatALoginHookSetsLasts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create role limited")
	for name, install := range loginHooks {
		t.Run(name, func(t *testing.T) {
			requireLimited(t, drivertest.OpenWith(t, server.DSN()+"&max_conns_per_node=1", func(c *driver.Config) {
				install(c, func(ctx context.Context, conn *pgconn.PgConn) error {
					return conn.Exec(ctx, "set role limited; set app.region = 'eu'").Close()
				})
			}))
		})
	}
	t.Run("an event trigger", func(t *testing.T) {
		if server.Major() < 17 {
			t.Skip("triggers on login need PostgreSQL 17")
		}
		drivertest.Control(t, server, `create function limit_session() returns event_trigger language plpgsql as
			$$ begin set role limited; set app.region = 'eu'; end $$`)
		drivertest.Control(t, server, "create event trigger limit_session on login execute function limit_session()")
		requireLimited(t, drivertest.OpenDSN(t, server.DSN()+"&max_conns_per_node=1"))
	})
}

func TestStateOfATransactionRepeatsNoHook(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		var calls atomic.Int64
		db := drivertest.OpenWith(t, drivertest.SharedDSN(t)+"&max_conns_per_node=1", func(c *driver.Config) {
			c.AfterConnect = func(context.Context, *pgx.Conn) error {
				calls.Add(1)
				return nil
			}
		})
		const setTenant = "select set_config('app.tenant', $1, true)"
		for range 10 {
			require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, setTenant, "a")
				return err
			}))
			require.NoError(t, pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, db), func(tx pgx.Tx) error {
				_, err := tx.Exec(t.Context(), setTenant, "b")
				return err
			}))
		}
		require.Equal(t, drivertest.ClusterOf(t, db).Stat().NewConnsCount(), calls.Load())
	})
}

// A hook that works only once in a session costs the connection, and no request.
func TestRepeatedHookFailsNoRequest(t *testing.T) {
	for name, install := range loginHooks {
		for how, again := range map[string]func() error{
			"fails":  func() error { return errors.New("already done") },
			"panics": func() error { panic("already done") },
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db := openHooked(t, startRows(t), "", func(c *driver.Config) {
						install(c, func(_ context.Context, conn *pgconn.PgConn) error {
							time.Sleep(150 * time.Millisecond) // longer than an operation waits for one node
							if conn.CustomData()["seen"] != nil {
								return again()
							}
							conn.CustomData()["seen"] = true
							return nil
						})
					})
					defer db.Close()
					for range 5 {
						_, err := db.ExecContext(t.Context(), "set application_name = 'x'")
						require.NoError(t, err)
					}
				})
			})
		}
	}
}

func TestHookHasTheTimeOfConnectTimeout(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, install := range loginHooks {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var late atomic.Int64
				db := openHooked(t, startRows(t), "&connect_timeout=30", func(c *driver.Config) {
					install(c, func(ctx context.Context, _ *pgconn.PgConn) error {
						if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline).Round(time.Second) != 30*time.Second {
							late.Add(1)
						}
						select {
						case <-time.After(12 * time.Second):
							return nil
						case <-ctx.Done():
							return ctx.Err()
						}
					})
				})
				defer db.Close()
				for range 3 {
					_, err := db.ExecContext(t.Context(), "set application_name = 'x'")
					require.NoError(t, err)
					time.Sleep(time.Second)
				}
				drivertest.ClusterOf(t, db).Reset() // the next request waits for a login
				_, err := db.ExecContext(t.Context(), "select 1")
				require.NoError(t, err)
				require.Zero(t, late.Load(), "calls with another limit")
			})
		})
	}
}
