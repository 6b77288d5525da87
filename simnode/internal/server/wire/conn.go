package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/relay"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// conn is one client's connection. Its fields belong to the goroutine that runs
// it; others reach it through intr, kill and info only.
type conn struct {
	cfg    *Config
	server *Server
	nc     net.Conn
	tls    *tls.Conn   // over nc; nil unless the client has started TLS
	expiry *time.Timer // nil without Gateway.MaxAge
	intr   *interrupt
	cancel context.CancelFunc
	ahead  *ahead
	in     *reader
	out    *output
	sess   Session
	info   ConnInfo
	client string    // the name that was given to ServeClient
	tap    *seam.Tap // nil until there is a session
	// counted is set by the server, which counts the clients it admitted.
	counted bool

	adminSQL     adminSQL
	binding      bindMessage
	ctx          context.Context // of the command being carried out
	call         *seam.Call      // of that command; nil while the seam has no set
	cut          bool            // a fault has cut the connection
	skipping     bool            // an extended command failed: ignore until Sync
	idle         bool            // ReadyForQuery was the last thing sent
	errorPending bool            // an error is buffered that the client waits for
	idleErr      *sqlerr.Error   // what ends the wait for the next message
	hasDeadline  bool            // a read deadline is set
}

func newConn(ctx context.Context, s *Server, nc net.Conn) *conn {
	// kill cancels ctx after it has closed the socket, so the client gets no error message.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	c := &conn{cfg: &s.cfg, server: s, nc: nc, cancel: cancel, intr: newInterrupt(ctx, nc)}
	c.adminSQL.client = c
	c.ahead = newAhead(nc, func() { c.intr.stop(sqlerr.Fatal("08006", "connection to client lost")) })
	c.in = newReader(c.ahead, s.cfg.MaxMessageBytes)
	c.in.strict = s.cfg.Gateway != nil
	c.out = &output{w: nc, managed: s.cfg.Gateway != nil, beforeWrite: func() error { return c.sess.Flush(c.ctx) }, receive: c.receiveCopy}
	return c
}

// run serves the connection to its end and gives everything back.
func (c *conn) run() {
	defer c.close()
	if err := c.handshake(); err != nil {
		c.sendFatal(err)
		return
	}
	if c.sess == nil {
		return
	}
	c.sendFatal(c.loop())
}

// close ends the connection and joins its goroutines.
func (c *conn) close() {
	c.adminSQL.close()
	if c.expiry != nil {
		c.expiry.Stop()
	}
	if c.sess != nil {
		status := c.sess.Status()
		c.sess.Close()
		c.tap.Close(status)
	}
	if c.cut {
		c.cutConnection()
	}
	if c.info.PID != 0 {
		c.cfg.Cancel.unregister(c.info.PID)
	}
	_ = c.nc.Close()
	c.ahead.join()
	c.intr.release()
	c.cancel()
}

// kill ends the connection from outside, at once and with no message; with reset,
// what the client has not read yet is lost, as when a process dies.
func (c *conn) kill(reset bool) {
	if l, ok := c.nc.(interface{ SetLinger(int) error }); ok && reset {
		_ = l.SetLinger(0)
	}
	_ = c.nc.Close()
	c.cancel()
}

// handshake leads the client to its first ReadyForQuery. Without an error and
// without a session, there was nothing to serve.
func (c *conn) handshake() error {
	c.intr.setReadDeadline(time.Now().Add(c.cfg.HandshakeTimeout))
	start, err := c.readStartup()
	if err != nil || start == nil {
		return err
	}
	c.info.User, c.info.Database = start.user, start.database
	if err := c.server.admit(c); err != nil {
		return err
	}
	if c.cfg.Relay != nil {
		return c.relay(start)
	}
	c.negotiate(start)
	if err := c.authenticate(start); err != nil {
		return err
	}
	pid, secret := c.cfg.Cancel.register(c.cancelStatement)
	tap := c.newTap(start, pid)
	sess, err := c.cfg.Open(c.intr.base, session.Startup{
		User:       start.user,
		SystemUser: c.systemUser(start),
		Database:   start.database,
		PID:        pid,
		Settings:   start.params,
		Client:     c.out,
		Tap:        tap,
		Mute:       c.out.mute,
		Wake:       c.intr.wake,
		Signal:     c.server.signal,
		Terminate:  func() { c.intr.terminate(shutdownError()) },

		TerminateWith: c.intr.terminate,
	})
	if err != nil {
		c.cfg.Cancel.unregister(pid)
		return fatal(err)
	}
	c.sess, c.tap = sess, tap
	c.server.opened(c, pid)
	tap.Open()
	c.intr.setReadDeadline(time.Time{})
	c.parameters()
	if c.client != "" {
		c.out.send(&pgproto3.ParameterStatus{Name: relay.ClientParameter, Value: c.client})
	}
	c.out.send(&pgproto3.BackendKeyData{ProcessID: pid, SecretKey: secret[:]})
	return c.sendReady()
}

func (c *conn) cancelStatement() {
	c.intr.stop(sqlerr.New("57014", "canceling statement due to user request"))
}

// fatal gives an error the severity that ends the session.
func fatal(err error) error {
	e := *asError(err)
	e.Severity = "FATAL"
	return &e
}

func (c *conn) parameters() {
	for _, p := range c.sess.Changed() {
		c.out.send(&pgproto3.ParameterStatus{Name: p.Name, Value: p.Value})
	}
}

// ready ends a Query or a Sync.
func (c *conn) ready() error {
	if c.out.muted != nil {
		return c.cutOff()
	}
	c.tap.Idle(c.sess.Status())
	return c.sendReady()
}

// sendReady tells the client that the next command may come.
func (c *conn) sendReady() error {
	c.parameters()
	if err := c.notifications(c.ctx); err != nil && c.ctx.Err() == nil {
		return err // after a cancel they come later
	}
	c.out.send(&pgproto3.ReadyForQuery{TxStatus: c.sess.Status()})
	c.idle, c.errorPending = true, false
	if c.adminSQL.Due() {
		return c.adminSQL.Conclude(c.ctx, c.out.flush)
	}
	return c.out.flush()
}

// sendFatal tells the client why the connection ends, if err is one for the client
// and the connection isn't cut.
func (c *conn) sendFatal(err error) {
	if c.cut {
		return
	}
	var e *sqlerr.Error
	if f := c.intr.terminated(); f != nil {
		e = f
	} else if errors.Is(err, os.ErrDeadlineExceeded) && c.sess == nil {
		// The client was too slow with its startup or its password.
		e = sqlerr.Fatal("57014", "canceling authentication due to timeout")
	} else if !errors.As(err, &e) {
		return
	}
	// A client that does not read cannot hold the connection open.
	_ = c.nc.SetWriteDeadline(time.Now().Add(time.Second))
	c.out.error(e)
	if c.out.flush() != nil {
		return
	}
	if c.tls != nil {
		_ = c.tls.CloseWrite() // OpenSSL reports an end without this alert as an error of its own
	}
	if e.Code == "08P01" {
		c.linger()
	}
}

const (
	// lingerIdle is how long linger waits for more input: many round trips on a local network.
	lingerIdle = 200 * time.Millisecond
	// lingerLimit ends linger for a client that never stops writing.
	lingerLimit = 5 * time.Second
)

// linger closes the writing side, and discards input until the client closes or stops writing.
// Closing with unread input would reset the connection, and TCP would drop the last message.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	discarded := make([]byte, readerBytes)
	for began := time.Now(); time.Since(began) < lingerLimit; {
		c.intr.setReadDeadline(time.Now().Add(lingerIdle))
		if _, err := c.ahead.Read(discarded); err != nil {
			return
		}
	}
}

// incomplete names the message in which the client stopped.
func incomplete(err error, message string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return sqlerr.Fatal("08P01", "incomplete %s message from client", message)
	}
	return err
}
