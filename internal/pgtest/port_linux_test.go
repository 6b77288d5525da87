package pgtest

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKilledServerKeepsItsPort(t *testing.T) {
	t.Parallel()
	s := Start(t, Options{})
	require.NoError(t, s.Kill())
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	defer syscall.Close(fd)
	addr := &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: s.Port()}
	require.ErrorIs(t, syscall.Bind(fd, addr), syscall.EADDRINUSE)
	require.ErrorIs(t, syscall.Connect(fd, addr), syscall.ECONNREFUSED)
	require.NoError(t, s.Restart())
}
