//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package relay

import "syscall"

// peeker returns nil: on this system a socket can't be looked at without reading it.
func peeker(syscall.RawConn) func() bool { return nil }
