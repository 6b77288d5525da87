package address

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
)

// loopback is where nodes listen; the simulator is never reachable from outside.
const loopback = "127.0.0.1"

// The range that free ports are taken from. It lies below the range from which
// operating systems take the ports of outgoing connections, so that the port of
// a killed node is not lost to one of them before the node starts again.
const (
	firstFreePort = 10_000
	lastFreePort  = 29_999
	freePortCount = lastFreePort - firstFreePort + 1
)

// MemoryPort is the port in the address of node 1 of a cluster without
// listeners. Nothing listens there; it is a name.
const MemoryPort = 6432

// Listen opens the TCP listener of every node: consecutive ports from first, or
// free ones if first is 0.
func Listen(nodes, first int) (listeners []net.Listener, err error) {
	defer func() {
		if err != nil {
			for _, ln := range listeners {
				_ = ln.Close()
			}
			listeners = nil
		}
	}()
	for i := range nodes {
		var ln net.Listener
		if first == 0 {
			ln, err = ListenFree()
		} else {
			ln, err = ListenPort(first + i)
		}
		if err != nil {
			return listeners, fmt.Errorf("simnode: node %d: %w", i+1, err)
		}
		listeners = append(listeners, ln)
	}
	return listeners, nil
}

// ListenPort opens a listener on one port.
func ListenPort(port int) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false) // the loopback has one path, and such a listener takes longer to open
	return config.Listen(context.Background(), "tcp", HostPort(port))
}

// portSequence names each port of the range once before it repeats one. So this process doesn't take the
// port of one of its killed nodes, or of a service that is about to start.
type portSequence struct {
	// stride has no factor in common with freePortCount.
	start, stride uint64
	taken         atomic.Uint64
}

func (s *portSequence) next() int {
	return firstFreePort + int((s.start+s.taken.Add(1)*s.stride)%freePortCount)
}

// freePorts is shared by all clusters, as the ports are. It must differ between processes that start
// together, so it is the one draw that no seed decides.
var freePorts = portSequence{start: rand.Uint64N(freePortCount), stride: 10*rand.Uint64N(freePortCount/10) + 1}

// ListenFree takes a free port of the range.
func ListenFree() (net.Listener, error) {
	var errs []error
	for range 50 {
		ln, err := ListenPort(freePorts.next())
		if err == nil {
			return ln, nil
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("no free port in 50 tries between %d and %d: %w", firstFreePort, lastFreePort, errors.Join(errs...))
}

// PortOf returns the port of a TCP listener.
func PortOf(ln net.Listener) int {
	return ln.Addr().(*net.TCPAddr).Port
}

// HostPort returns the address of a port on the loopback interface.
func HostPort(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }
