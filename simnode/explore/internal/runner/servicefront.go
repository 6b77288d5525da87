package runner

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Front is the one address at which all processes of a service are known, as behind a load balancer. A
// service may put it into links, redirects and tokens, and compare it with the Origin of a request. During
// a recording it leads to the recorder, and otherwise to a process.
//
// The zero value is ready, and is safe for concurrent use. The Runners of all jobs share one Front, and
// the last of them closes it.
type Front struct {
	mu       sync.Mutex
	httpPort string // "" until the first process starts
	// port is nil until the first process listens, since that may take httpPort for itself.
	port *port
	// bypassed is set if it has, or if the Runner was given no Front. Each process is then known at its own address.
	bypassed bool
	// recorder is the address of the recorder, or "".
	recorder string
	// backends has the address of each Runner's latest process.
	backends map[*Runner]string

	// guessed is set if a connection has come while several Runners had a process.
	guessed atomic.Bool
	cancel  context.CancelFunc // ends the forwarded connections
	forward sync.WaitGroup
}

// url returns the address for a process that listens at own.
func (f *Front) url(own string) (_ string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bypassed {
		return own, nil
	}
	for f.httpPort == "" || loopbackURL(f.httpPort) == own {
		if f.httpPort, err = ChooseServicePort(); err != nil {
			return "", fmt.Errorf("a port for the service: %w", err)
		}
	}
	return loopbackURL(f.httpPort), nil
}

// unopenedPort returns the Front's port while a process can still take it, and otherwise "".
func (f *Front) unopenedPort() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.port != nil || f.bypassed {
		return ""
	}
	return f.httpPort
}

// add takes the address at which a Runner's new process listens.
func (f *Front) add(r *Runner, host, httpPort string) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bypassed = f.bypassed || httpPort == f.httpPort; f.bypassed {
		return nil
	}
	if f.port == nil {
		if f.port, err = openPort(f.httpPort); err != nil {
			return err
		}
		var ctx context.Context
		ctx, f.cancel = context.WithCancel(context.Background())
		f.backends = map[*Runner]string{}
		f.port.setServe(func(conn net.Conn) {
			f.forward.Go(func() { pipe(ctx, conn, f.target()) }) // ends with the connection, or with remove
		})
	}
	f.backends[r] = net.JoinHostPort(host, httpPort)
	return nil
}

// remove forgets a Runner, and closes the Front after the last one.
func (f *Front) remove(r *Runner) {
	f.mu.Lock()
	delete(f.backends, r)
	p, cancel, isLast := f.port, f.cancel, f.port != nil && len(f.backends) == 0
	if isLast {
		f.port = nil
	}
	f.mu.Unlock()
	if isLast {
		p.close()
		cancel()
		f.forward.Wait()
	}
}

// leadTo sends new connections to the recorder at an address, or with "" to the processes again. It
// returns the URL at which the client reaches the recorder.
func (f *Front) leadTo(recorder string) (url string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.recorder = recorder; f.bypassed {
		return "http://" + recorder
	}
	return loopbackURL(f.httpPort)
}

// target returns the address for a new connection. Outside a recording the service calls itself, most
// likely from a process that is in a run.
func (f *Front) target() (address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.recorder != "" {
		return f.recorder
	}
	f.guessed.CompareAndSwap(false, len(f.backends) > 1)
	for r, backend := range f.backends {
		if address == "" || r.active.Load() != nil {
			address = backend
		}
	}
	return address
}

// HasGuessed reports whether the service has called itself while it had several processes. The call may
// then have reached another job's process.
func (f *Front) HasGuessed() bool { return f.guessed.Load() }

// pipe connects a client to an address, until the server closes its connection or ctx ends.
func pipe(ctx context.Context, client net.Conn, address string) {
	var upload sync.WaitGroup
	defer upload.Wait()
	defer func() { _ = client.Close() }()
	server, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	closeBoth := func() { _, _ = server.Close(), client.Close() }
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	upload.Go(func() { // ends with the client's connection
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite() // a client may still wait for the response
	})
	_, _ = io.Copy(client, server)
}
