//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package socket

import (
	"errors"
	"syscall"
)

// peeker inspects a kernel socket without consuming its data.
type peeker struct {
	buf  [1]byte
	n    int
	err  error
	recv func(fd uintptr) // recv is created once, so that a peek allocates nothing.
}

func (p *peeker) init() {
	p.recv = func(fd uintptr) {
		p.n, _, p.err = syscall.Recvfrom(int(fd), p.buf[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	}
}

// CannotPeek reports that IsDead detects only an Abort, because there is no kernel socket.
func (c *Conn) CannotPeek() bool { return c.raw == nil }

// IsDead reports whether an idle connection was aborted, or the server has closed it or sent
// a final error.
func (c *Conn) IsDead(encrypted bool) bool {
	if c.aborted.Load() || c.raw == nil {
		return c.aborted.Load()
	}
	// RawConn.Read would wait for a background read of pgx; Control doesn't.
	err := c.raw.Control(c.peek.recv)
	switch {
	case err != nil:
		return true
	case errors.Is(c.peek.err, syscall.EAGAIN), errors.Is(c.peek.err, syscall.EINTR):
		return false
	case c.peek.err != nil || c.peek.n == 0:
		return true
	}
	// An idle connection may receive notices and notifications, but an ErrorResponse is final.
	// Under TLS any data counts as an error: that is the most frequent case, and closing a live
	// connection costs only a dial, while a write on a dead one has an unknown outcome.
	return encrypted || c.peek.buf[0] == 'E'
}
