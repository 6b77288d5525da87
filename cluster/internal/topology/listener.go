package topology

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// AddListener counts a listener for notifications until remove is called. Meanwhile the topology
// doesn't rest, because its probes find the listener's node frozen or replaced. The returned context
// is ctx, but also ends with the cause ErrClosed when Close is called.
func (t *Topology) AddListener(ctx context.Context) (_ context.Context, remove func()) {
	t.idle.listeners.Add(1)
	ctx, cancel := context.WithCancelCause(WithoutFalseDeadline(ctx))
	stop := context.AfterFunc(t.shutdown.accepting, func() { cancel(ErrClosed) })
	if t.Closing() {
		cancel(ErrClosed)
	}
	return ctx, func() {
		stop()
		cancel(nil)
		t.idle.listeners.Add(-1)
	}
}

// OnlyStandbys reports whether all members respond, and none takes writes. If addr isn't empty, only
// that member counts. Otherwise those that target_session_attrs rules out don't.
func (t *Topology) OnlyStandbys(addr string) bool {
	nodes := slices.DeleteFunc(t.Members(), func(n *Node) bool {
		if addr == "" {
			return n.state().OffTarget()
		}
		return n.addr != addr
	})
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n *Node) bool {
		s := n.state()
		return !s.Health.Serving() || s.Role.Role != role.ReadOnly
	})
}

// listenWork is the Work of LISTEN, which must run where NOTIFY does.
type listenWork struct{ pingWork }

// Scope excludes the workers, whose notifications are their own.
func (listenWork) Scope() nodestate.Scope { return nodestate.Coordinator }

// NeedsOneWriter says yes.
func (listenWork) NeedsOneWriter() bool { return true }

// ListenerConn is a connection of a node's pool that waits for notifications. It isn't work: it takes
// no slot, doesn't count as the node's load, and doesn't make the topology Busy. Its user must close
// it when the context of AddListener ends.
type ListenerConn struct {
	*Conn
	lease Lease
	// named is set if the program has chosen the node.
	named bool
	// watcher ends the connection's waits by a deadline, in place of the program's
	// BuildContextWatcherHandler. That handler is meant for statements: it may send a cancel request,
	// and wait for an error that an idle session never sends.
	watcher *ctxwatch.ContextWatcher
}

// AcquireListenerConn returns a connection to the node that gets NOTIFY, or to addr if that isn't
// empty. It doesn't wait for a slot. Its errors are those of Acquire.
func (t *Topology) AcquireListenerConn(ctx context.Context, addr string) (*ListenerConn, error) {
	lease, err := t.acquire(ctx, &Request{Node: addr, MustPing: true, Work: listenWork{}, beyondLimit: true}, nil)
	if err != nil {
		return nil, err
	}
	lease.Answered()
	lease.FreeSlot()
	lease.Park() // no operation may wait for this connection
	lease.Node.load.End()
	t.shutdown.notifyWorkEnded()
	watcher := ctxwatch.NewContextWatcher(&pgconn.DeadlineContextWatcherHandler{Conn: lease.Conn.PG.Conn()})
	return &ListenerConn{Conn: lease.Conn, lease: lease, named: addr != "", watcher: watcher}, nil
}

// Exec runs commands by the simple protocol, and returns their results.
func (c *ListenerConn) Exec(ctx context.Context, sql string) ([]*pgconn.Result, error) {
	c.watcher.Watch(ctx)
	defer c.watcher.Unwatch()
	results, err := c.PG.Exec(context.Background(), sql).ReadAll()
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return results, err
}

// WaitForNotification is that of pgx.Conn. It sends nothing when ctx ends.
func (c *ListenerConn) WaitForNotification(ctx context.Context) (*pgconn.Notification, error) {
	if ctx.Err() != nil {
		return c.Pgx.WaitForNotification(ctx) // returns only a buffered notification
	}
	c.watcher.Watch(ctx)
	defer c.watcher.Unwatch()
	return c.Pgx.WaitForNotification(context.Background())
}

// terminateTimeout is how long a listener may try to tell its server that the session ends. That is
// one write, which blocks only if the server doesn't read.
const terminateTimeout = 100 * time.Millisecond

// Close closes the connection. A reset would need a server that responds, and would delay Topology.Close.
func (c *ListenerConn) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), terminateTimeout)
	defer cancel()
	_ = c.PG.Close(ctx)       // the connection is gone either way
	c.lease.Node.load.Begin() // Release ends it
	c.lease.Release(false)
	c.lease.Node.AddMaxConns(-1)
}

// CheckCurrent returns an error if the pool has been reset, or the node's address has moved on to another
// server than the connection's. It sends nothing.
func (c *ListenerConn) CheckCurrent() error {
	if c.outdated() || c.Node.pool.resolver.IsStale(c.server) {
		return errConnOutdated
	}
	return nil
}

// Ping makes a round trip. It returns an error if that fails, or has reached an old primary.
func (c *ListenerConn) Ping(ctx context.Context, timeout time.Duration) error {
	check := c.NextTimelineCheck(false)
	if !check.Due() {
		return c.ping(ctx, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.Exec(ctx, "begin; "+check.SQL()+"; commit")
	switch {
	case IsOldPrimary(err):
		c.LeaveOldPrimary(true)
		return ErrOldPrimary
	case err == nil:
		c.Passed(check)
	}
	return err
}

var errNotifyMoved = errors.New("notifications go to another node now")

// AwaitMove returns an error as soon as the listener should leave its node, or nil when ctx ends. It may
// be called while another goroutine uses the connection.
func (c *ListenerConn) AwaitMove(ctx context.Context) error {
	for {
		v := c.Node.topology.view.Load()
		switch r := c.notifyRoute(v); {
		case !c.Node.state().Membership.Active():
			return errNodeRemoved
		case c.Node.state().OnlyDraining(): // a listener is no new work
		case !c.named && r.firstGroup() != nil && !r.prefers(c.Node):
			return errNotifyMoved
		}
		select {
		case <-v.superseded:
		case <-ctx.Done():
			return nil
		}
	}
}

// MissesWriters reports whether NOTIFY also goes to other servers, which don't tell this one. Any
// write may notify, by a trigger.
func (c *ListenerConn) MissesWriters() bool {
	t, profile := c.Node.topology, c.Node.Profile()
	notifiesLocally := t.config.Mixed || profile.Mesh || profile.NodeLocalLocks
	if c.named || !notifiesLocally {
		return false
	}
	v := t.view.Load()
	return len(v.usualWriteRoute().groups[0].nodes) > 1 || v.gathering == nodestate.ForMeshWithoutKey
}

// notifyRoute returns the route that a search for listenWork takes.
func (c *ListenerConn) notifyRoute(v *view) *route {
	s := search{Work: listenWork{}, topology: c.Node.topology, view: v}
	s.chooseRoute()
	return s.route
}
