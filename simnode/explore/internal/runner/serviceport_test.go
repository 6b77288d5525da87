package runner

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServicePortIsNotEphemeral(t *testing.T) {
	port, err := chooseServicePort()
	require.NoError(t, err)
	number, err := strconv.Atoi(port)
	require.NoError(t, err)
	require.Less(t, number, 32768)
}

func TestPortOfAnotherServerIsNotUsable(t *testing.T) {
	for _, host := range loopbackHosts() {
		t.Run(host, func(t *testing.T) {
			listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
			if err != nil && host == "::1" {
				t.Skip("no IPv6 on the loopback")
			}
			require.NoError(t, err)
			defer listener.Close()
			_, port, err := net.SplitHostPort(listener.Addr().String())
			require.NoError(t, err)
			require.False(t, isUsablePort(port))
		})
	}
}
