package topology

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

const (
	// minLoginBackoff is the prober's first pause after a refused login. It doubles each time.
	minLoginBackoff = 500 * time.Millisecond
	// maxRefusedBackoff bounds the pause after a denial, which may lock the role out. Operations
	// don't wait for it: they have trials.
	maxRefusedBackoff = 30 * time.Second
	// maxFullBackoff bounds the pause while the node gives no further connection: the server is
	// full, or the address has moved away from the primary.
	maxFullBackoff = time.Second

	// While no node takes writes, the address of a node that takes none is dialed again: every
	// redialInterval if there has been a writer, and otherwise every readersRedialInterval.
	redialInterval, readersRedialInterval = time.Second, 30 * time.Second
	// forbiddenConnLifetime is how often the prober of a lagging replica, or of another cluster's
	// server, reconnects. The address may also lead to a better server, and has no other work.
	forbiddenConnLifetime = 2 * time.Second
)

func (d *privateDialer) init(config *pgx.ConnConfig, dial DialFunc, pulse *health.Pulse, timeout time.Duration) {
	d.limiter = dials.New(dials.Config{MaxConcurrent: maxDials})
	d.sockets = socket.NewSet(dial, d.limiter, pulse)
	d.config = config.Copy()
	d.config.DialFunc, d.config.ConnectTimeout = d.sockets.Dial, timeout
}

// close closes a connection. If it is idle, the server gets a Terminate, or it would log an error.
func (d *privateDialer) close(conn *pgconn.PgConn) {
	if !conn.IsBusy() && !conn.IsClosed() {
		closeAndWait(conn, loginGrace)
	}
	// pgx may be about to dial a cancel request.
	d.limiter.Block(errNodeDown)
	defer d.limiter.Unblock()
	d.sockets.AbortAll()
	closeAndWait(conn, time.Second)
}

func (p *prober) init(n *Node, dial DialFunc) {
	_, timeout := n.loginTimeouts() // other logins begin beside a silent one
	p.privateDialer.init(n.pool.config, dial, n.pulse, timeout)
	p.node, p.stopLock = n, make(chan struct{}, 1)
	n.pulse.CheckBy(p.checkAlive)
}

// checkAlive returns nil if the server answers on a new connection, which needs no login. That
// tells a busy pooler from a frozen one. The port of a frozen process stays open, so a pooler's
// refusal counts as an answer.
func (p *prober) checkAlive(ctx context.Context) error {
	ctx, cancel := p.node.topology.withLoginGrace(ctx, p.sockets)
	defer cancel()
	err := reach.CheckAlive(ctx, &p.config.Config)
	if p.node.state().Pooler && health.KindOf(err) == health.EventRefused {
		return nil
	}
	return err
}

// probe is the node's probe for the monitor. An error lowers the node's rank.
func (p *prober) probe(monitorCtx context.Context) error {
	n := p.node
	ctx, cancel := n.topology.withLoginGrace(monitorCtx, p.sockets)
	defer cancel()
	p.withdrawOffer()
	if p.conn != nil && p.shouldReconnect() {
		p.disconnect()
	}
	result := nodestate.ProbeEnded{Err: reach.ErrGoexit, SentAt: time.Now(), OnOpenConn: p.conn != nil}
	defer func() {
		if result.Err == reach.ErrGoexit { // a function of the application has ended the goroutine
			p.sockets.AbortAll()
			p.disconnect()
		}
		p.lastProbeAt = n.topology.clock.Nanos()
		result.TimedOut = monitorCtx.Err() != nil || health.KindOf(result.Err) == health.EventProbeTimeout
		if result.Err != errProbeSkipped {
			n.apply(result)
			n.topology.cutReplaced()
		}
	}()
	if p.conn != nil {
		result.Err = p.probeOwnConn(ctx)
	}
	// The end of an idle session, or of one of a name's servers, says nothing about the node.
	if !result.OnOpenConn || p.conn == nil && (endedIdle(result.Err) || n.pool.resolver.HasMultipleServers()) {
		result.Err, result.OnOpenConn = reach.ErrGoexit, false
		result.Err = p.probeWithoutConn(ctx)
	}
	if result.Err == nil {
		p.afterAnswer()
	}
	return result.Err
}

// shouldReconnect reports whether the prober must replace its connection.
func (p *prober) shouldReconnect() bool {
	n, age := p.node, time.Since(p.connectedAt)
	limit := n.connLifetime()
	if s := n.state(); s.Mismatch.Found() || s.Lagging && !s.TakesWrites() {
		limit = min(limit, forbiddenConnLifetime)
	}
	return age > limit || p.generation.Load() != n.state().Generation || n.pool.resolver.ShouldReconnect(p.conn, age)
}

// probeOwnConn probes the node on the prober's connection, and drops the connection if it breaks.
func (p *prober) probeOwnConn(ctx context.Context) (err error) {
	n, c := p.node, serverConnOf(p.conn)
	if c.profile == nil {
		err = n.identify(ctx, c)
		if err == nil {
			err = p.verifyServer(ctx, c)
		}
		if err != nil {
			c.profile = nil // The connection is dropped below.
		} else {
			n.adoptServer(c, true)
			if s := n.state(); s.HasServer(c.identity) { // a connection of the pool may have moved the node again
				p.generation.Store(s.Generation)
			}
		}
	}
	if claim, ok := p.claimFromLogin(); ok && err == nil {
		n.apply(nodestate.Probed{Identity: c.identity, Claim: claim, SentAt: time.Now()})
	} else if err == nil {
		err = n.refresh(ctx, c, onOwnConn)
	}
	if p.conn.IsClosed() {
		n.recordBrokenConn(p.conn, err)
	}
	if p.conn.IsClosed() || c.profile == nil {
		p.disconnect()
	}
	return err
}

// errPoolHasPrimary says that the prober's new connection leads to a standby or an old primary,
// while the pool's connections still lead to the primary.
var errPoolHasPrimary = errors.New("only the open connections lead to the primary")

// verifyServer returns errPoolHasPrimary if the node must not follow the prober's new connection to
// another server. The rule is that for a new connection of the pool. A pooler, and a name with
// several servers, are exempt, because their open connections may change servers too.
func (p *prober) verifyServer(ctx context.Context, c *serverConn) error {
	n, s := p.node, p.node.state()
	sameCluster := s.Identified && !c.identity.Foreign(s.Identity)
	moved := sameCluster && !s.HasServer(c.identity) && !n.behindPooler()
	if !moved || !s.IsPrimary() || n.pool.openConns() == 0 {
		return nil
	}
	_, err := n.verifyServer(ctx, c.pg, false)
	if !isWrongServer(err) {
		return err
	}
	if p.poolAnswers(ctx) && n.state().IsPrimary() {
		return errPoolHasPrimary
	}
	return nil
}

// claimFromLogin returns the role that the server has reported at the login, if that is enough: in
// the first probe of an only PostgreSQL server. Each query would delay the program's first answer.
func (p *prober) claimFromLogin() (role.Claim, bool) {
	t, s := p.node.topology, p.node.state()
	alone := len(t.all()) == 1 && !t.settings.Discovers() && !s.OneOfMany
	if !alone || s.Claim.Role != role.Unknown || s.Profile.Name != "postgres" || t.config.Examine != nil {
		return role.Claim{}, false
	}
	return role.ClaimFromLogin(p.conn.ParameterStatus)
}

// probeWithoutConn logs in and probes. If the login fails, the pool's connections answer instead.
func (p *prober) probeWithoutConn(ctx context.Context) error {
	n, b := p.node, &p.backoff
	if time.Now().Before(b.next) {
		switch s := n.state(); {
		case s.LoginRefusal != nil && !s.Overruled: // no operation uses the node
			return errProbeSkipped
		case p.poolAnswers(ctx):
			return nil
		case n.pool.openConns() > 0: // they are all busy
			return p.checkAlive(ctx)
		case s.LoginRefusal != nil:
			return errProbeSkipped
		case dialEvent(b.err) == health.EventFull && !isUnreachable(s.LastError): // The pool's dial may be newer.
			return errProbeSkipped
		}
	}
	seq, first := n.topology.sequence.Load(), p.lastProbeAt == 0
	err := p.login(ctx)
	loggedIn := err == nil
	if loggedIn {
		err = p.probeOwnConn(ctx)
	}
	if p.conn != nil {
		*b = loginBackoff{}
		n.apply(nodestate.Dialed{})
		return err
	}
	if errors.Is(err, errPoolHasPrimary) { // The pool's connections answer the next probes.
		b.err = err
		b.extend(maxFullBackoff)
		n.apply(nodestate.Dialed{})
		return nil
	}
	if ctx.Err() != nil || loggedIn && pgerr.Code(err) == "" {
		return err // the server has refused nothing
	}
	if first {
		seq = n.topology.sequence.Load() // this login stands in for those of the first operations
	}
	return p.loginFailed(ctx, seq, err)
}

// loginFailed returns the result of a probe whose login has failed after seq operations.
func (p *prober) loginFailed(ctx context.Context, seq uint64, err error) error {
	n, b := p.node, &p.backoff
	b.err, b.since = err, cmp.Or(b.since, n.topology.clock.Nanos())
	event := nodestate.Dialed{Err: err, Unreachable: isUnreachable(err)}
	if isDenial(err) {
		event.Refusal = &nodestate.Refusal{Err: err, Seq: seq}
	}
	n.apply(event)
	if event.Refusal != nil {
		b.extend(maxRefusedBackoff)
		return nil // the server is healthy
	}
	switch answers, kind := p.poolAnswers(ctx), dialEvent(err); {
	case isShuttingDown(err): // other nodes are better
		return err
	case answers, pgerr.Code(err) != "" && n.pool.openConns() > 0:
		b.extend(maxFullBackoff)
		return nil
	case kind == health.EventFull:
		b.extend(maxFullBackoff)
	}
	return err
}

func (b *loginBackoff) extend(limit time.Duration) {
	b.pause = min(max(2*b.pause, minLoginBackoff), limit)
	b.next = time.Now().Add(b.pause)
}

// poolAnswers reports whether the server answers a probe on an idle connection of the pool, or has
// sent anything on a busy one since the last probe.
func (p *prober) poolAnswers(ctx context.Context) bool {
	n := p.node
	if _, err := n.probeOnPool(ctx, connRequest{idleOnly: true}, onPoolConn); !errors.Is(err, errNoIdleConn) {
		return err == nil
	}
	lastRead := n.topology.clock.At(n.pulse.Base()) + int64(n.pool.sockets.LastRead())
	return n.state().Identified && n.pool.Stat().Acquired > 0 && lastRead > max(p.lastProbeAt, p.backoff.since)
}

// login opens the prober's connection. While that takes long, idle connections of the pool are
// probed, so that the monitor doesn't close working connections for the node's silence.
func (p *prober) login(ctx context.Context) error {
	n, t := p.node, p.node.topology
	p.loginSince.Store(t.clock.Nanos())
	ended, done := n.pulse.Login(), make(chan struct{})
	defer func() {
		close(done)
		ended(p.conn != nil)
		p.loginSince.Store(0)
	}()
	if n.pool.openConns() > 0 {
		t.tasks.start(func() { p.keepProbingPool(done) }) // ends with the login and one probe
	}
	conn, err := reach.Connect(ctx, &n.pool.connector, p.config, n.pool.handoff.Connect, &p.hookWait, n.pulse)
	if err == nil {
		p.conn, p.connectedAt = conn, time.Now()
		p.connected.Store(true)
		p.slowLogin.Store(t.clock.Since(p.loginSince.Load()) > poolWait)
		n.detectPooler(conn)
	}
	return err
}

func (p *prober) keepProbingPool(done <-chan struct{}) {
	t := p.node.topology
	for {
		select {
		case <-done:
			return
		case <-time.After(t.trialInterval()):
			_, _ = p.node.probeOnPool(t.Context(), connRequest{idleOnly: true}, inTrial)
		}
	}
}

// afterAnswer is called after each successful probe.
func (p *prober) afterAnswer() {
	n, t, s := p.node, p.node.topology, p.node.state()
	p.peerReset.Store(false)
	if p.conn == nil {
		return
	}
	interval := readersRedialInterval
	switch {
	case s.LoginRefusal != nil: // the pool's login was refused, and only a login shows when that ends
		interval = max(p.backoff.pause, minLoginBackoff)
	case t.writerJustMissed():
		interval = 0
	case t.hadWriter.Load():
		interval = redialInterval
	}
	wanted := s.LoginRefusal != nil || needsTrial(s) && s.Available() && t.writerMissing()
	if wanted && time.Since(p.connectedAt) >= interval && time.Since(p.lastTrialAt) >= interval {
		p.lastTrialAt = time.Now()
		n.requestTrial()
		if s.LoginRefusal != nil {
			p.backoff.pause = min(2*interval, maxRefusedBackoff)
		}
	}
	if n.behindPooler() && n.pool.PoolerContended(t.clock.Nanos()) {
		p.disconnect() // operations wait for the server session that it holds
	} else if !s.Mismatch.Found() {
		n.pool.handoff.Offer(p.conn) // see connPool.connect
	}
}

// withdrawOffer takes the connection back that was offered to the pool, unless the pool has it.
func (p *prober) withdrawOffer() {
	if p.node.pool.handoff.Withdraw() {
		p.conn = nil
		p.connected.Store(false)
	}
}

func (p *prober) disconnect() {
	if p.conn != nil {
		p.connected.Store(false)
		p.close(p.conn)
		p.conn = nil
	}
}

// stop closes the prober's connection. No probe may be running.
func (p *prober) stop() {
	p.stopLock <- struct{}{}
	defer func() { <-p.stopLock }()
	p.withdrawOffer()
	p.disconnect()
	p.backoff, p.lastProbeAt = loginBackoff{}, 0
}
