package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/engine"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
)

// identify asks a server for its engine and its identity. If the server refuses the
// question its identity stays unknown; an error means that the connection can't be
// used. If the session's process ID isn't that of the login, it notes the node as a pooler.
func (n *Node) identify(ctx context.Context, conn *pgconn.PgConn) (engine.Profile, identity, error) {
	profile, named := engine.Detect(conn.ParameterStatus, n.config.Host), n.topology.named
	if named != nil {
		profile = *named
	}
	id := identity{engine: profile.Name}
	if profile.Identity == "" {
		id.cluster = conn.ParameterStatus(profile.ClusterParameter)
		id.node = conn.ParameterStatus(profile.NodeParameter)
		return profile, id, nil
	}
	question := profile.Identity
	if profile.Processes {
		question = "select *, pg_catalog.pg_backend_pid() from (" + question + ") i"
	}
	res := conn.ExecParams(ctx, question, nil, nil, nil, nil).Read()
	if res.Err != nil {
		if _, pgErr := pgerr.Facts(res.Err); pgErr != nil && !conn.IsClosed() {
			return profile, id, nil // not allowed to ask
		}
		return profile, id, res.Err
	}
	if len(res.Rows) == 1 && len(res.Rows[0]) >= 3 {
		if row := res.Rows[0]; len(row) > 3 && string(row[3]) != fmt.Sprint(conn.PID()) {
			n.pooler.Store(true)
		}
		id.cluster, id.node = string(res.Rows[0][0]), string(res.Rows[0][1])
		if refined := profile.Refine(string(res.Rows[0][2])); named == nil && refined.Name != profile.Name {
			// Each server of a mesh is a PostgreSQL cluster of its own.
			profile, id.engine, id.cluster = refined, refined.Name, ""
		}
	}
	return profile, id, nil
}

// verify refuses a new connection that leads to another cluster than the prober's, as it does
// after a change of the name service or of a proxy. The servers of a name with several addresses
// are examined at the login. A pooler isn't asked: a new connection may have no server yet.
func (n *Node) verify(ctx context.Context, conn *pgconn.PgConn) error {
	if stranger := n.stranger.Load(); stranger != nil {
		return n.topology.mismatchError(*stranger)
	}
	if n.ClusterID() == "" || n.topology.mixed || n.servers.Several() || n.pooled(conn.PID()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.prober.config.ConnectTimeout)
	defer cancel()
	_, id, err := n.identify(ctx, conn)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnserved, err)
	}
	known := n.ClusterID()
	if id.cluster == "" || known == "" || id.cluster == known {
		n.astray.Store(nil)
		return nil
	}
	astray := &astrayError{
		mismatch: n.topology.mismatchError(Mismatch{NodeA: n.addr, ClusterA: known, NodeB: n.addr + " on new connections", ClusterB: id.cluster}),
		found:    n.topology.clock.Nanos(),
	}
	if n.astray.Swap(astray) == nil {
		n.topology.events.Warn(astray.Error())
	}
	return astray
}

// follow gives up the connections of a node whose prober has found another cluster than before.
func (p *prober) follow(id identity) {
	n, was := p.node, p.cluster
	p.cluster = cmp.Or(id.cluster, was)
	if was == "" || was == p.cluster || n.topology.mixed {
		return
	}
	n.astray.Store(nil)
	n.reset()
	n.topology.events.Warn(fmt.Sprintf("node %s now belongs to cluster %s, not to %s; its connections are replaced", n.addr, p.cluster, was))
}

// meet compares what a server says about itself with what the others said. An
// error means that the node doesn't belong here and must not be used.
func (t *Topology) meet(n *Node, id identity) error {
	if n.servers.Several() {
		id.node = "" // it is the identity of only one of the servers
	}
	t.identities.Lock()
	duplicate, stranger := t.compare(n, id)
	n.known = id
	if stranger != nil {
		n.known = identity{} // it says nothing about the cluster
	}
	old, was := n.duplicateOf.Swap(duplicate), n.stranger.Swap(stranger)
	n.met.Store(stranger == nil)
	t.identities.Unlock()

	news := t.round.first.CompareAndSwap(0, max(1, int64(t.clock.Since(t.round.began)))) || old != duplicate || was != stranger
	if old != duplicate && duplicate != nil {
		t.events.Warn(fmt.Sprintf("nodes %s and %s are the same server; they are used as one node", n.addr, duplicate.addr))
	}
	if stranger == nil {
		t.reconcile(n)
		if news {
			t.publish()
		}
		return nil
	}
	var err error = t.mismatchError(*stranger)
	if was == nil || *was != *stranger {
		t.events.Warn(err.Error())
	}
	if n.standing().present() {
		t.refuseAll(err)
	}
	t.publish()
	return err
}

// refuseAll makes all operations fail if no node has got a statement yet: an error is
// better than writes that only some of the readers see.
func (t *Topology) refuseAll(err error) {
	t.publishing.Lock()
	early := t.round.running || t.sequence.Load() == 0
	if early = early && t.fatal.CompareAndSwap(nil, &err); early {
		t.round.running = true
	}
	t.publishing.Unlock()
	if !early {
		return
	}
	for _, n := range t.Members() {
		n.denied.Store(&err) // for operations that are already looking for a node
	}
	t.settle()
}

// reconcile ends the refusal of all operations once the node that was the reason for it
// belongs to the cluster.
func (t *Topology) reconcile(n *Node) {
	var stranger *MismatchError
	if err := t.fatal.Load(); err == nil || !errors.As(*err, &stranger) || stranger.NodeB != n.addr || !t.fatal.CompareAndSwap(err, nil) {
		return
	}
	for _, o := range t.Members() {
		o.denied.Store(nil)
	}
}

// compare finds the node that n is another name of, or the one that shows that
// n belongs to another cluster. The caller holds identities.
func (t *Topology) compare(n *Node, id identity) (*Node, *Mismatch) {
	for _, o := range t.all() {
		other := o.known
		if o == n || other == (identity{}) {
			continue
		}
		same := n.standing().meets(o.standing()) && id.node != "" && id.node == other.node && id.cluster == other.cluster && id.engine == other.engine
		if same && o.duplicateOf.Load() == nil {
			return o, nil // the node that was known first stays
		}
		if id.cluster != "" && other.cluster != "" && id.cluster != other.cluster && !t.mixed {
			return nil, &Mismatch{NodeA: o.addr, ClusterA: other.cluster, NodeB: n.addr, ClusterB: id.cluster}
		}
	}
	return nil, nil
}

// ClusterID returns what the server says is the same on all nodes of its cluster, or "".
func (n *Node) ClusterID() string {
	n.topology.identities.Lock()
	defer n.topology.identities.Unlock()
	return n.known.cluster
}
