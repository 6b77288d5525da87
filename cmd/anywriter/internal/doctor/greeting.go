package doctor

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/cluster"
)

// greet asks a node whether it has TLS, which every PostgreSQL server answers with one
// byte, and reports whether that shows a problem. It sends no credentials.
func greet(ctx context.Context, config cluster.Config, addr string) (f Finding, found bool) {
	if ctx.Err() != nil {
		return problem("It has answered no statement in time.", "Check its load and its limits on connections. Try a longer --timeout."), true
	}
	conn, err := dial(ctx, config, addr)
	if err != nil {
		if f, found = explain(err); !found {
			f = problem("No connection can be opened.", "Check the address, whether the host is running, and firewalls or security groups on the way.")
		}
		return f.quoting(err), true
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	request, _ := new(pgproto3.SSLRequest).Encode(nil) // it has no fields that could be wrong
	answer, n := make([]byte, 2), 0                    // a second byte tells "S" from "SSH-2.0"
	if _, err = conn.Write(request); err == nil {
		n, err = io.ReadAtLeast(conn, answer, 1)
	}
	switch said := string(answer[:n]); {
	case err != nil && ctx.Err() != nil:
		return problem("It accepts connections, but says nothing.", "Check that this is PostgreSQL's port, and that the server isn't frozen or overloaded."), true
	case err != nil:
		return problem("It accepts connections and closes them without an answer.", "Check the port. If a proxy or a container listens there, check the server behind it."), true
	case said == "N" && needsTLS(config, addr):
		return problem("The server has no TLS, but sslmode requires it.", "Set ssl=on on the server, or use sslmode=prefer on a network that you trust."), true
	case said == "N", said == "S":
		return f, false
	default:
		return problem("What listens there isn't a PostgreSQL server.", "Check the port. PostgreSQL's default is 5432, PgBouncer's 6432."), true
	}
}

func dial(ctx context.Context, config cluster.Config, addr string) (net.Conn, error) {
	network := "tcp"
	if strings.HasPrefix(addr, "/") {
		network = "unix"
	}
	if config.DialFunc != nil {
		return config.DialFunc(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// needsTLS reports whether a node's sslmode allows no plain connection. A discovered node
// has that of the first.
func needsTLS(config cluster.Config, addr string) bool {
	i := slices.IndexFunc(config.Nodes, func(n cluster.NodeConfig) bool { return n.Name == addr })
	conn := config.Nodes[max(i, 0)].Conn
	return conn.TLSConfig != nil && !slices.ContainsFunc(conn.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
}
