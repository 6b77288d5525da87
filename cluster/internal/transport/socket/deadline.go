package socket

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// writeGrace is how long an interrupted Write waits for the transport to report how
	// many bytes it has sent. A transport that honours deadlines needs microseconds.
	writeGrace = 20 * time.Millisecond
	// maxBufferBytes bounds the buffers that a connection keeps between calls.
	maxBufferBytes = 64 << 10
)

// WithDeadlines returns a connection on which a deadline or Close always interrupts Read
// and Write. It returns conn itself if conn is known to behave so.
//
// pgx ends every wait with a deadline, but a DialFunc may return a connection that has
// none, such as an SSH channel, and SetDeadline doesn't always report that. Closing such a
// connection isn't enough: its Read may block until the peer confirms the close.
func WithDeadlines(conn net.Conn) net.Conn {
	if supportsDeadlines(conn) {
		return conn
	}
	c := &deadlineConn{Conn: conn, closed: make(chan struct{}), reads: make(chan readResult, 1), writes: make(chan writeResult, 1)}
	c.reads <- readResult{}
	c.readDeadline.expired, c.writeDeadline.expired = make(chan struct{}), make(chan struct{})
	c.doRead = func() {
		r := readResult{err: errTransportPanic}
		defer func() { _ = recover(); c.reads <- r }()
		n, err := conn.Read(c.readBuf)
		r = readResult{c.readBuf[:n], err}
	}
	c.doWrite = func() {
		r := writeResult{len(c.writeBuf), errTransportPanic} // the bytes may have left
		defer func() { _ = recover(); c.writes <- r }()
		r.n, r.err = conn.Write(c.writeBuf)
	}
	return c
}

func supportsDeadlines(conn net.Conn) bool {
	switch conn := conn.(type) {
	case *net.TCPConn, *net.UnixConn, *deadlineConn:
		return true
	case *tls.Conn:
		return supportsDeadlines(conn.NetConn())
	case interface{ SupportsDeadlines() bool }:
		return conn.SupportsDeadlines()
	}
	return false
}

// unwrap returns the connection that was given to WithDeadlines.
func unwrap(conn net.Conn) net.Conn {
	if c, ok := conn.(*deadlineConn); ok {
		return c.Conn
	}
	return conn
}

// deadlineConn runs each Read and Write of a transport on a goroutine and with a buffer of
// its own, so that the caller can stop waiting.
type deadlineConn struct {
	net.Conn
	readDeadline, writeDeadline deadline
	doRead, doWrite             func()        // doRead and doWrite are created once, so that a call allocates nothing.
	closed                      chan struct{} // closed is closed by Close.

	reads   chan readResult // reads holds the unread data, except while a Read or doRead uses readBuf.
	readBuf []byte

	writeMu  sync.Mutex
	writes   chan writeResult
	writeBuf []byte
	writeErr error // writeErr is set for good when a write is abandoned; doWrite then keeps writeBuf.
}

var errTransportPanic = errors.New("the connection of DialFunc has panicked")

type readResult struct {
	data []byte
	err  error
}

type writeResult struct {
	n   int
	err error
}

// err returns why a call must not begin or go on, or nil. expired is the call's deadline.
func (c *deadlineConn) err(expired <-chan struct{}) error {
	switch {
	case isClosed(c.closed):
		return net.ErrClosed
	case isClosed(expired):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Read implements net.Conn. After a timeout the transport's Read goes on, and the next
// call returns its result.
func (c *deadlineConn) Read(b []byte) (int, error) {
	expired := c.readDeadline.done()
	for len(b) > 0 && c.err(expired) == nil {
		select {
		case r := <-c.reads:
			if len(r.data) > len(b) {
				n := copy(b, r.data)
				c.reads <- readResult{r.data[n:], r.err}
				return n, nil
			}
			if len(r.data) > 0 || r.err != nil {
				n := copy(b, r.data)
				c.reads <- readResult{}
				return n, r.err
			}
			size := min(len(b), maxBufferBytes)
			c.readBuf = slices.Grow(c.readBuf[:0], size)[:size]
			go c.doRead() // ends with the transport's Read
		case <-expired:
		case <-c.closed:
		}
	}
	return 0, c.err(expired)
}

// Write implements net.Conn. If the transport's Write can't be interrupted, all of b counts
// as written, because it may still arrive, and later calls fail.
//
// If that Write outlasts its call, the connection keeps its place in the pool for 15 s.
func (c *deadlineConn) Write(b []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	expired := c.writeDeadline.done()
	if err := cmp.Or(c.writeErr, c.err(expired)); err != nil {
		return 0, err
	}
	c.writeBuf = append(c.writeBuf[:0], b...)
	go c.doWrite() // ends with the transport's Write
	select {
	case r := <-c.writes:
		if cap(c.writeBuf) > maxBufferBytes {
			c.writeBuf = nil
		}
		return r.n, r.err
	case <-expired:
	case <-c.closed:
	}
	select {
	case r := <-c.writes:
		return r.n, r.err
	case <-time.After(writeGrace):
		c.writeErr = c.err(expired)
		return len(b), c.writeErr
	}
}

// Close interrupts pending calls and then closes the transport. It must be called once.
func (c *deadlineConn) Close() error {
	close(c.closed)
	_ = c.Conn.SetReadDeadline(past) // the transport's Close may wait for an abandoned Read
	return c.Conn.Close()
}

// SetDeadline implements net.Conn.
func (c *deadlineConn) SetDeadline(t time.Time) error {
	c.readDeadline.set(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	c.readDeadline.set(t)
	return nil
}

// SetWriteDeadline implements net.Conn. The transport gets the deadline, too, so that it can
// report the exact length of an interrupted write.
func (c *deadlineConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.set(t)
	_ = c.Conn.SetWriteDeadline(t) // Write doesn't depend on it
	return nil
}

// deadline is a point in time that can be moved while goroutines wait for it.
type deadline struct {
	mu      sync.Mutex
	timer   *time.Timer   // timer closes expired, and is nil unless the deadline was set in the future.
	expired chan struct{} // expired is replaced only after the deadline has passed.
}

// done returns a channel that is closed when the deadline passes.
func (d *deadline) done() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.expired
}

// set moves the deadline to t. The zero time means no deadline.
func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fired := d.timer != nil && !d.timer.Stop()
	if fired || isClosed(d.expired) {
		d.expired = make(chan struct{})
	}
	d.timer = nil
	switch expired := d.expired; {
	case t.IsZero():
	case t.After(time.Now()):
		d.timer = time.AfterFunc(time.Until(t), func() { close(expired) })
	default:
		close(expired)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
