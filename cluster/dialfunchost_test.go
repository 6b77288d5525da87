package cluster_test

import (
	"context"
	"database/sql"
	"net"
	"net/url"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// recordingDialer connects every address to one simulated node and records the addresses.
type recordingDialer struct {
	sim *simnode.Sim

	mu     sync.Mutex
	dialed []string
}

func (d *recordingDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	d.mu.Lock()
	d.dialed = append(d.dialed, network+" "+address)
	d.mu.Unlock()
	return d.sim.Dial(ctx, "tcp", d.sim.Node(1).Addr())
}

// take returns the distinct addresses that were dialed since the last call.
func (d *recordingDialer) take() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	dialed := slices.Compact(d.dialed)
	d.dialed = nil
	return dialed
}

func identityLookup(_ context.Context, host string) ([]string, error) { return []string{host}, nil }

// TestDialFuncGetsAnyHost checks that a host which only a DialFunc can reach, such as a
// Cloud SQL instance, arrives there in the same form as with pgx.
func TestDialFuncGetsAnyHost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const rest = "user=postgres dbname=postgres sslmode=disable"
	dsns := []string{
		"host=shop:europe-west1:main " + rest,
		"host=shop:europe-west1:main port=6432 connect_timeout=5 " + rest,
		"postgres://postgres@/postgres?sslmode=disable&host=shop:europe-west1:main",
		"postgres://postgres@[shop:europe-west1:main]:6432/postgres?sslmode=disable",
	}
	for _, host := range []string{
		"shop:europe-west1:main", "example.com:shop:europe-west1:main", "shop:1:2",
		"projects/shop/locations/europe-west1/clusters/main/instances/a",
		"tunnel@bastion", "@abstract", "svc/db#1", "db+replica", "*", "db~1|db~2", "shop (main)",
	} {
		escaped := url.PathEscape(host)
		dsns = append(dsns, "host='"+host+"' "+rest,
			"postgres://postgres@/postgres?sslmode=disable&host="+escaped,
			"postgres://postgres@"+percentEncode(host)+"/postgres?sslmode=disable")
	}
	virtualtime.Test(t, func(t *testing.T) {
		d := &recordingDialer{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})}
		ways := map[string]func(dsn string) driver.Config{
			"Config.DialFunc": func(dsn string) driver.Config { return driver.Config{DSNs: []string{dsn}, DialFunc: d.dial} },
			"ParseConfig, then Config.DialFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.DialFunc = d.dial
				return config
			},
			"pgx's DialFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.Nodes[0].Conn.DialFunc = d.dial
				return config
			},
			"pgx's DialFunc and LookupFunc": func(dsn string) driver.Config {
				config := drivertest.Config(t, dsn)
				config.Nodes[0].Conn.DialFunc, config.Nodes[0].Conn.LookupFunc = d.dial, identityLookup
				return config
			},
		}
		for _, dsn := range dsns {
			config, err := pgx.ParseConfig(dsn)
			require.NoError(t, err, dsn)
			config.DialFunc, config.LookupFunc = d.dial, identityLookup
			conn, err := pgx.ConnectConfig(t.Context(), config)
			require.NoError(t, err, dsn)
			require.NoError(t, conn.Close(t.Context()))
			want := d.take()

			for way, configure := range ways {
				db := sql.OpenDB(driver.NewConnector(configure(dsn)))
				_, err := db.ExecContext(t.Context(), "select 1")
				require.NoError(t, db.Close())
				require.NoError(t, err, "%s: %s", way, dsn)
				require.Equal(t, want, d.take(), "%s: %s", way, dsn)
			}
		}
	})
}

func percentEncode(s string) string {
	const digits = "0123456789ABCDEF"
	var out []byte
	for _, c := range []byte(s) {
		out = append(out, '%', digits[c>>4], digits[c&15])
	}
	return string(out)
}

// TestSetNodesWithDialFuncHost checks that SetNodes judges hosts by the cluster's DialFunc.
func TestSetNodesWithDialFuncHost(t *testing.T) {
	t.Parallel()
	virtualtime.Test(t, func(t *testing.T) {
		d := &recordingDialer{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})}
		const rest = " user=postgres sslmode=disable"
		c, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{"host=shop:europe-west1:a" + rest}, DialFunc: d.dial})
		require.NoError(t, err)
		defer c.Close()
		require.NoError(t, c.SetNodes(t.Context(), cluster.Config{DSNs: []string{"host=shop:europe-west1:b" + rest}}))
		require.Contains(t, d.take(), "tcp [shop:europe-west1:b]:5432")
	})
}

// TestBadHostWithoutDialFunc checks that such a host is refused early if nothing can dial
// it, and that the error doesn't show it.
func TestBadHostWithoutDialFunc(t *testing.T) {
	t.Parallel()
	virtualtime.Test(t, func(t *testing.T) {
		for _, dsn := range []string{
			"host=shop:europe-west1:main", "host=db1,shop/main", "host=shop:main keepalives_idle=5", "postgres://[shop::1::2]/db",
		} {
			_, err := sql.Open("anywriter", dsn)
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
			require.NotContains(t, err.Error(), "shop")
			_, err = driver.Driver{}.Open(dsn)
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
			_, err = cluster.Open(t.Context(), drivertest.Config(t, dsn))
			require.ErrorContains(t, err, "needs a DialFunc", dsn)
		}
	})
}
