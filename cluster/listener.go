package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cenkalti/backoff/v4"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/notify"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/retry"
)

// ErrCannotListen is found in the error of [Listener.Listen] if the servers deliver no notifications:
// behind a pooler in transaction mode, on an engine without LISTEN, or if all nodes are standbys.
var ErrCannotListen = notify.ErrCannotListen

// Listener receives the notifications of PostgreSQL's NOTIFY, and reconnects after a failure.
//
// The callbacks run one at a time, on the goroutine that calls Listen and with its context. They may
// use the pool, and close it. While a callback runs, further notifications wait on the server. A panic
// in a callback closes the listener's connection, and reaches the caller of Listen.
type Listener struct {
	// Channels are the names of the channels. They are case-sensitive, as in pg_notify.
	Channels []string
	// OnConnect, if set, is called each time LISTEN has taken effect on a new connection, including
	// the first. Notifications that were sent while the listener wasn't connected are lost, so
	// OnConnect should query the database for any work that it has missed. If OnConnect fails, the
	// listener logs the error, reconnects, and calls OnConnect again.
	OnConnect func(ctx context.Context) error
	// OnNotification is called with each notification. If it fails, the listener logs the error and goes on.
	OnNotification func(ctx context.Context, n *pgconn.Notification) error
}

// Listen receives notifications and calls the callbacks until ctx ends or the pool is closed. It
// listens on the node to which the pool sends NOTIFY: the primary, the one writer of a multi-writer
// cluster, or the coordinator of Citus. After a failover it moves to the new such node. With
// [WithNode] it listens only on the named node.
//
// Listen returns:
//   - the context's error when ctx ends;
//   - [ErrClosed] when the pool is closed, although Close doesn't wait for Listen to return;
//   - [ErrCannotListen] with the reason if LISTEN can't work;
//   - the server's error if the listener's first login is refused.
//
// After any other failure Listen tries again. It logs a warning about once a minute, to slog's
// default logger if the pool has no logger.
//
// The listener holds one connection, to which neither max_conns_per_node nor pool_max_conn_lifetime
// applies. While Listen runs, the pool keeps probing its nodes, and the Listener's fields must not
// change.
func (l *Listener) Listen(ctx context.Context, pool *Cluster) error { return l.listen(ctx, ctx, pool) }

// listen is Listen until running ends. running must be derived from ctx, which the callbacks get.
func (l *Listener) listen(ctx, running context.Context, c *Cluster) error {
	if err := l.validate(); err != nil {
		return err
	}
	running, remove := c.topology.AddListener(running)
	defer remove()
	loop := listenLoop{
		listener: l, topology: c.topology, events: &c.events, node: hintsOf(ctx).node, began: time.Now(),
		pauses: retry.NewBackOff(retry.Policy{Base: minReconnectPause, Cap: maxReconnectPause, MaxAttempts: math.MaxInt}, c.topology.Seed()),
	}
	err := backoff.Retry(func() error { return loop.attempt(ctx, running) }, backoff.WithContext(loop.pauses, running))
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case running.Err() != nil:
		return context.Cause(running)
	default:
		return err
	}
}

// maxChannelBytes is PostgreSQL's limit for a name. LISTEN would cut a longer one, which pg_notify refuses.
const maxChannelBytes = 63

func (l *Listener) validate() error {
	if len(l.Channels) == 0 || l.OnNotification == nil {
		return errors.New("anywriter: a Listener needs Channels and OnNotification")
	}
	for _, name := range l.Channels {
		isText := utf8.ValidString(name) && !strings.Contains(name, "\x00")
		if !isText || name == "" || len(name) > maxChannelBytes {
			return fmt.Errorf("anywriter: the name of channel %q must be 1 to %d bytes of UTF-8 without NUL", name, maxChannelBytes)
		}
	}
	return nil
}

const (
	// minReconnectPause and maxReconnectPause bound the first and the longest pause between two
	// connections. An attempt itself waits for a node, so the pauses only spare a server that keeps
	// ending the session, or an OnConnect that keeps failing.
	minReconnectPause = 50 * time.Millisecond
	maxReconnectPause = 5 * time.Second
	// listenTimeout is how long one attempt waits for a node and for LISTEN. A failover that ends sooner
	// causes no warning.
	listenTimeout = 10 * time.Second
	// listenWarningInterval keeps a long outage from filling the log.
	listenWarningInterval = time.Minute
)

// listenLoop is one call of Listen.
type listenLoop struct {
	listener *Listener
	topology *topology.Topology
	events   *events
	// node is the address of WithNode, or "".
	node   string
	began  time.Time
	pauses backoff.BackOff

	// listened is set once LISTEN has taken effect on a connection.
	listened bool
	// warnedAt is when a failure was last reported, or zero.
	warnedAt time.Time
}

// attempt listens on one connection until that is lost. Its error is never nil, and is permanent if
// another attempt wouldn't help.
func (p *listenLoop) attempt(ctx, running context.Context) error {
	subscription, err := p.subscribe(running)
	if err != nil {
		return p.failed(running, err)
	}
	defer subscription.Close()
	if !p.listened && subscription.MissesWriters() {
		p.events.WarnByDefault("the listener gets only the notifications of node " + subscription.Node() +
			", but other servers get writes too: set max_writers=1, or run a listener for each node with WithNode")
	}
	p.listened = true
	since := time.Now()
	if onConnect := p.listener.OnConnect; onConnect != nil {
		if err := onConnect(ctx); err != nil {
			return p.failed(running, errors.New("OnConnect: "+err.Error())) // its causes aren't the listener's
		}
	}
	for n := range subscription.Notifications() {
		if err := p.listener.OnNotification(ctx, n); err != nil && running.Err() == nil {
			p.events.WarnByDefault(fmt.Sprintf("the listener's OnNotification has failed for channel %q: %v", n.Channel, err))
		}
	}
	err = subscription.Err()
	if running.Err() != nil || errors.Is(err, ErrCannotListen) {
		return backoff.Permanent(err)
	}
	if time.Since(since) > maxReconnectPause {
		p.pauses.Reset()
	}
	p.events.Warn(fmt.Sprintf("the listener leaves node %s and reconnects: %v", subscription.Node(), err))
	return err
}

func (p *listenLoop) subscribe(running context.Context) (*notify.Subscription, error) {
	return notify.Subscribe(running, notify.Config{Topology: p.topology, Node: p.node, Channels: p.listener.Channels, Timeout: listenTimeout})
}

// failed reports why the program isn't listening, and returns the attempt's error.
func (p *listenLoop) failed(running context.Context, err error) error {
	failure := notify.Failure{
		Unsupported:  errors.Is(err, ErrCannotListen),
		Refused:      errors.As(err, new(*topology.RefusedError)) || errors.As(err, new(*topology.MismatchError)),
		OnlyStandbys: p.topology.OnlyStandbys(p.node),
		Listened:     p.listened,
		Elapsed:      time.Since(p.began),
	}
	err = publicError(err)
	switch verdict := notify.Decide(failure); {
	case running.Err() != nil, errors.Is(err, ErrClosed), verdict == notify.GiveUp:
		return backoff.Permanent(err)
	case verdict == notify.NoPrimary:
		return backoff.Permanent(fmt.Errorf("%w: it needs a node that takes writes, because a standby gets no notifications", ErrCannotListen))
	}
	if p.warnedAt.IsZero() || time.Since(p.warnedAt) >= listenWarningInterval {
		p.warnedAt = time.Now()
		p.events.WarnByDefault(fmt.Sprintf("the listener gets no notifications, and tries again: %v", err))
	}
	return err
}
