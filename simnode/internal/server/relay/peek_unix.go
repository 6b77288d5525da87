//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package relay

import "syscall"

// peeker returns a function that reports whether a read of the socket would return at once.
// It reads nothing, and doesn't wait for a goroutine that reads.
func peeker(socket syscall.RawConn) func() bool {
	var first [1]byte
	var err error
	look := func(fd uintptr) {
		_, _, err = syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	}
	return func() bool { return socket.Control(look) != nil || err != syscall.EAGAIN }
}
