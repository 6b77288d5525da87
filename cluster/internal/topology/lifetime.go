package topology

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/cluster/engine"
)

const (
	// defaultConnLifetime is the age at which a connection is closed once it is idle.
	defaultConnLifetime = time.Hour
	// minProberAgeLimit keeps a tiny age limit from adding a login to every probe.
	minProberAgeLimit = time.Second
)

// LimitConnAge retires each connection before it reaches an age, including those that are open.
// A connection in use is closed when it is released. 0 removes the limit; the lifetime of the
// settings always applies.
func (t *Topology) LimitConnAge(limit time.Duration) { t.connAgeLimit.Store(int64(limit)) }

// configuredLifetime returns the lifetime of the settings, or the engine's if that is shorter.
func (n *Node) configuredLifetime() time.Duration {
	return n.Profile().ConnLifetime(cmp.Or(n.topology.settings.MaxConnLifetime, defaultConnLifetime))
}

// poolLifetime returns the lifetime of a pool's connections to an engine, and the jitter that
// keeps connections that were opened together from being closed together.
func (t *Topology) poolLifetime(profile *engine.Profile) (lifetime, jitter time.Duration) {
	lifetime = profile.ConnLifetime(cmp.Or(t.settings.MaxConnLifetime, defaultConnLifetime))
	jitter = cmp.Or(t.settings.MaxConnLifetimeJitter, lifetime/5)
	if profile.SessionLife != 0 {
		jitter = min(jitter, lifetime/5) // ConnLifetime leaves no room for more
	}
	return lifetime, jitter
}

// followEngine applies an engine's limits on the age and the idle time of connections. The pool
// starts before the engine is known.
func (n *Node) followEngine(profile *engine.Profile) {
	if profile.SessionLife != 0 {
		n.pool.SetMaxConnLifetime(n.topology.poolLifetime(profile))
	}
	if profile.IdleTimeout != 0 {
		n.topology.idle.setEngineTimeout(profile.IdleTimeout)
	}
}

// connLifetime returns the age at which the prober's connection is replaced.
func (n *Node) connLifetime() time.Duration {
	if limit := time.Duration(n.topology.connAgeLimit.Load()); limit != 0 {
		return min(max(limit, minProberAgeLimit), n.configuredLifetime())
	}
	return n.configuredLifetime()
}

// openedAt returns when the connection's login ended, by the topology's clock.
func (c *Conn) openedAt() int64 { return c.Node.topology.clock.At(c.connectedAt) }
