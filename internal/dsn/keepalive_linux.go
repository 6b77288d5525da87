package dsn

import (
	"cmp"
	"os"
	"strings"
	"syscall"
)

// tcpUserTimeout is TCP_USER_TIMEOUT of tcp(7), which package syscall lacks.
const tcpUserTimeout = 0x12

// userTimeout returns a dialer's Control function that limits how long data may stay
// unacknowledged. 0 is the system's default.
func userTimeout(millis int) func(network, address string, c syscall.RawConn) error {
	return func(network, _ string, c syscall.RawConn) error {
		if millis == 0 || !strings.HasPrefix(network, "tcp") {
			return nil
		}
		var refused error
		err := c.Control(func(fd uintptr) {
			refused = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, millis)
		})
		return cmp.Or(err, os.NewSyscallError("setsockopt", refused))
	}
}
