package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

func TestBadDSN(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		for _, dsn := range []string{
			"postgres://u:topsecret@h:1/db?blancer=p2c",
			"postgres://u:topsecret@h:notaport/db",
			"postgres://u:topsecret@h:1,h:2,h:3:4/db",
			"host=h password=topsecret max_conns_per_node=none",
			"postgres://u:topsecret@h:1/db?target_session_attrs=standby",
		} {
			_, err := sql.Open("anywriter", dsn)
			require.Error(t, err, dsn)
			require.NotContains(t, err.Error(), "topsecret")
		}
		_, err := sql.Open("anywriter", "postgres://h/db?blancer=p2c")
		require.ErrorContains(t, err, "balancer", "the nearest key is named")
		db := sql.OpenDB(driver.NewConnector(driver.Config{}))
		require.ErrorContains(t, db.Ping(), "DSNs or Nodes")
		require.NoError(t, db.Close())
	})
}

// TestOddNamesAreWarnedOf checks that warnings about a data source name are logged,
// however it is opened.
func TestOddNamesAreWarnedOf(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const name = "host=127.0.0.1 port=1 user=u password='p\n'"
		parsed, err := driver.ParseConfig(name)
		require.NoError(t, err)
		for _, cfg := range []driver.Config{parsed, {DSNs: []string{name}}} {
			var warned []string
			cfg.Events.Warned = func(message string) { warned = append(warned, message) }
			cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
			c, err := cluster.Open(t.Context(), cfg)
			require.NoError(t, err)
			c.Close()
			require.Equal(t, []string{"the password ends with a line break, which may come from the file that holds it"}, warned)
		}
	})
}

// TestNothingPrintsAPassword prints whatever holds a configuration, in every way.
func TestNothingPrintsAPassword(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		cfg, err := driver.ParseConfig("postgres://u:hunter2@" + pgtest.ReserveAddr(t) + "/db?sslmode=disable")
		require.NoError(t, err)
		c, err := cluster.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer c.Close()
		connector := driver.NewConnector(cfg)
		db := sql.OpenDB(connector)
		defer func() { require.NoError(t, db.Close()) }()
		for _, v := range []any{cfg, &cfg, connector, c, db.Driver()} {
			for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
				require.NotContains(t, fmt.Sprintf(verb, v), "hunter2", "%T with %s", v, verb)
			}
		}
	})
}

// TestEnvironmentDoesNotMatter gives a complete name and an environment that makes
// no sense: only what the name leaves out is taken from it.
func TestEnvironmentDoesNotMatter(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		t.Setenv("PGPORT", "abc")
		require.NoError(t, drivertest.OpenDSN(t, dsn).Ping())
	})
}
