package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/outcome"
)

// min_idle=0 is a wish and not a field that was left out.
func TestMinIdleZero(t *testing.T) {
	for dsn, want := range map[string]int{"": 2, "?min_idle=0": 0, "?min_idle=3": 3, "?max_conns_per_node=1": 1} {
		for _, parse := range []bool{false, true} {
			config := Config{DSNs: []string{"postgres://u@h/db" + dsn}}
			if parse {
				var err error
				config, err = ParseConfig(config.DSNs...)
				require.NoError(t, err)
			}
			resolved, _, err := config.resolve()
			require.NoError(t, err)
			require.Equal(t, want, resolved.Settings.toDSN().MinIdle, "%q, parsed: %v", dsn, parse)
		}
	}
}

// everyKey gives each field of Settings another value than zero. Some have the value that the
// driver falls back on while the key is unset.
const everyKey = "postgres://u@a,b/db?balancer=zone&max_writers=1&max_lag=5s&weights=1,2&zone=x&zones=x,y&read_from=any&writer_order=listed&failover_delay=5s" +
	"&max_conns_per_node=9&min_idle=2&pool_max_conn_lifetime=5m&pool_max_conn_lifetime_jitter=1m&pool_max_conn_idle_time=2m" +
	"&acquire_timeout=1s&outage_wait=150s&probe_interval=1s&dial_timeout=10s&discover=off&discover_interval=7s&discover_query=select" +
	"&retry_max_attempts=30&retry_base=3ms&retry_cap=1s&key_queue=7&conflict_affinity=off&hedge=p95&prepare=lazy&errors=pgx" +
	"&target_session_attrs=standby&load_balance_hosts=random&pooler_statements=named&cancel_grace=50ms" +
	"&session_reset=strict&engine=postgres&commit_fence=xid&fence_table=a.b&fence_owner=o&fence_resolve_timeout=2s"

func resolvedSettings(t *testing.T, config Config) Settings {
	t.Helper()
	resolved, _, err := config.resolve()
	require.NoError(t, err)
	return resolved.Settings
}

func parseEveryKey(t *testing.T) Config {
	t.Helper()
	config, err := ParseConfig(everyKey)
	require.NoError(t, err)
	return config
}

func TestReplacedSettingsKeepTheKeys(t *testing.T) {
	parsed, few := parseEveryKey(t), Settings{MaxConnsPerNode: 8}
	want := parsed.Settings
	want.MaxConnsPerNode = 8
	assert.Equal(t, want, resolvedSettings(t, Config{DSNs: parsed.DSNs, Settings: few}), "DSNs")
	assert.Equal(t, want, resolvedSettings(t, Config{DSNs: parsed.DSNs, Nodes: parsed.Nodes, Settings: few}), "DSNs and Nodes")

	parsed.Settings = few
	want.MaxWriters, want.MaxLag, want.SessionReset = 0, 0, ResetAuto
	assert.Equal(t, want, resolvedSettings(t, parsed), "ParseConfig")
}

// A program that doesn't know the field must not turn the delay off by accident.
func TestZeroFailoverDelayNeedsItsName(t *testing.T) {
	const name = "postgres://u@a,b/db"
	for _, c := range []struct {
		keys     string
		settings Settings
		want     time.Duration
	}{
		{"", Settings{MaxConnsPerNode: 8}, 3 * time.Second},
		{"", Settings{FailoverDelay: NoFailoverDelay}, 0},
		{"?failover_delay=0", Settings{MaxConnsPerNode: 8}, 0},
		{"?failover_delay=0", Settings{FailoverDelay: time.Second}, time.Second},
	} {
		assert.Equal(t, c.want, resolvedSettings(t, Config{DSNs: []string{name + c.keys}, Settings: c.settings}).toDSN().FailoverDelay, "%+v", c)
		parsed, err := ParseConfig(name + c.keys)
		require.NoError(t, err)
		parsed.Settings = c.settings
		assert.Equal(t, c.want, resolvedSettings(t, parsed).toDSN().FailoverDelay, "after ParseConfig: %+v", c)
	}
}

// keysWithoutDefault are the fields that keep the value of the data source name if they are zero.
var keysWithoutDefault = []string{
	"Balancer", "WriterOrder", "FailoverDelay", "MaxConnsPerNode", "MinIdle", "AcquireTimeout", "DialTimeout", "RetryMaxAttempts", "FenceResolveTimeout",
	"OutageWait",
}

// A field that is cleared after ParseConfig stays so if zero is valid.
func TestClearedSetting(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Settings]()) {
		t.Run(field.Name, func(t *testing.T) {
			config := parseEveryKey(t)
			if field.Name == "RequireReadWrite" { // its key has another value in everyKey
				config, _ = ParseConfig("host=a target_session_attrs=read-write")
			}
			want := config.Settings
			value := reflect.ValueOf(&config.Settings).Elem().FieldByIndex(field.Index)
			require.False(t, value.IsZero(), "add the field's key to everyKey")
			value.SetZero()
			if field.Name == "Zone" || field.Name == "Zones" {
				config.Settings.Balancer = "p2c"
			}
			zeroIsUnset := slices.Contains(keysWithoutDefault, field.Name)
			if config.Settings.toDSN().Validate() == nil && !zeroIsUnset {
				want = config.Settings
			}
			require.Equal(t, want, resolvedSettings(t, config))
		})
	}
}

// InstallFence resolves a configuration, and Open then resolves the result.
func TestResolvedConfigResolvesToItself(t *testing.T) {
	for _, name := range []string{everyKey, "postgres://u@h/db?min_idle=0", "host=a target_session_attrs=prefer-standby"} {
		once, _, err := Config{DSNs: []string{name}}.resolve()
		require.NoError(t, err)
		require.Equal(t, once.Settings, resolvedSettings(t, once))
	}
}

func TestNodesWithoutNameHaveTheDefaults(t *testing.T) {
	nodes := parseEveryKey(t).Nodes
	require.Equal(t, settingsFromDSN(dsn.DefaultSettings()), resolvedSettings(t, Config{Nodes: nodes}))
}

// The public enumerations are converted to and from the internal ones by their numbers.
func TestEnumerationsMatchTheInternalOnes(t *testing.T) {
	for public, internal := range map[fmt.Stringer]fmt.Stringer{
		ResetAuto: dsn.ResetAuto, ResetStrict: dsn.ResetStrict, ResetOff: dsn.ResetOff,
		Unknown: outcome.Unknown, NotSent: outcome.NotSent, DefinitelyAborted: outcome.DefinitelyAborted,
		CommitSent: outcome.CommitSent, Committed: outcome.Committed,
		RoleUnknown: role.Unknown, RoleWriter: role.Writer, RoleReadOnly: role.ReadOnly, RoleSuperseded: role.Superseded,
	} {
		require.EqualValues(t, internal, public)
		require.Equal(t, internal.String(), public.String())
	}
}

// Every field of Settings must survive overlay and the conversions to and from dsn.Settings.
func TestEverySettingReachesTheInternalPackages(t *testing.T) {
	var settings Settings
	fields := reflect.ValueOf(&settings).Elem()
	require.Equal(t, reflect.TypeFor[dsn.Settings]().NumField()-1, fields.NumField(), "all but the record of the keys that are set")
	for i := range fields.NumField() {
		switch field := fields.Field(i); field.Kind() {
		case reflect.String:
			field.SetString(fmt.Sprint(i))
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), i, i))
		default:
			field.Set(reflect.ValueOf(100 - i).Convert(field.Type()))
		}
	}
	require.Equal(t, settings, settingsFromDSN(*overlay(Settings{}, settings).toDSN()))
}

// A key whose absence has a meaning is set by any value, also by the one that the driver falls back on.
func TestFieldWithTheFallbackValueSetsItsKey(t *testing.T) {
	const name = "postgres://u@a,b/db?"
	for key, settings := range map[string]Settings{
		"balancer=p2c":             {Balancer: "p2c"},
		"failover_delay=3s":        {FailoverDelay: 3 * time.Second},
		"max_conns_per_node=16":    {MaxConnsPerNode: 16},
		"min_idle=2":               {MinIdle: 2},
		"acquire_timeout=1s":       {AcquireTimeout: time.Second},
		"outage_wait=150s":         {OutageWait: 150 * time.Second},
		"dial_timeout=10s":         {DialTimeout: 10 * time.Second},
		"retry_max_attempts=30":    {RetryMaxAttempts: 30},
		"fence_resolve_timeout=2s": {FenceResolveTimeout: 2 * time.Second},
	} {
		t.Run(key, func(t *testing.T) {
			byKey, err := dsn.Parse(name + key)
			require.NoError(t, err)
			require.NotEqual(t, dsn.DefaultSettings(), byKey.Settings)
			parsed, err := ParseConfig(name)
			require.NoError(t, err)
			parsed.Settings = overlay(parsed.Settings, settings)
			assert.Equal(t, byKey.Settings, *resolvedSettings(t, parsed).toDSN(), "after ParseConfig")
			assert.Equal(t, byKey.Settings, *resolvedSettings(t, Config{DSNs: []string{name}, Settings: settings}).toDSN())
		})
	}
}
