package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/internal/engine"
)

// Resolver looks names up, like *net.Resolver. It must be safe for concurrent use.
type Resolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
	LookupSRV(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)
}

// dnsSource lists the addresses or SRV targets of the seeds.
type dnsSource struct {
	resolver Resolver
	last     map[string][]Node // last has each seed's previous nodes, which are used if its lookup fails.
}

// list fails only if the lookups of all seeds do. A seed that no longer exists has no
// nodes; after any other failure it keeps those that it had.
func (s *dnsSource) list(ctx context.Context, seeds Seeds, _ bool) (answer, error) {
	found, errs := callAll(ctx, len(seeds.Nodes), seeds.Settings.DialTimeout, func(ctx context.Context, i int) ([]Node, error) {
		return s.lookup(ctx, seeds.entry(i))
	})
	var out []entry
	answered, last := false, make(map[string][]Node)
	for i, seed := range seeds.Nodes {
		answered = answered || errs[i] == nil
		if errs[i] != nil && !noSuchName(errs[i]) {
			if found[i] = s.last[seed.Name]; found[i] == nil && !seeds.isService(seed) {
				out = append(out, seeds.entry(i))
			}
		}
		part, err := Seeds{Nodes: seeds.Nodes[i : i+1], resolved: !seeds.isService(seed)}.newEntries(found[i])
		if err != nil {
			return answer{}, fmt.Errorf("%s: %w", seed.Conn.Host, err)
		}
		for k := range part {
			if !seeds.isService(seed) {
				part[k].Position = i + 1
			}
		}
		out, last[seed.Name] = append(out, part...), found[i]
	}
	if !answered {
		return answer{}, errs[0]
	}
	s.last = last
	return answer{list: out}, nil
}

// lookup returns the nodes behind one seed.
func (s *dnsSource) lookup(ctx context.Context, seed entry) ([]Node, error) {
	host := seed.Conn.Host
	if domain, ok := serviceDomain(host); ok {
		records, err := reach.Lookup(ctx, host, s.lookupService)
		return targets(seed, domain, records), err
	}
	hosts := []string{host}
	// An engine that is recognised by its host name also needs that name for the login.
	if _, err := netip.ParseAddr(host); err != nil && engine.ExpectLogin(host, seed.Conn.RuntimeParams).Name == "" {
		if hosts, err = reach.Lookup(ctx, host, seed.Conn.LookupFunc); err != nil {
			return nil, err
		}
	}
	out := make([]Node, len(hosts))
	for i, addr := range hosts {
		out[i] = Node{Addr: addr, Zone: seed.Zone, Weight: seed.Weight, ServerName: seed.ServerName()}
	}
	return out, nil
}

func (s *dnsSource) lookupService(ctx context.Context, name string) ([]*net.SRV, error) {
	_, records, err := s.resolver.LookupSRV(ctx, "", "", name)
	return records, err
}

// serviceDomain returns the domain of a name of the form _service._tcp.domain (RFC 2782).
func serviceDomain(host string) (string, bool) {
	labels := strings.SplitN(strings.ToLower(strings.TrimSuffix(host, ".")), ".", 3)
	if len(labels) < 3 || !strings.HasPrefix(labels[0], "_") || !strings.HasPrefix(labels[1], "_") {
		return "", false
	}
	return labels[2], true
}

// targets returns the nodes of SRV records. A forged record could name any host with a
// valid certificate, so a target outside the domain must have one for the domain.
func targets(seed entry, domain string, records []*net.SRV) []Node {
	maxRecordWeight := maxWeight
	for _, r := range records {
		maxRecordWeight = max(maxRecordWeight, int(r.Weight))
	}
	verified := seed.VerifiesName() && seed.ServerName() == seed.Conn.Host
	var out []Node
	for _, r := range records {
		host := strings.ToLower(strings.TrimSuffix(r.Target, "."))
		if host == "" {
			continue // "." says that there is no such service
		}
		n := Node{
			Addr: net.JoinHostPort(host, fmt.Sprint(r.Port)), Zone: seed.Zone,
			Weight: cmp.Or(int(r.Weight)*maxWeight/maxRecordWeight, 1), Priority: int(r.Priority),
		}
		if verified && !strings.HasSuffix(host, "."+domain) {
			n.ServerName = domain
		}
		out = append(out, n)
	}
	return out
}

// maxMisses is the number of answers after which the addresses of a target that is gone are
// forgotten: two to confirm a new list, and one for its nodes to join.
const maxMisses = 3

// targetCache keeps the addresses of the SRV targets that have been dialed. Like the node of
// an A record, a target then needs no DNS for a new connection. The zero value is ready for
// use, and it is safe for concurrent use.
type targetCache struct {
	known sync.Map // known maps each host to its cachedTarget.
}

type cachedTarget struct {
	host   string
	lookup pgconn.LookupFunc
	addrs  []string
	misses int // misses counts consecutive answers in which the host wasn't listed or didn't exist.
}

// install returns a copy of seeds whose SRV targets are looked up through the cache.
func (c *targetCache) install(seeds Seeds) Seeds {
	seeds.Nodes = slices.Clone(seeds.Nodes)
	for i, seed := range seeds.Nodes {
		if !seeds.isService(seed) {
			continue
		}
		seeds.Nodes[i].Conn = seed.Conn.Copy()
		seeds.Nodes[i].Conn.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
			if target, ok := c.known.Load(host); ok {
				return slices.Clone(target.(cachedTarget).addrs), nil
			}
			addrs, err := seed.Conn.LookupFunc(ctx, host)
			if err == nil && len(addrs) > 0 {
				c.known.Store(host, cachedTarget{host: host, lookup: seed.Conn.LookupFunc, addrs: slices.Clone(addrs)})
			}
			return addrs, err
		}
	}
	return seeds
}

// refresh looks the known targets up again. list is empty if the SRV lookup gave nothing,
// and then no target is forgotten.
func (c *targetCache) refresh(ctx context.Context, list []entry, limit time.Duration) {
	var known []cachedTarget
	for _, target := range c.known.Range {
		known = append(known, target.(cachedTarget))
	}
	found, errs := callAll(ctx, len(known), limit, func(ctx context.Context, i int) ([]string, error) {
		return reach.Lookup(ctx, known[i].host, known[i].lookup)
	})
	for i, target := range known {
		if errs[i] == nil && len(found[i]) > 0 {
			target.addrs = found[i]
		}
		if !noSuchName(errs[i]) && slices.ContainsFunc(list, func(e entry) bool { return e.Conn.Host == target.host }) {
			target.misses = 0
		} else if len(list) > 0 {
			target.misses++
		}
		if target.misses < maxMisses {
			c.known.Store(target.host, target)
		} else {
			c.known.Delete(target.host)
		}
	}
}

func noSuchName(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}
