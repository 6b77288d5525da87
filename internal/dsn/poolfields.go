package dsn

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"time"
)

// PoolFields are the fields of pgxpool's configuration that stand for pgxpoolKeys.
type PoolFields struct {
	MaxConns, MinConns, MinIdleConns       int32
	MaxConnLifetime, MaxConnLifetimeJitter time.Duration
	MaxConnIdleTime, HealthCheckPeriod     time.Duration
}

// The values that apply while a key of pgxpool is unset. They are pgxpool's defaults.
const (
	DefaultConnLifetime      = time.Hour
	DefaultConnIdleTime      = 30 * time.Minute
	defaultHealthCheckPeriod = time.Minute
)

// minIdleTimeField is the least value of the field MaxConnIdleTime that is taken literally. A lower one is
// usually an option that the program has left unset, or a number without its unit. It does no harm with
// pgx, which applies the idle time only in its health check, so it counts as that check's period.
const minIdleTimeField = time.Millisecond

// DefaultJitter returns the jitter that applies to a lifetime while its key is unset.
func DefaultJitter(lifetime time.Duration) time.Duration { return lifetime / 5 }

// PoolFields returns the values that apply. A duration of zero means what it means in the key.
func (c *Config) PoolFields() PoolFields {
	written := func(key string, ifUnset time.Duration) time.Duration {
		if d, ok := parseDuration(c.given[key]); ok {
			return d
		}
		return ifUnset
	}
	f := PoolFields{
		MaxConns:          int32(c.Settings.MaxConnsPerNode),
		MaxConnLifetime:   written("pool_max_conn_lifetime", DefaultConnLifetime),
		MaxConnIdleTime:   written("pool_max_conn_idle_time", DefaultConnIdleTime),
		HealthCheckPeriod: written("pool_health_check_period", defaultHealthCheckPeriod),
	}
	f.MaxConnLifetimeJitter = written("pool_max_conn_lifetime_jitter", DefaultJitter(max(f.MaxConnLifetime, 0)))

	minIdle, overridden := c.given["min_idle"]
	f.MinIdleConns = parseCount(cmp.Or(minIdle, c.given["pool_min_idle_conns"]))
	if !overridden {
		f.MinConns = parseCount(c.given["pool_min_conns"])
	}
	return f
}

// parseCount returns the value of a key that Parse has checked, or 0 for an omitted one.
func parseCount(value string) int32 {
	n, _ := strconv.Atoi(value)
	return int32(n)
}

// SettingsWith returns the settings of a name that also has the key of each field that differs from
// c.PoolFields. Such a field overrides the driver's own key too.
func (c *Config) SettingsWith(f PoolFields) (Settings, error) {
	parsed, b := c.PoolFields(), builder{given: maps.Clone(c.given)}
	idleTimeLooksUnset := f.MaxConnIdleTime != parsed.MaxConnIdleTime && f.MaxConnIdleTime < minIdleTimeField
	if idleTimeLooksUnset {
		f.MaxConnIdleTime = defaultHealthCheckPeriod
	}
	minimumChanged := f.MinConns != parsed.MinConns || f.MinIdleConns != parsed.MinIdleConns
	fields := map[string]struct {
		name, overrides string
		value           any
		changed         bool
	}{
		"pool_max_conns":                {"MaxConns", "max_conns_per_node", f.MaxConns, f.MaxConns != parsed.MaxConns},
		"pool_min_conns":                {"MinConns", "min_idle", f.MinConns, minimumChanged},
		"pool_min_idle_conns":           {"MinIdleConns", "min_idle", f.MinIdleConns, minimumChanged},
		"pool_max_conn_lifetime":        {"MaxConnLifetime", "", f.MaxConnLifetime, f.MaxConnLifetime != parsed.MaxConnLifetime},
		"pool_max_conn_lifetime_jitter": {"MaxConnLifetimeJitter", "", f.MaxConnLifetimeJitter, f.MaxConnLifetimeJitter != parsed.MaxConnLifetimeJitter},
		"pool_max_conn_idle_time":       {"MaxConnIdleTime", "", f.MaxConnIdleTime, f.MaxConnIdleTime != parsed.MaxConnIdleTime},
	}
	for _, k := range pgxpoolKeys() {
		field := fields[k.Name]
		if !field.changed {
			continue
		}
		value := fmt.Sprint(field.value)
		if s := new(Settings); !k.set(s, value) || !k.valid(s) {
			return Settings{}, fmt.Errorf("anywriter: Config.%s must be from %s, got %s", field.name, k.Range, value)
		}
		b.given[k.Name] = value
		delete(b.given, field.overrides)
	}
	return b.settings()
}
