package differential_test

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// footprint counts one instance's dials, and knows its open connections.
type footprint struct {
	mu    sync.Mutex
	dials int
	open  []*countedConn
}

// countedConn is a connection that leaves its footprint when the client closes it.
type countedConn struct {
	net.Conn
	footprint *footprint
	addr      string
	openedAt  time.Time
}

func (c *countedConn) Close() error {
	f := c.footprint
	f.mu.Lock()
	f.open = slices.DeleteFunc(f.open, func(other *countedConn) bool { return other == c })
	f.mu.Unlock()
	return c.Conn.Close()
}

// record takes the result of a dial.
func (f *footprint) record(addr string, conn net.Conn, err error) (net.Conn, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dials++; err != nil {
		return nil, err
	}
	c := &countedConn{Conn: conn, footprint: f, addr: addr, openedAt: time.Now()}
	f.open = append(f.open, c)
	return c, nil
}

// steadyAge is the age at which a connection is neither a check, nor a surplus that is about to be closed.
const steadyAge = 8 * time.Second

// steadySessions returns the greatest number of such connections to one server.
func (f *footprint) steadySessions() (most int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	counts := map[string]int{}
	for _, c := range f.open {
		if time.Since(c.openedAt) >= steadyAge {
			counts[c.addr]++
			most = max(most, counts[c.addr])
		}
	}
	return most
}

// checkSessions checks the bound on the sessions of a sql.DB at the end of a call. That of a cluster.Cluster is
// its max_conns_per_node, which so few workers can't reach.
func (o *serviceOracle) checkSessions(c *instanceCall) {
	in := o.service.instances[c.instance]
	const proberSessions = 1 // each writer has a peer that could take its work
	bound := min(in.workers, cmp.Or(in.program.maxOpen, in.workers)) + proberSessions
	// A connection that an incident has left silent may stay until the incident ends.
	disturbed := slices.ContainsFunc(o.service.incidents, func(i incident) bool {
		return i.hits(in) && period{i.from, i.to + steadyAge}.contains(c.to)
	})
	if in.databaseSQL && !disturbed && c.sessions > bound {
		o.fail("more sessions than handles", c.to, fmt.Sprintf("%d on one server after %v", c.sessions, c))
	}
}
