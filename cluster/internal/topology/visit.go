package topology

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
)

// ServerInfo describes the server of a connection that Visit lends.
type ServerInfo struct {
	Profile engine.Profile
	// Writer is set if the server takes writes.
	Writer bool
	// Foreign is set if the server belongs to another cluster than a live member.
	Foreign bool
}

// Visit calls f with a connection to a server, which doesn't have to be one of the nodes. If redial
// is set, the connection is a new one, so it shows where the address leads now.
func (t *Topology) Visit(ctx context.Context, server dsn.Node, redial bool, f func(*pgconn.PgConn, ServerInfo) error) error {
	if n := t.NodeByAddr(server.Name); !redial && n != nil && n.origin.Equal(server) && n.state().Accepted() {
		conn, release, err := n.Borrow(ctx)
		if err != nil {
			return err
		}
		defer release()
		return f(conn, ServerInfo{Profile: *n.Profile(), Writer: n.TakesWrites()})
	}
	connector := hook.Connector{Reload: server.Reload, Restrict: server.DropMovedBypass}
	var dialer privateDialer
	config := server.Conn.Copy()
	timeout, _ := loginTimeouts(config, &t.settings)
	dial := t.prepareDials(config, &connector)
	dialer.init(config, dial, health.NewPulse(), &t.clock, timeout)
	connector.Limiter = dialer.limiter
	defer func() {
		dialer.limiter.Block(ErrClosed)
		dialer.sockets.AbortAll()
	}()
	conn, err := connector.Connect(ctx, dialer.config, nil)
	if err != nil {
		return err
	}
	defer dialer.close(conn)
	c := inspectorOf(conn)
	if err := c.identify(ctx, t.namedEngine, config, nil, false, t.independent()); err != nil {
		return err
	}
	selfReport, _ := c.queryRole(ctx, c.profile) // a server that fails the probe counts as no writer
	foreign := !t.config.Mixed && slices.ContainsFunc(t.Members(), func(n *Node) bool {
		s := n.state()
		return s.Reachable && s.Accepted() && c.identity.Foreign(s.Identity)
	})
	return f(conn, ServerInfo{Profile: *c.profile, Writer: selfReport.Role == role.Writer, Foreign: foreign})
}
