//go:build !linux

package dsn

import "syscall"

// userTimeout returns nil: as in libpq, tcp_user_timeout has no effect on systems
// without TCP_USER_TIMEOUT.
func userTimeout(int) func(network, address string, c syscall.RawConn) error { return nil }
