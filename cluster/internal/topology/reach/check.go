package reach

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// sslRequest asks for TLS (PostgreSQL manual, "Message Formats"). Servers and poolers respond
// with one byte, before they need a session, a free slot or the client's name.
var sslRequest = []byte{0, 0, 0, 8, 4, 210, 22, 47}

// errResponded makes pgx close the connection on which the response arrived.
var errResponded = errors.New("the server has responded")

// handshakeTimeout bounds the TLS handshake that follows the response.
const handshakeTimeout = 5 * time.Second

// CheckAlive dials the server of a configuration, and returns nil if it sends a byte. An
// accepted connection isn't enough, because the kernel accepts them for a frozen server, too.
func CheckAlive(ctx context.Context, config *pgconn.Config) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responded := false
	check := config.Copy()
	check.TLSConfig, check.Fallbacks, check.ConnectTimeout = nil, nil, 0
	check.AfterNetConnect = func(ctx context.Context, _ *pgconn.Config, conn net.Conn) (net.Conn, error) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts a pending Read
		err := requestTLS(ctx, conn, config)
		if err != nil {
			return conn, err
		}
		responded = true
		cancel() // skip the other addresses
		return conn, errResponded
	}
	_, err := pgconn.ConnectConfig(ctx, check) // always fails, because AfterNetConnect does
	if responded {
		return nil
	}
	return err
}

// requestTLS returns nil if the server has sent anything, even a refusal. A server that accepts only
// TLS from the first byte on (sslnegotiation=direct) is asked by a handshake.
func requestTLS(ctx context.Context, conn net.Conn, config *pgconn.Config) error {
	if config.SSLNegotiation == "direct" && config.TLSConfig != nil {
		counted := &countingConn{Conn: conn}
		err := tls.Client(counted, config.TLSConfig).HandshakeContext(ctx)
		if counted.read > 0 {
			return nil
		}
		return err
	}
	_, err := conn.Write(sslRequest)
	if err != nil {
		return err
	}
	response := make([]byte, 1)
	_, err = io.ReadFull(conn, response)
	if err != nil || response[0] != 'S' {
		return err
	}
	// Complete the handshake, or the server would log an error. No data is sent, so the
	// certificate needn't be verified.
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	session := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	err = session.HandshakeContext(ctx)
	if err == nil {
		_ = session.Close() // the server has already responded
	}
	return nil
}

// countingConn counts the bytes that were read.
type countingConn struct {
	net.Conn
	read int
}

// Read implements net.Conn.
func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.read += n
	return n, err
}
