package cluster_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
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

func TestKeysOfPgxpool(t *testing.T) {
	for keys, want := range map[string][2]int{
		"pool_max_conns=1":                                {1, 1},
		"pool_min_conns=0":                                {16, 0},
		"pool_min_conns=5 pool_min_idle_conns=3":          {16, 5},
		"pool_min_conns=3 pool_min_idle_conns=5":          {16, 5},
		"pool_max_conns=4 pool_min_conns=9":               {4, 4},
		"max_conns_per_node=7 pool_max_conns=4":           {7, 2},
		"pool_health_check_period=5m pool_ping_timeout=0": {16, 2},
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
