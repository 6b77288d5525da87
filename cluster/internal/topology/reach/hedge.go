package reach

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// hedgeDelay is how long a server may be silent during a login before another login begins.
	// It covers one lost packet, or two round trips around the globe.
	hedgeDelay = time.Second
	// maxHedges bounds the logins beside the first. So each has four seconds until it is
	// replaced, which TLS and a password need at half a second a round trip.
	maxHedges = 4
)

// ErrGoexit is the error of an Open, or of a whole probe, that has ended its goroutine.
var ErrGoexit = errors.New("a hook, DialFunc or a handler has ended the probe's goroutine (runtime.Goexit)")

// Hedger opens a connection to one server with concurrent attempts.
type Hedger[C any] struct {
	// Open opens a connection, and fails when its context ends. It is called concurrently;
	// first is true for the first call only.
	Open func(ctx context.Context, first bool) (C, error)
	// Close closes a surplus connection.
	Close func(C)
	// ExpectedDuration returns how long a login takes at least, as far as is known. No hedge begins earlier.
	ExpectedDuration func() time.Duration
	// LastActivity returns when the server last sent anything, or a login last waited for a hook.
	LastActivity func() time.Time
}

// attempt is one call of Open.
type attempt[C any] struct {
	cancel context.CancelFunc
	conn   C
	err    error
}

// Connect opens one connection. For each second in which the server is silent it begins another
// login, because TCP may retransmit lost packets long after the network has recovered. The
// first login to end decides the result. Connect returns when all of them have ended.
func (h Hedger[C]) Connect(ctx context.Context) (C, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan *attempt[C])
	began := time.Now()
	attempts := []*attempt[C]{h.start(ctx, true, ended)} // without those that were replaced
	ticker := time.NewTicker(hedgeDelay)
	defer ticker.Stop()
	var result *attempt[C]
	for running := 1; running > 0; {
		select {
		case a := <-ended:
			running--
			switch {
			case result == nil && (a.err == nil || slices.Contains(attempts, a)):
				result = a
				cancel()
			case a.err == nil:
				h.Close(a.conn)
			}
		case <-ticker.C:
			if ctx.Err() != nil || time.Since(began) < h.ExpectedDuration()+hedgeDelay/2 || time.Since(h.LastActivity()) < hedgeDelay {
				continue
			}
			if len(attempts) > maxHedges {
				attempts[1].cancel()
				attempts = slices.Delete(attempts, 1, 2)
			}
			attempts = append(attempts, h.start(ctx, false, ended))
			running++
		}
	}
	return result.conn, result.err
}

func (h Hedger[C]) start(ctx context.Context, first bool, ended chan<- *attempt[C]) *attempt[C] {
	ctx, cancel := context.WithCancel(ctx)
	a := &attempt[C]{cancel: cancel, err: ErrGoexit}
	go func() { // ends with Open, for which Connect waits
		defer func() { ended <- a }()
		defer cancel()
		a.conn, a.err = h.Open(ctx, first)
	}()
	return a
}
