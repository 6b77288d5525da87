package wire

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// Gateway is the login of a managed service, in place of PostgreSQL's. A client on TCP must use TLS,
// every client sends a cleartext password, and a message that is too long ends the connection. All
// fields must be set.
type Gateway struct {
	// Certificate is called for each TLS handshake.
	Certificate func() tls.Certificate
	// Admit refuses a login, or returns the settings that are meant for the session.
	Admit func(user, database, password string, settings []session.Parameter) ([]session.Parameter, error)
	// Admin is the role that may use Config.AdminSQL without being a superuser.
	Admin string
	// MaxAge is after how long a connection ends. An open transaction may finish first.
	MaxAge time.Duration
}

const (
	// alpnProtocol is the name that IANA has registered for PostgreSQL's protocol.
	alpnProtocol = "postgresql"
	// tlsHandshakeRecord is the first byte of a ClientHello. No startup packet is long enough to begin with it.
	tlsHandshakeRecord = 0x16
)

// acceptDirectTLS starts TLS if the client begins with a handshake, as with sslnegotiation=direct.
func (c *conn) acceptDirectTLS() error {
	if err := c.in.fill(1); err != nil || c.in.buf[c.in.r] != tlsHandshakeRecord {
		return err
	}
	if err := c.startTLS(); err != nil {
		return err
	}
	if c.tls.ConnectionState().NegotiatedProtocol != alpnProtocol {
		return sqlerr.Fatal("08P01", "received direct SSL connection request without ALPN protocol negotiation extension")
	}
	return nil
}

// acceptSSLRequest answers an SSLRequest, and starts TLS.
func (c *conn) acceptSSLRequest() error {
	if c.in.r != c.in.w {
		return sqlerr.Fatal("08P01", "received unencrypted data after SSL request")
	}
	c.out.buf = append(c.out.buf, 'S')
	if err := c.out.flush(); err != nil {
		return err
	}
	return c.startTLS()
}

// startTLS puts TLS under the reader and the output. Deadlines, cuts and Close still act on c.nc.
func (c *conn) startTLS() error {
	unread := bytes.NewReader(bytes.Clone(c.in.buf[c.in.r:c.in.w]))
	c.in.r = c.in.w
	secure := tls.Server(rewoundConn{c.nc, io.MultiReader(unread, c.nc)}, &tls.Config{
		Certificates:           []tls.Certificate{c.cfg.Gateway.Certificate()},
		NextProtos:             []string{alpnProtocol},
		SessionTicketsDisabled: true, // as in PostgreSQL
	})
	if err := secure.Handshake(); err != nil {
		c.out.fatal(err) // the client can't read a message now
		return err
	}
	c.tls, c.ahead.src, c.out.w = secure, secure, secure
	return nil
}

// rewoundConn is a connection whose first bytes have been read already.
type rewoundConn struct {
	net.Conn
	src io.Reader
}

func (c rewoundConn) Read(p []byte) (int, error) { return c.src.Read(p) }

// authenticateAtGateway is authenticate with a Gateway. On TCP it requires TLS, after an SSLRequest or
// directly with ALPN. A connection in memory, as from Sim.Dial, needs none.
func (c *conn) authenticateAtGateway(start *startup) error {
	if c.tls == nil && c.nc.LocalAddr().Network() == "tcp" {
		return sqlerr.Fatal("08P01", "unable to accept connection, SSL is mandatory").WithHint("Set sslmode to require or verify-full.")
	}
	c.out.send(&pgproto3.AuthenticationCleartextPassword{})
	data, err := c.authResponse("password")
	if err != nil {
		return err
	}
	b := body{name: "password", rest: data}
	password := b.cstring("password")
	if err := b.err(); err != nil {
		return fatal(err)
	}
	if start.params, err = c.cfg.Gateway.Admit(start.user, start.database, password, start.params); err != nil {
		return err
	}
	c.out.send(&pgproto3.AuthenticationOk{})
	c.expiry = time.AfterFunc(c.cfg.Gateway.MaxAge, func() {
		// Pools know 57P01 as the end of an idle connection, and dial again.
		c.intr.terminateWhenIdle(sqlerr.Fatal("57P01", "terminating connection because it is %.0f minutes old", c.cfg.Gateway.MaxAge.Minutes()))
	})
	return nil
}

// mayControl reports whether the client may use Config.AdminSQL.
func (c *conn) mayControl() bool {
	role, ok := c.sess.(interface{ Superuser() bool })
	return ok && role.Superuser() || c.cfg.Gateway != nil && c.info.User == c.cfg.Gateway.Admin
}
