package runner

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"
)

// A service binds its port itself, a moment after the port was chosen, and again after each restart.
// Meanwhile the kernel could give an ephemeral port to any other socket. So the port comes from below
// the ephemeral ranges, which begin at 32768 on Linux and at 49152 on macOS and Windows. It is above 10080,
// the highest port that fetch refuses.
const (
	minServicePort, maxServicePort = 10_100, 19_999
	servicePortAttempts            = 100
)

// loopbackHosts returns the addresses on which a service may listen. "localhost" may be either.
func loopbackHosts() []string { return []string{"127.0.0.1", "::1"} }

// chooseServicePort returns a free port. It is random, so that searches in parallel get different ones.
func chooseServicePort() (string, error) {
	var err error
	for range servicePortAttempts {
		port := strconv.Itoa(minServicePort + rand.IntN(maxServicePort-minServicePort+1))
		if err = checkPortIsFree(port); err == nil {
			return port, nil
		}
	}
	return "", err
}

// checkPortIsFree also connects to the port, because a successful bind doesn't rule out a server on
// the other loopback address. Explore would send its requests to that server.
func checkPortIsFree(port string) error {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		return err
	}
	if err := listener.Close(); err != nil {
		return err
	}
	if slices.ContainsFunc(loopbackHosts(), func(host string) bool { return isListening(net.JoinHostPort(host, port), time.Second) }) {
		return fmt.Errorf("port %s is in use", port)
	}
	return nil
}

func isListening(address string, timeout time.Duration) bool {
	conn, err := net.DialTimeout("tcp", address, timeout)
	return err == nil && conn.Close() == nil
}
