package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/anywriter/anywriter/cluster/internal/discovery"
	"github.com/anywriter/anywriter/internal/dsn"
)

// DiscoveredNode is an element of the answer of Config.Discover. Addr is host:port, or a
// host alone; Zone, Weight, Priority and ServerName are optional. See docs/discovery.md.
type DiscoveredNode = discovery.Node

// Resolver looks names up. *net.Resolver implements it.
type Resolver = discovery.Resolver

// DiscoveryStats says when the list of nodes was last received (Answered), how many
// requests for it have failed (Failures), and why the last one has, if it has (Error).
type DiscoveryStats = discovery.Stats

// WaitDiscovery waits until the first request for the list of nodes has had its effect, or
// has failed. It returns the error of the latest request. Operations don't need it; it
// is for programs that look at Stats or use WithNode right after Open. Without discovery
// it returns nil at once.
func (c *Cluster) WaitDiscovery(ctx context.Context) error {
	if c.discovery == nil {
		return nil
	}
	return c.discovery.Wait(ctx)
}

// resolveDiscovery applies Discover and Resolver to the settings and nodes, and checks them.
func (c *Config) resolveDiscovery() error {
	switch how := c.Settings.Discover; {
	case c.Discover == nil && how == dsn.DiscoverByFunc:
		return errors.New("anywriter: discover=func needs Config.Discover")
	case c.Discover != nil && c.Settings.Discovers() && how != dsn.DiscoverByFunc:
		return fmt.Errorf("anywriter: Config.Discover is set together with discover=%s: use one of them", how)
	case c.Discover != nil:
		c.Settings.Discover = dsn.DiscoverByFunc
	}
	if c.Resolver != nil {
		c.Nodes = slices.Clone(c.Nodes)
		for i := range c.Nodes {
			c.Nodes[i].Conn = c.Nodes[i].Conn.Copy()
			c.Nodes[i].Conn.LookupFunc = lookupWith(c.Resolver)
		}
	}
	return c.seeds().Check()
}

// lookupWith asks a resolver for names only. pgx looks IP addresses up, too.
func lookupWith(r Resolver) func(context.Context, string) ([]string, error) {
	return func(ctx context.Context, host string) ([]string, error) {
		if _, err := netip.ParseAddr(host); err == nil {
			return []string{host}, nil
		}
		return r.LookupHost(ctx, host)
	}
}

func (c *Config) seeds() discovery.Seeds {
	return discovery.Seeds{Nodes: c.Nodes, Settings: c.Settings}
}

// startDiscovery starts discovery if it is configured. It ends with the topology.
func (c *Cluster) startDiscovery() {
	if c.settings.Discovers() {
		c.discovery = discovery.Start(c.topology, discovery.Config{
			Seeds: c.config.seeds(), Func: c.config.Discover, Resolver: c.config.Resolver, Warn: c.events.Warn,
		})
	}
}
