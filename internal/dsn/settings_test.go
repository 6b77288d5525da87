package dsn

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSettingsOfOtherEnginesReachTheServer(t *testing.T) {
	clearEnv(t)
	for _, key := range []string{
		"results_buffer_size", "default_transaction_use_follower_reads", "serial_normalization", "optimizer_use_forecasts",
		"experimental_enable_temp_tables", "yb_read_from_followers", "YB_follower_read_staleness_ms", "ysql_session_max_batch_size",
		"retry_max_backoff",
	} {
		for _, name := range []string{"host=a " + key + "=1", "postgres://u:p@a/db?" + key + "=1"} {
			if c, err := Parse(name); assert.NoError(t, err, name) {
				assert.Equal(t, "1", c.Nodes[0].Conn.RuntimeParams[key], name)
			}
		}
	}
}

func TestKeysThatOnlyResembleSettings(t *testing.T) {
	clearEnv(t)
	for name, want := range map[string]string{
		"host=a yb_servers_refresh_interval=5": "use discover_interval", // of YugabyteDB's own drivers
		"host=a result_buffer_size=1":          "unknown key",
		"host=a yb_=1":                         "unknown key",
	} {
		_, err := Parse(name)
		assert.ErrorContains(t, err, want, name)
	}
}
