package client_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestConfigPrintsNoPassword prints a configuration in every way that an
// application might log it.
func TestConfigPrintsNoPassword(t *testing.T) {
	cfg, err := cluster.ParseConfig("postgres://u:SECRET@h1:1,h2:2/db")
	require.NoError(t, err)
	for _, c := range []cluster.Config{cfg, {DSNs: cfg.DSNs}} {
		for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
			for _, v := range []any{c, &c} {
				require.NotContains(t, fmt.Sprintf(verb, v), "SECRET", verb)
			}
		}
	}
	require.Contains(t, cfg.String(), "h2:2")
}

// TestConfigInJSON logs a configuration and its parts as JSON, in which an enumeration is
// a word.
func TestConfigInJSON(t *testing.T) {
	cfg, err := cluster.ParseConfig("postgres://u:SECRET@h1:1,h2:2/db?session_reset=strict")
	require.NoError(t, err)
	var log strings.Builder
	slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "config", cfg, "node", cfg.Nodes[0], "settings", cfg.Settings)
	require.NotContains(t, log.String(), "SECRET")
	require.Contains(t, log.String(), `"config":"anywriter configuration of h1:1, h2:2","node":"h1:1"`)
	require.Contains(t, log.String(), `"SessionReset":"strict"`)
	text, err := json.Marshal(cfg.Settings)
	require.NoError(t, err)
	var read cluster.Settings
	require.NoError(t, json.Unmarshal(text, &read))
	require.Equal(t, cfg.Settings, read)
}

// Programs compare nodes with ==, and use them as keys of maps.
func TestNodeConfigIsComparable(t *testing.T) {
	require.True(t, reflect.TypeFor[cluster.NodeConfig]().Comparable())
	config, err := cluster.ParseConfig("postgres://app@n1,n2/bank")
	require.NoError(t, err)
	first := config.Nodes[0]
	index := map[any]int{first: 1, config.Nodes[1]: 2, cluster.NodeConfig{Name: "n3", Conn: first.Conn}: 3}
	require.Equal(t, 1, index[config.Nodes[0]])
	require.Equal(t, 3, index[cluster.NodeConfig{Name: "n3", Conn: first.Conn}])
}

// entryPoints returns each function that takes a Config. Each returns the error of the first use.
func entryPoints(t *testing.T, sim *simnode.Sim) map[string]func(cluster.Config) error {
	ping := func(pool *cluster.Cluster, err error) error {
		if err != nil {
			return err
		}
		defer pool.Close()
		return pool.Ping(t.Context())
	}
	return map[string]func(cluster.Config) error{
		"Open": func(c cluster.Config) error { return ping(cluster.Open(t.Context(), c)) },
		"InstallFence": func(c cluster.Config) error {
			c.Settings.CommitFence = "table"
			return cluster.InstallFence(t.Context(), c)
		},
		"SetNodes": func(c cluster.Config) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return openPool(t, simConfig(t, sim)).SetNodes(ctx, c)
		},
		"NewConnector": func(c cluster.Config) error {
			db := sql.OpenDB(driver.NewConnector(c))
			defer db.Close()
			return db.Ping()
		},
	}
}

func withIdleSim(t *testing.T, test func(t *testing.T, sim *simnode.Sim)) {
	synctest.Test(t, func(t *testing.T) { test(t, drivertest.StartSim(t, simnode.Config{InMemory: true})) })
}

func simConfig(t *testing.T, sim *simnode.Sim, params ...string) cluster.Config {
	config := drivertest.Config(t, drivertest.WithParams(sim.DSN(), params...))
	config.DialFunc = sim.Dial
	return config
}

func openPool(t *testing.T, config cluster.Config) *cluster.Cluster {
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func TestConnThatPgxHasNotParsedIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pgx.ConnConfig)
		want   string
	}{
		"literal": {func(c *pgx.ConnConfig) {
			*c = pgx.ConnConfig{Host: c.Host, Port: c.Port, Password: "SECRET"}
		}, "ParseConfig"},
		"literal around a parsed part": {func(c *pgx.ConnConfig) { *c = pgx.ConnConfig{Config: c.Config} }, "ParseConfig"},
		"literal inside":               {func(c *pgx.ConnConfig) { c.Config = pgconn.Config{Host: c.Host, Port: c.Port} }, "ParseConfig"},
		"nil fallback":                 {func(c *pgx.ConnConfig) { c.Fallbacks = append(c.Fallbacks, nil) }, "Fallbacks"},
	} {
		t.Run(name, func(t *testing.T) {
			withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
				for entry, use := range entryPoints(t, sim) {
					config := simConfig(t, sim)
					c.change(config.Nodes[1].Conn)
					err := use(config)
					require.ErrorContains(t, err, "Config.Nodes[1].Conn", entry)
					require.ErrorContains(t, err, c.want, entry)
					require.NotContains(t, err.Error(), "SECRET", entry)
				}
			})
		})
	}
}

func TestConnectorCopiesItsConfig(t *testing.T) {
	withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
		parsed := func() cluster.Config {
			return simConfig(t, sim, "application_name=a", "balancer=weighted", "weights=1,1,1")
		}
		for name, change := range map[string]func(cluster.Config){
			"database":  func(c cluster.Config) { c.Nodes[0].Conn.Database = "b" },
			"parameter": func(c cluster.Config) { c.Nodes[0].Conn.RuntimeParams["application_name"] = "b" },
			"node":      func(c cluster.Config) { c.Nodes[0] = cluster.NodeConfig{} },
			"weight":    func(c cluster.Config) { c.Settings.Weights[0] = -1 },
			"DSN":       func(c cluster.Config) { c.DSNs[0] = "=" },
		} {
			config := parsed()
			want := "a " + config.Nodes[0].Conn.Database
			if name == "DSN" {
				config = cluster.Config{DSNs: config.DSNs, DialFunc: sim.Dial}
			}
			db := sql.OpenDB(driver.NewConnector(config))
			change(config)
			var got string
			err := db.QueryRowContext(driver.WithNode(t.Context(), sim.Node(1).Addr()),
				"select current_setting('application_name') || ' ' || current_database()").Scan(&got)
			assert.NoError(t, err, name)
			assert.Equal(t, want, got, name)
			require.NoError(t, db.Close())
		}
	})
}

func TestPoolCopiesItsConfig(t *testing.T) {
	withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
		config := simConfig(t, sim)
		pool := openPool(t, config)
		config.Nodes[0].Conn.RuntimeParams["default_transaction_read_only"] = "on"
		require.ErrorContains(t, pool.SetNodes(t.Context(), config), "default_transaction_read_only can't be changed")
	})
}

func TestDiscoveredNodesGetNoLaterChangeOfTheConfig(t *testing.T) {
	for _, entry := range []string{"Open", "SetNodes"} {
		withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
			var listed atomic.Int32
			listed.Store(1)
			seed := func() cluster.Config {
				config := simConfig(t, sim, "application_name=a", "discover_interval=1s")
				config.Nodes = config.Nodes[:1]
				config.Discover = func(context.Context) (nodes []cluster.DiscoveredNode, _ error) {
					for i := range int(listed.Load()) {
						nodes = append(nodes, cluster.DiscoveredNode{Addr: sim.Node(i + 1).Addr()})
					}
					return nodes, nil
				}
				return config
			}
			config := seed()
			pool := openPool(t, config)
			if entry == "SetNodes" {
				config = seed()
				require.NoError(t, pool.SetNodes(t.Context(), config))
			}
			require.NoError(t, pool.WaitDiscovery(t.Context()))
			config.Nodes[0].Conn.RuntimeParams["application_name"] = "b"
			listed.Store(2)
			virtualtime.Sleep(2 * time.Second)
			var got string
			require.NoError(t, pool.QueryRow(cluster.WithNode(t.Context(), sim.Node(2).Addr()), "show application_name").Scan(&got))
			assert.Equal(t, "a", got, entry)
		})
	}
}

// The program parses the address of one server, and then writes that of another, which fails.
func TestWorkNeverGoesToTheParsedAddressOfAChangedNode(t *testing.T) {
	for name, change := range map[string]func(*cluster.NodeConfig){
		"port": func(n *cluster.NodeConfig) { n.Conn.Port = 1 },
		"host": func(n *cluster.NodeConfig) { n.Conn.Host = "other" },
		"new node": func(n *cluster.NodeConfig) {
			*n = cluster.NodeConfig{Name: n.Name, Conn: n.Conn.Copy()}
			n.Conn.Port = 1
		},
	} {
		for _, mode := range []string{"prefer", "allow"} {
			t.Run(name+"/"+mode, func(t *testing.T) {
				withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
					for entry, use := range entryPoints(t, sim) {
						config := simConfig(t, sim, "sslmode="+mode)
						config.Nodes = config.Nodes[:1]
						change(&config.Nodes[0])
						conn := config.Nodes[0].Conn
						changed := net.JoinHostPort(conn.Host, fmt.Sprint(conn.Port))
						config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
							assert.Equal(t, changed, address, entry)
							return sim.Dial(ctx, network, address)
						}
						assert.ErrorContains(t, use(config), changed, entry)
					}
				})
			})
		}
	}
}

// The program's own Config keeps the name that a node had before its address was changed.
func TestWithNodeAcceptsTheParsedNameOfAChangedNode(t *testing.T) {
	withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
		config := drivertest.Config(t, strings.Replace(sim.DSN(), sim.Node(2).Addr(), "remote:1", 1))
		tunnel := simConfig(t, sim).Nodes[1].Conn
		config.DialFunc = sim.Dial
		config.Nodes[1].Conn.Host, config.Nodes[1].Conn.Port = tunnel.Host, tunnel.Port
		pool := openPool(t, config)
		for i, name := range []string{config.Nodes[1].Name, sim.Node(2).Addr()} {
			_, err := pool.Exec(cluster.WithNode(t.Context(), name), "select 1")
			require.NoError(t, err, name)
			require.EqualValues(t, i+1, pool.Stats().Nodes[1].Picks, name)
		}
		require.NoError(t, pool.Ping(cluster.WithNode(t.Context(), config.Nodes[1].Name)))
	})
}

func TestNamesOfChangedNodes(t *testing.T) {
	withIdleSim(t, func(t *testing.T, sim *simnode.Sim) {
		config := drivertest.Config(t, "host=a,b,c,d port=1")
		config.DialFunc = sim.Dial
		config.Nodes[0].Conn.Port = 2
		config.Nodes[1].Name, config.Nodes[1].Conn.Port = "custom", 2
		config.Nodes[2].Conn.Host, config.Nodes[3].Conn.Host = "pooler", "pooler"
		var names []string
		for _, n := range openPool(t, config).Stats().Nodes {
			names = append(names, n.Addr)
		}
		require.Equal(t, []string{"a:2", "custom", "c:1", "d:1"}, names)
		require.Equal(t, "a:1", config.Nodes[0].Name, "the program's configuration is unchanged")
		require.EqualValues(t, 1, config.Nodes[0].Conn.Fallbacks[0].Port)
	})
}

func TestKeysOfPgxpool(t *testing.T) {
	for keys, want := range map[string][2]int{
		"pool_max_conns=1":                                {1, 0},
		"pool_min_conns=0":                                {0, cluster.NoMinIdle},
		"pool_min_conns=5 pool_min_idle_conns=3":          {0, 5},
		"pool_min_conns=3 pool_min_idle_conns=5":          {0, 5},
		"pool_max_conns=4 pool_min_conns=9":               {4, 4},
		"max_conns_per_node=7 pool_max_conns=4":           {7, 0},
		"pool_health_check_period=5m pool_ping_timeout=0": {0, 0},
	} {
		config, err := cluster.ParseConfig("host=a " + keys)
		require.NoError(t, err)
		require.Equal(t, want, [2]int{config.Settings.MaxConnsPerNode, config.Settings.MinIdle}, keys)
		for sent := range config.Nodes[0].Conn.RuntimeParams {
			require.NotContains(t, sent, "pool_")
		}
	}
	for key, value := range map[string]string{"pool_max_conns": "0", "pool_min_conns": "x", "pool_ping_timeout": "soon"} {
		_, err := cluster.ParseConfig("host=a " + key + "=" + value)
		require.ErrorContains(t, err, "the value of "+key)
	}
}

func TestLifetimesOfPgxpool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for keys, want := range map[string][2]bool{
		"&pool_max_conn_lifetime=2s&pool_max_conn_lifetime_jitter=1s": {true, false},
		"&pool_max_conn_idle_time=2s":                                 {false, true},
		"&pool_max_conn_lifetime=0":                                   {false, false},
	} {
		onRig(t, "&probe_interval=10s"+keys, func(t *testing.T, r *rig) {
			virtualtime.Sleep(20 * time.Second)
			stat := r.Stat()
			require.Equal(t, want, [2]bool{stat.MaxLifetimeDestroyCount() > 0, stat.MaxIdleDestroyCount() > 0}, keys)
		})
	}
}
