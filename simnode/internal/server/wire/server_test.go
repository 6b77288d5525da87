package wire_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// slowListener closes as a TCP listener does: the first Close interrupts Accept and then releases the
// port, and a second Close returns at once.
type slowListener struct {
	net.Listener
	closing               atomic.Bool
	interrupted, released chan struct{}
}

func (l *slowListener) Accept() (net.Conn, error) {
	<-l.interrupted
	return nil, net.ErrClosed
}

func (l *slowListener) Close() error {
	if l.closing.Swap(true) {
		return net.ErrClosed
	}
	close(l.interrupted)
	<-l.released
	return nil
}

func TestServeReturnsOnlyWhenItsPortIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, options{})
		ln := &slowListener{interrupted: make(chan struct{}), released: make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- s.Serve(ctx, ln, nil) }()
		cancel()
		synctest.Wait()
		returnedEarly := len(served) > 0
		close(ln.released)
		require.NoError(t, <-served)
		require.False(t, returnedEarly)
	})
}
