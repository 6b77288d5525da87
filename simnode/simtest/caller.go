package simtest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
)

// maxGreetingBytes is many times what a server sends before BackendKeyData.
const maxGreetingBytes = 32 << 10

// callerConn is a client's connection that knows which goroutine has last written to it. A retry
// loop stays on its goroutine, whichever connection it gets.
type callerConn struct {
	net.Conn
	caller atomic.Uint64

	// Read's own. loggedIn is called once, with the session's PID.
	loggedIn func(pid uint32, c *callerConn)
	greeting []byte
}

// SupportsDeadlines makes the driver call Write on the goroutine that runs the statement.
func (*callerConn) SupportsDeadlines() bool { return true }

// Write implements net.Conn.
func (c *callerConn) Write(p []byte) (int, error) {
	c.caller.Store(goroutine())
	return c.Conn.Write(p)
}

// Read implements net.Conn. It looks for the message BackendKeyData, which has the PID.
func (c *callerConn) Read(p []byte) (int, error) {
	const header = "K\x00\x00\x00\x0c"
	n, err := c.Conn.Read(p)
	if c.loggedIn != nil {
		c.greeting = append(c.greeting, p[:n]...)
		if _, key, _ := bytes.Cut(c.greeting, []byte(header)); len(key) >= 4 {
			c.loggedIn(binary.BigEndian.Uint32(key), c)
			c.loggedIn, c.greeting = nil, nil
		} else if len(c.greeting) > maxGreetingBytes { // the client uses TLS
			c.loggedIn, c.greeting = nil, nil
		}
	}
	return n, err
}

// goroutine returns the number of the calling goroutine, or 0 if its stack trace doesn't tell.
func goroutine() (id uint64) {
	var head [40]byte
	_, _ = fmt.Sscanf(string(head[:runtime.Stack(head[:], false)]), "goroutine %d", &id)
	return id
}

// living returns a test for whether a goroutine exists at the call. It stops all of them for a moment.
func living() func(id uint64) bool {
	for size := 1 << 18; ; size *= 4 {
		stacks := make([]byte, size)
		if n := runtime.Stack(stacks, true); n < size {
			return func(id uint64) bool { return bytes.Contains(stacks[:n], fmt.Appendf(nil, "\ngoroutine %d ", id)) }
		}
	}
}
