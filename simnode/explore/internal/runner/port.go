package runner

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode"
)

// port is the port of one copy, which tells its connections from the others' with any driver.
type port struct {
	listener net.Listener
	cancel   context.CancelFunc // interrupts the backoff after a failed Accept
	accepts  sync.WaitGroup
	// open has, as its keys, each net.Conn that a node serves.
	open sync.Map

	mu    sync.Mutex
	serve func(net.Conn) // guarded by mu; nil between two runs. It doesn't wait
}

func openPort(number string) (*port, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", number))
	if err != nil {
		return nil, fmt.Errorf("a port for the program: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &port{listener: listener, cancel: cancel}
	// Ends when close closes the listener.
	p.accepts.Go(func() { p.accept(ctx) })
	return p, nil
}

func (p *port) address() string { return p.listener.Addr().String() }

func (p *port) accept(ctx context.Context) {
	for {
		conn, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of descriptors: the end of the run gives some back
			select {
			case <-time.After(10 * time.Millisecond):
				continue
			case <-ctx.Done():
				return
			}
		}
		p.mu.Lock()
		if p.serve != nil {
			p.serve(conn)
		} else {
			_ = conn.Close()
		}
		p.mu.Unlock()
	}
}

// admit passes connections to a node, which serves them until ctx ends. count is told +1 for each,
// and -1 when its session is gone. shut admits no more, and waits until all are gone.
func (p *port) admit(ctx context.Context, node *simnode.Node, client string, count func(int)) (shut func()) {
	var served sync.WaitGroup
	p.setServe(func(conn net.Conn) {
		// Ends with the connection, or with ctx.
		served.Go(func() {
			p.open.Store(conn, true)
			defer p.open.Delete(conn)
			count(1)
			defer count(-1)
			_ = node.Serve(ctx, conn, client) // it fails only if the cluster is closed
		})
	})
	return func() {
		p.setServe(nil)
		served.Wait()
	}
}

// closeConnections closes the connections that are open now, and goes on admitting new ones.
func (p *port) closeConnections() {
	for conn := range p.open.Range {
		_ = conn.(net.Conn).Close() // it may have ended meanwhile
	}
}

func (p *port) setServe(serve func(net.Conn)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.serve = serve
}

func (p *port) close() {
	p.cancel()
	_ = p.listener.Close()
	p.accepts.Wait()
}
