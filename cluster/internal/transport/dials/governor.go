package dials

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/health"
)

// Config describes a Governor.
type Config struct {
	// Max bounds the dials in progress.
	Max int
	// Crowded reports whether an error says that the server has no room for another
	// connection; nil means that none does.
	Crowded func(error) bool
	// Breaker is the node's. Only Consent and Blame need it.
	Breaker *health.Breaker
}

// Governor decides about the dials to one node. It is safe for concurrent use.
//
// It is asked at each step towards a new connection: Consent before the node is used at
// all, MayWait before an operation waits for the pool, MayOpen before the pool opens a
// connection, and Enter before each socket, those of cancel requests included.
type Governor struct {
	Watch

	config  Config
	wary    atomic.Int32 // answers still owed to the breaker after a failure
	refused atomic.Pointer[error]
	slots   chan struct{} // one token per dial in progress
	pace    pace
	crowd   crowd
}

// New returns a governor that has no reason to refuse yet.
func New(config Config) *Governor {
	return &Governor{config: config, slots: make(chan struct{}, config.Max)}
}

// tryBound is how long an operation waits that tries whether a node whose dials hang
// answers again: long enough for one on a local network. The next operation uses a
// connection that is opened later.
const tryBound = 5 * time.Millisecond

// MayWait returns how much of limit an operation may wait for a new connection, or an
// error if dials hang and no other try is due. need says that the operation has no other
// node; full reports whether the pool has reached its limit.
func (g *Governor) MayWait(now int64, limit time.Duration, need bool, full func() bool) (time.Duration, error) {
	switch hang := g.Hang(now); {
	case hang == nil:
		return limit, nil
	case g.Try(now, need, full()):
		return min(limit, tryBound), nil
	default:
		return 0, hang
	}
}

// MayOpen returns the server's last answer if it had no room and isn't to be asked again
// yet. opening is the number of connections that are being opened.
func (g *Governor) MayOpen(now int64, opening int) error { return g.crowd.refuses(now, opening) }

// Opened notes how an attempt to open a connection has ended, and reports whether the
// server had no room.
func (g *Governor) Opened(now int64, err error) (crowded bool) {
	crowded = err != nil && g.config.Crowded != nil && g.config.Crowded(err)
	g.crowd.note(now, crowded, err)
	return crowded
}

// Crowded reports whether the server has had no room since it last accepted a connection.
func (g *Governor) Crowded() bool { return g.crowd.known() }

// Enter waits until a socket may be dialed, or returns the context's error. Each success
// needs one Leave.
func (g *Governor) Enter(ctx context.Context) error {
	select {
	case g.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	err := g.pace.wait(ctx)
	if err != nil {
		g.Leave()
	}
	return err
}

// Leave ends a dial.
func (g *Governor) Leave() { <-g.slots }

// Pace bounds the dials to so many per second, after a burst that needn't wait;
// zero per second is no bound. Dials that wait for their turn are dials in progress.
func (g *Governor) Pace(perSecond, burst int) { g.pace.set(perSecond, burst) }

// Refuse makes every dial fail with err until Allow is called.
func (g *Governor) Refuse(err error) { g.refused.Store(&err) }

// Allow ends a refusal.
func (g *Governor) Allow() { g.refused.Store(nil) }

// Refused returns the error of Refuse, or nil.
func (g *Governor) Refused() error {
	if err := g.refused.Load(); err != nil {
		return *err
	}
	return nil
}
