package dials

import (
	"context"
	"sync"

	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

// Background is a login for which its caller doesn't wait. Create it with StartBackground.
type Background[C any] struct {
	cancel context.CancelFunc
	// done is closed when conn and err have the result.
	done chan struct{}
	conn C
	err  error
	// running counts the goroutine, which reports the end after it has closed done.
	running sync.WaitGroup
}

// StartBackground calls login in a goroutine, and then ended. The caller must call Result.
func StartBackground[C any](login func(context.Context) (C, error), ended func()) *Background[C] {
	ctx, cancel := context.WithCancel(context.Background())
	b := &Background[C]{cancel: cancel, done: make(chan struct{})}
	b.running.Go(func() { // ends with login, which Result cancels
		defer ended()
		defer close(b.done)
		b.conn, b.err = login(ctx)
	})
	return b
}

// Progress returns how far the login is. b may be nil.
func (b *Background[C]) Progress() logins.Progress {
	if b == nil {
		return logins.NotBegun
	}
	select {
	case <-b.done:
		return logins.Ended
	default:
		return logins.Running
	}
}

// Result cancels the login unless it has ended, and waits for its result.
func (b *Background[C]) Result() (C, error) {
	b.cancel()
	b.running.Wait()
	return b.conn, b.err
}
