package relay

import (
	"crypto/tls"
	"net"
	"runtime"
	"syscall"
	"time"
)

const (
	// pollLimit is 200 µs: a peer on the same machine answers a small statement, or sends the
	// next, in half of that. One that takes longer hardly notices the time to wake a thread.
	pollLimit = 200 * time.Microsecond
	// maxPause is 256 statements, so that polls in vain cost each less than 1 µs.
	maxPause = 256
)

// sender returns what passes on the client's messages before relay waits for more. After a
// whole statement it polls for the answer, while no other session waits for the server.
func (r *relayed) sender() func() error {
	server := newPoller(r.server)
	alone := func() bool { return r.cfg.Server.busy.Load() <= 1 }
	return func() error {
		err := r.to.Flush()
		if err == nil && !r.midway && r.working() {
			server.await(alone, r.quiet)
		}
		return err
	}
}

// deliverer returns what passes on the server's messages before relay waits for more. After a
// whole answer it polls for the next statement, while no session waits for the server.
func (r *relayed) deliverer() func() error {
	client := newPoller(r.client.Conn)
	alone := func() bool { return r.cfg.Server.busy.Load() == 0 }
	return func() error {
		err := r.flush()
		if err == nil && r.held.Load() == nil && r.quiet() {
			client.await(alone, r.working)
		}
		return err
	}
}

// poller keeps a thread awake until a socket has something to read. To put a thread to
// sleep and wake it again takes longer than everything else that a node does with a statement.
//
// Polling pays only for a quick peer and an otherwise idle node. After a poll in vain the
// poller lets statements pass, twice as many each time. It never yields its core: on a busy
// machine it would get the core back milliseconds later.
type poller struct {
	readable func() bool // nil turns polling off
	pause    int         // how many statements pass after the latest poll
	left     int         // how many of them have yet to pass
}

// newPoller polls a connection if it is a socket of the system, and if the process has a
// second processor for its other goroutines.
func newPoller(conn net.Conn) *poller {
	if encrypted, ok := conn.(*tls.Conn); ok {
		conn = encrypted.NetConn()
	}
	if socket, ok := conn.(syscall.Conn); ok && runtime.GOMAXPROCS(0) > 1 {
		if raw, err := socket.SyscallConn(); err == nil {
			return &poller{readable: peeker(raw)}
		}
	}
	return &poller{}
}

// await returns when the socket is readable, or when taken reports that the goroutine which
// reads it was faster. It gives up after pollLimit, or as soon as alone reports false.
func (p *poller) await(alone, taken func() bool) {
	if p.readable == nil {
		return
	}
	if p.left > 0 {
		p.left--
		return
	}
	for began := time.Now(); ; {
		crowded := !alone() // before taken, since what was taken counts as load
		if taken() || !crowded && p.readable() {
			p.pause = 0
			return
		}
		if crowded || time.Since(began) >= pollLimit {
			p.pause = min(max(2*p.pause, 1), maxPause)
			p.left = p.pause
			return
		}
	}
}
