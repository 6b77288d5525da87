//go:build (amd64 || arm64) && !msan && !asan

package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxDirectBytes bounds a direct system call. The garbage collector can't stop the world during
// one, and the kernel copies this much in some microseconds.
const maxDirectBytes = 64 << 10

// directIO reads and writes a kernel socket without telling Go's scheduler of each
// system call. Such a call never waits, so the scheduler has nothing to do. But package net's
// calls wake the scheduler's monitor thread, which then takes the processor from a goroutine
// whose write is waking the server. That costs a statement over loopback about 5 %.
//
// Waits and deadlines are still the runtime's. The race detector learns of the calls from
// direct_race_linux.go. Builds with -msan or -asan have no directIO.
type directIO struct {
	raw         syscall.RawConn // raw is nil unless the transport is one of package net's sockets.
	read, write directCall
}

// directCall holds the argument and the result of one system call at a time.
type directCall struct {
	mu    sync.Mutex
	buf   []byte
	n     int
	errno syscall.Errno
	try   func(fd uintptr) (done bool) // try is created once, so that a call allocates nothing.
}

// init enables direct calls, unless conn is a wrapper, which must see its reads and writes.
func (d *directIO) init(conn net.Conn, raw syscall.RawConn) {
	switch conn.(type) {
	case *net.TCPConn, *net.UnixConn:
		d.raw = raw
		d.read.try, d.write.try = d.read.tryRead, d.write.tryWrite
	}
}

func (c *directCall) tryRead(fd uintptr) (done bool) {
	errno := c.syscall(syscall.SYS_RECVFROM, fd)
	if errno == 0 {
		raceAfterRead(fd, c.buf[:c.n])
	}
	return errno != syscall.EAGAIN
}

func (c *directCall) tryWrite(fd uintptr) (done bool) {
	raceBeforeWrite()
	_ = c.syscall(syscall.SYS_SENDTO, fd) // conn waits if the buffer is full
	raceAfterWrite(c.buf[:c.n])
	return true
}

// syscall calls recvfrom or sendto. The flags keep it from waiting even if the application has
// put the socket into blocking mode.
func (c *directCall) syscall(number, fd uintptr) syscall.Errno {
	const flags = syscall.MSG_DONTWAIT | syscall.MSG_NOSIGNAL
	for {
		n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(c.buf))), uintptr(len(c.buf)), flags, 0, 0)
		if errno != syscall.EINTR {
			c.n, c.errno = max(int(n), 0), errno
			return errno
		}
	}
}

// run makes the call with b through the RawConn's Read or Write. It reports false if it has
// made none, because b is too long, another call is running, or the socket is closed or past its
// deadline. The transport's own method then does the work, or reports the usual error.
func (c *directCall) run(through func(func(uintptr) bool) error, b []byte) (n int, errno syscall.Errno, ok bool) {
	if len(b) == 0 || len(b) > maxDirectBytes || !c.mu.TryLock() {
		return 0, 0, false
	}
	c.buf = b
	err := through(c.try)
	n, errno, c.buf = c.n, c.errno, nil
	c.mu.Unlock()
	return n, errno, err == nil
}

// Read is conn.Read.
func (d *directIO) Read(conn net.Conn, b []byte) (int, error) {
	if d.raw == nil {
		return conn.Read(b)
	}
	switch n, errno, ok := d.read.run(d.raw.Read, b); {
	case !ok:
		return conn.Read(b)
	case errno != 0:
		return 0, opError(conn, "read", errno)
	case n == 0:
		return 0, io.EOF
	default:
		return n, nil
	}
}

// Write is conn.Write.
func (d *directIO) Write(conn net.Conn, b []byte) (int, error) {
	if d.raw == nil {
		return conn.Write(b)
	}
	switch n, errno, ok := d.write.run(d.raw.Write, b); {
	case !ok, errno == syscall.EAGAIN:
		return conn.Write(b)
	case errno != 0:
		return 0, opError(conn, "write", errno)
	case n < len(b):
		rest, err := conn.Write(b[n:])
		return n + rest, err
	default:
		return n, nil
	}
}

// opError returns the error that package net reports for a failed system call.
func opError(conn net.Conn, op string, errno syscall.Errno) error {
	local := conn.LocalAddr()
	return &net.OpError{Op: op, Net: local.Network(), Source: local, Addr: conn.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
