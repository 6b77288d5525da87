package pgtest

import (
	"net/netip"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// requireReserved requires that an address is in use, and refuses connections.
func requireReserved(t *testing.T, hostPort string) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	defer syscall.Close(fd)
	parsed := netip.MustParseAddrPort(hostPort)
	addr := &syscall.SockaddrInet4{Addr: parsed.Addr().As4(), Port: int(parsed.Port())}
	require.ErrorIs(t, syscall.Bind(fd, addr), syscall.EADDRINUSE)
	require.ErrorIs(t, syscall.Connect(fd, addr), syscall.ECONNREFUSED)
}

func TestReserveAddr(t *testing.T) {
	requireReserved(t, ReserveAddr(t))
}

func TestKilledServerKeepsItsPort(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := Start(t, Options{})
	require.NoError(t, s.Kill())
	requireReserved(t, s.Addr())
	require.NoError(t, s.Restart())
}

func TestKilledBouncerKeepsItsPort(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	b := Start(t, Options{}).Bouncer(t, BouncerOptions{})
	require.NoError(t, b.finish())
	requireReserved(t, b.Addr())
}
