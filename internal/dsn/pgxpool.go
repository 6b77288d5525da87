package dsn

import (
	"errors"
	"strings"
	"time"
)

// forever stands for no limit. Twice as much still fits in a Duration.
const forever = 100 * 365 * 24 * time.Hour

// pgxpoolKeys holds the keys of pgxpool. They are read before the driver's own, which
// override them.
func pgxpoolKeys() []Key {
	// Probes do the work of pgxpool's checks. Its usual period of a minute, taken as
	// probe_interval, would delay failovers.
	unused := func(*Settings) *time.Duration { return new(time.Duration) }
	return []Key{
		withSetFlag(intKey("pool_max_conns", 0, 1, 10000, func(s *Settings) *int { return &s.MaxConnsPerNode }),
			func(s *Settings) *bool { return &s.explicit.maxConnsPerNode }),
		intKey("pool_min_conns", 0, 0, 10000, func(s *Settings) *int { return &s.MinIdle }),
		intKey("pool_min_idle_conns", 0, 0, 10000, func(s *Settings) *int { return &s.MinIdle }),
		limitKey("pool_max_conn_lifetime", forever, func(s *Settings) *time.Duration { return &s.MaxConnLifetime }),
		limitKey("pool_max_conn_lifetime_jitter", time.Nanosecond, func(s *Settings) *time.Duration { return &s.MaxConnLifetimeJitter }),
		limitKey("pool_max_conn_idle_time", time.Nanosecond, func(s *Settings) *time.Duration { return &s.MaxConnIdleTime }),
		limitKey("pool_health_check_period", 0, unused),
		limitKey("pool_ping_timeout", 0, unused),
	}
}

// limitKey describes a duration of pgxpool. In Settings zero means the default, so zero
// and less are stored as ifZero.
func limitKey(name string, ifZero time.Duration, field func(*Settings) *time.Duration) Key {
	k := durationKey(name, 0, 0, forever, field)
	k.set = func(s *Settings, v string) bool {
		d, ok := parseDuration(v)
		if d <= 0 {
			d = ifZero
		}
		*field(s) = min(d, forever)
		return ok
	}
	return k
}

// applyPgxpool sets what pgxpool's keys say. Of its two minimums the larger counts.
func (b *builder) applyPgxpool(s *Settings) error {
	least := 0
	for _, k := range pgxpoolKeys() {
		value, found := b.given[k.Name]
		if !found {
			continue
		}
		if !k.set(s, value) || !k.valid(s) {
			return k.notAllowed(s)
		}
		s.explicit.minIdle = s.explicit.minIdle || strings.HasPrefix(k.Name, "pool_min_")
		if k.Name == "pool_min_conns" {
			least = s.MinIdle
		}
	}
	s.MinIdle = max(s.MinIdle, least)
	return nil
}

// checkLifetimes checks the values that were set in code.
func (s Settings) checkLifetimes() error {
	for _, d := range []time.Duration{s.MaxConnLifetime, s.MaxConnLifetimeJitter, s.MaxConnIdleTime} {
		if d < 0 || d > forever {
			return errors.New("dsn: MaxConnLifetime, MaxConnLifetimeJitter and MaxConnIdleTime must be from 0 to 100 years")
		}
	}
	return nil
}
