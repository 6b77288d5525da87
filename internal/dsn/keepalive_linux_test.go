package dsn

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTCPKeysReachTheSocket(t *testing.T) {
	clearEnv(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	options := func(keys string) (values []int) {
		n := one(t, "host=h "+keys)
		require.Empty(t, n.Conn.RuntimeParams)
		conn, err := n.Conn.DialFunc(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		defer conn.Close()
		raw, err := conn.(*net.TCPConn).SyscallConn()
		require.NoError(t, err)
		get := func(level, option int) {
			require.NoError(t, raw.Control(func(fd uintptr) {
				value, err := syscall.GetsockoptInt(int(fd), level, option)
				require.NoError(t, err)
				values = append(values, value)
			}))
		}
		get(syscall.SOL_SOCKET, syscall.SO_KEEPALIVE)
		for _, option := range []int{syscall.TCP_KEEPIDLE, syscall.TCP_KEEPINTVL, syscall.TCP_KEEPCNT, tcpUserTimeout} {
			get(syscall.IPPROTO_TCP, option)
		}
		return values
	}
	require.Equal(t, []int{1, 31, 7, 4, 9000}, options("keepalives=1 keepalives_idle=31 keepalives_interval=7 keepalives_count=4 tcp_user_timeout=9000"))
	require.Equal(t, []int{1, 15, 15, 9, 9000}, options("tcp_user_timeout=9000"))
	off := options("keepalives=0 keepalives_idle=31")
	require.Zero(t, off[0])
	require.Equal(t, off[1], options("keepalives_idle=0")[1], "the system's default")

	require.False(t, one(t, "host=h keepalives_idle=1").Equal(one(t, "host=h keepalives_idle=2")))
	_, err = Parse("host=h keepalives_idle=1m")
	require.ErrorContains(t, err, "keepalives_idle must be a whole number")
}
