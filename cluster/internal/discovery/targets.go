package discovery

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// maxMisses is the number of answers after which the addresses of a target that is gone are
// forgotten: two to believe a new list, and one for its nodes to join.
const maxMisses = 3

// targetCache keeps the addresses of the SRV targets that have been dialed. Like the node of
// an A record, a target then needs no DNS for a new connection. The zero value is ready for
// use, and it is safe for concurrent use.
type targetCache struct {
	mu    sync.Mutex
	known map[string]cachedTarget // by host
}

type cachedTarget struct {
	lookup pgconn.LookupFunc
	addrs  []string
	misses int // answers in a row at which it wasn't listed, or its name didn't exist
}

// serve returns seeds whose targets use the cache.
func (c *targetCache) serve(seeds Seeds) Seeds {
	seeds.Nodes = slices.Clone(seeds.Nodes)
	for i, seed := range seeds.Nodes {
		if seeds.isService(seed) {
			seeds.Nodes[i].Conn = seed.Conn.Copy()
			seeds.Nodes[i].Conn.LookupFunc = c.cached(seed.Conn.LookupFunc)
		}
	}
	return seeds
}

// cached returns a function that calls lookup only for hosts that aren't known.
func (c *targetCache) cached(lookup pgconn.LookupFunc) pgconn.LookupFunc {
	return func(ctx context.Context, host string) ([]string, error) {
		if target, ok := c.snapshot()[host]; ok {
			return slices.Clone(target.addrs), nil
		}
		addrs, err := lookup(ctx, host)
		if err == nil && len(addrs) > 0 {
			c.update(host, cachedTarget{lookup: lookup, addrs: slices.Clone(addrs)})
		}
		return addrs, err
	}
}

// refresh looks the known targets up again. list is empty if the SRV lookup gave nothing,
// and then no target is forgotten.
func (c *targetCache) refresh(ctx context.Context, list []entry, limit time.Duration) {
	known := c.snapshot()
	hosts := slices.Collect(maps.Keys(known))
	found, errs := askAll(ctx, len(hosts), limit, func(ctx context.Context, i int) ([]string, error) {
		return known[hosts[i]].lookup(ctx, hosts[i])
	})
	for i, host := range hosts {
		target := known[host]
		if errs[i] == nil && len(found[i]) > 0 {
			target.addrs = found[i]
		}
		if !noSuchName(errs[i]) && slices.ContainsFunc(list, func(e entry) bool { return e.Conn.Host == host }) {
			target.misses = 0
		} else if len(list) > 0 {
			target.misses++
		}
		c.update(host, target)
	}
}

func (c *targetCache) snapshot() map[string]cachedTarget {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.known)
}

// update stores a target, or removes it if it has been missed too often.
func (c *targetCache) update(host string, target cachedTarget) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case target.misses >= maxMisses:
		delete(c.known, host)
	case c.known == nil:
		c.known = map[string]cachedTarget{host: target}
	default:
		c.known[host] = target
	}
}

func noSuchName(err error) bool {
	var failure *net.DNSError
	return errors.As(err, &failure) && failure.IsNotFound
}
