package cluster_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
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
