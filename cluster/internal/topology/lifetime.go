package topology

import (
	"cmp"
	"time"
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

// connLifetime returns the age at which the prober's connection is replaced.
func (n *Node) connLifetime() time.Duration {
	if limit := time.Duration(n.topology.connAgeLimit.Load()); limit != 0 {
		return min(max(limit, minProberAgeLimit), n.configuredLifetime())
	}
	return n.configuredLifetime()
}

// openedAt returns when the connection's login ended, by the topology's clock.
func (c *Conn) openedAt() int64 { return c.Node.topology.clock.At(c.connectedAt) }
