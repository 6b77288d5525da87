package topology

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

// waiterKey is the context key of the waiter for which the pool opens a connection.
type waiterKey struct{}

// waiter describes who waits for a new connection. The pool's own dials have none.
type waiter struct {
	// deadline is zero if the wait has no limit.
	deadline time.Time
	// lastResort is set if the waiter has no other node, and trial if it is a trial.
	lastResort, trial bool
	// redial is set if the connection is wanted only if it moves the node to a writer.
	redial bool
}

// connect opens a connection. It is the pool's constructor.
func (p *connPool) connect(ctx context.Context) (*Conn, error) {
	n := p.node
	ctx, cancel := n.topology.withLoginGrace(ctx, p.sockets)
	defer cancel()
	// The first operation gets the prober's connection, so that it waits for only one login. So does
	// an operation without another node if the server refuses it, or if it has no connection to wait
	// for while logins are slow or fail.
	w, _ := ctx.Value(waiterKey{}).(waiter)
	starved := func() bool { return w.lastResort && p.openConns() == 0 }
	if !w.redial {
		if c, err := p.takeFromProber(ctx, n.prober.slowLogin.Load() && starved()); c != nil || err != nil {
			return c, err
		}
	}
	connected := p.openConns() > 0 || n.prober.connected.Load()
	if s := n.state(); connected && s.Diverted.Found() && time.Since(s.DivertedAt) < n.topology.settings.ProbeInterval {
		return nil, n.topology.divertedError(s.Diverted) // the other cluster isn't dialed for each operation
	}
	seq, generation := n.topology.sequence.Load(), n.state().Generation
	conn, err := p.dial(ctx)
	if p.connector.ShouldRefreshCredential(err) {
		conn, err = p.dial(ctx)
	}
	if w.lastResort && pgerr.Code(err) != "" || err != nil && health.KindOf(err) != health.EventProbeTimeout && starved() {
		if c, err := p.takeFromProber(ctx, true); c != nil || err != nil {
			return c, err
		}
	}
	var c *Conn
	if err == nil {
		n.detectPooler(conn.PgConn())
		c, err = p.prepare(ctx, conn, time.Now(), generation, true)
	}
	if errors.Is(err, nodestate.ErrNotWriter) && starved() && !n.behindPooler() {
		if c, err := p.takeFromProber(ctx, true); c != nil || err != nil { // it still leads to the primary
			return c, err
		}
	}
	if err == nil && n.behindPooler() {
		return c, nil // the pooler may still refuse it; see awaitSession
	}
	return c, p.recordLogin(ctx, seq, err, p.openConns() > 0)
}

// takeFromProber returns the prober's connection, or nil if it isn't on offer.
func (p *connPool) takeFromProber(ctx context.Context, lastResort bool) (*Conn, error) {
	generation := p.node.prober.generation.Load()
	if s := p.node.state(); generation != s.Generation || s.Mismatch.Found() {
		return nil, nil // it was opened before a reset, or leads to another cluster
	}
	offered := p.handoff.Take(lastResort)
	if offered == nil {
		return nil, nil
	}
	c, err := p.prepare(ctx, offered.Conn, offered.ConnectedAt, generation, false)
	if err == nil && lastResort {
		c.answeredAt = 0 // the server may be gone, so the connection needs a ping
	}
	return c, err
}

// recordLogin reports the result of a login that began after seq operations. hasConns says
// whether the pool has other connections. It returns nil or a *connectError.
func (p *connPool) recordLogin(ctx context.Context, seq uint64, err error, hasConns bool) error {
	n := p.node
	if err == nil {
		p.lastFailure.Store(nil)
		n.apply(nodestate.Dialed{})
		return nil
	}
	denied, byServer := isDenial(err), pgerr.Code(err) != ""
	othersDial := byServer && !denied && p.Stat().Total > 1 // they may have taken the last places
	if errors.As(err, new(*pgconn.ConnectError)) && !errors.Is(err, errNodeDown) && ctx.Err() == nil || denied {
		event := nodestate.Dialed{Err: err, Unreachable: isUnreachable(err)}
		// A hook's error may be due to one operation's context.
		if w, _ := ctx.Value(waiterKey{}).(waiter); denied && !hasConns && (byServer || w.trial || n.state().LoginRefusal != nil) {
			event.Refusal = &nodestate.Refusal{Err: err, Seq: seq}
		}
		mayBeConnected := hasConns || othersDial || n.prober.connected.Load()
		event.LockedOut = (byServer || event.Refusal != nil) && !mayBeConnected
		n.apply(event)
	}
	saturated := othersDial || hasConns && (denied || byServer || isUnreachable(err) && n.state().AnswersWithoutDials())
	failure := &connectError{error: err, seq: seq, saturated: saturated}
	p.lastFailure.Store(failure)
	return failure
}

// errNoPrimary is the result of a redial that has found no writer.
var errNoPrimary = errors.New("the address still leads to a server that takes no writes")

// errDialGoexit is the result of a dial whose DialFunc has ended its goroutine.
var errDialGoexit = errors.New("the dial has ended its goroutine (runtime.Goexit)")

// dial runs BeforeConnect and logs in. The login may last for as long as its operation waits.
func (p *connPool) dial(ctx context.Context) (conn *pgx.Conn, err error) {
	config := p.config.Copy()
	usual, longest := p.node.loginTimeouts()
	switch w, waits := ctx.Value(waiterKey{}).(waiter); {
	case !waits:
		config.ConnectTimeout = usual
	case w.deadline.IsZero():
		config.ConnectTimeout = longest
	default:
		config.ConnectTimeout = min(max(time.Until(w.deadline), usual), longest)
	}
	record, err := p.connector.Prepare(ctx, config)
	if err != nil {
		return nil, err
	}
	config.DialFunc = socket.Detachable(config.DialFunc)
	ctx, end := p.limiter.StartDial(ctx, p.node.topology.clock.Nanos())
	unanswered := errDialGoexit
	defer func() { end(unanswered) }()
	conn, err = pgx.ConnectConfig(ctx, config)
	unanswered = err
	if pgerr.Code(err) != "" || isUnreachable(err) { // a refusal is an answer
		unanswered = nil
	}
	return conn, record(err)
}

// prepare makes a connection ready for the pool. If verify is set, it checks the server first.
// The caller reads generation before it gets the connection, so that no reset is missed.
func (p *connPool) prepare(ctx context.Context, conn *pgx.Conn, connectedAt time.Time, generation int32, verify bool) (*Conn, error) {
	ready := false
	defer func() { // also if AfterConnect ends the goroutine
		if !ready {
			_ = conn.Close(ctx) // the first error counts
		}
	}()
	c := newConn(p.node, conn, generation)
	if verify {
		w, _ := ctx.Value(waiterKey{}).(waiter)
		if err := p.verify(ctx, c, false); err != nil {
			return nil, err
		}
		if w.redial && p.node.Role().Role != role.Writer {
			return nil, errNoPrimary
		}
	}
	if c.socket != nil {
		c.socket.MarkEstablished()
	}
	c.connectedAt, c.answeredAt = connectedAt, c.AnsweredAt(0)
	if err := p.connector.AfterConnect(ctx, conn); err != nil {
		return nil, err
	}
	ready = true
	return c, nil
}

// verify refuses a new connection whose server must not get the node's work. A connection to a
// pooler is checked only for a redial, or when it has a session; the pool counts it by then, and
// inPool is set. The resolver checks the servers of a name with several addresses.
func (p *connPool) verify(ctx context.Context, c *Conn, inPool bool) (err error) {
	n := p.node
	w, _ := ctx.Value(waiterKey{}).(waiter)
	hasSession := inPool || w.redial
	c.unbound = false
	switch s := n.state(); {
	case s.Mismatch.Found():
		return n.topology.mismatchError(s.Mismatch)
	case p.resolver.HasMultipleServers():
	case n.behindPooler() && !hasSession:
		c.unbound = true
	case !s.Identified:
		c.readOnly = c.PG.ParameterStatus("in_hot_standby") == "on" && !hasSession
	default:
		timeout, _ := n.loginTimeouts()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		c.readOnly, err = n.verifyServer(ctx, c.PG, inPool)
		c.renewGeneration()
	}
	return err
}

// loginGrace is how long Close waits for connections that have no session yet. The cancel requests
// among them need a round trip, while an unanswered dial would last for all of closeGrace.
const loginGrace = 250 * time.Millisecond

// withLoginGrace returns the context for a login or a probe that should end with ctx. If ctx ends
// because the topology closes or falls asleep, the exchange gets loginGrace to finish: the server
// would log a broken connection.
func (t *Topology) withLoginGrace(ctx context.Context, sockets *socket.Set) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if (t.shutdown.closed() || t.idle.asleep()) && sockets.Len() > 0 {
			time.AfterFunc(loginGrace, cancel)
		} else {
			cancel()
		}
	})
	return extended, func() {
		stop()
		cancel()
	}
}
