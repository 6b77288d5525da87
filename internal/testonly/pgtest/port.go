package pgtest

import (
	"net"
	"strconv"
	"testing"
)

// ReserveAddr returns a host:port on the loopback that refuses connections until the test starts a
// server there. On Linux, no program that asks for a free port gets this one before the test ends.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	port, release, err := reservePort()
	check(t, err)
	t.Cleanup(func() { check(t, release()) })
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}
