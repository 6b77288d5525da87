package topology

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/topology/reach"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/dials"
	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/cluster/internal/transport/socket"
	"github.com/anywriter/anywriter/health"
)

// prober probes one node on a connection of its own, which no statement can keep busy. Probes
// don't overlap, and only they use the fields that aren't safe for concurrent use.
type prober struct {
	privateDialer
	node *Node
	// conn is nil while the prober has no connection. It was opened at connectedAt, and belongs
	// to generation; see nodestate.State.Generation.
	conn        *pgconn.PgConn
	connectedAt time.Time
	generation  atomic.Int32
	// lastProbeAt is when the last probe ended, by the topology's clock, or 0 after a start.
	lastProbeAt int64
	// lastTrialAt is when the prober last asked for a trial.
	lastTrialAt time.Time
	// stopLock holds one element while stop runs.
	stopLock chan struct{}

	// socket is that of the last connection, unless the pool has taken it, or that of the pool's
	// connection on which a probe runs. It may be nil.
	socket atomic.Pointer[socket.Conn]
	// quietUntil is when the connections that follow the first one may be opened: the prober's next,
	// a trial's, and those of min_idle. It is by the topology's clock, and 0 until the first probe has ended.
	quietUntil atomic.Int64

	// connected is set while conn isn't nil.
	connected atomic.Bool
	// sharing is set while a probe uses the only connection of the pool, which an operation then waits for.
	sharing atomic.Bool
	// loginWanted is set by a trial, and ends the backoff at the next probe.
	loginWanted atomic.Bool
	hookWait    hook.WaitTracker
	// peerReset is set if the peer has reset a probe's connection since the last answer. A host
	// that has taken over the address does that, and sends nothing on idle connections.
	peerReset atomic.Bool
}

func (p *prober) init(n *Node, dial DialFunc) {
	_, timeout := n.loginTimeouts() // other logins begin beside a silent one
	p.privateDialer.init(n.pool.config, dial, n.pulse, &n.topology.clock, timeout)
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
	if p.loginWanted.Swap(false) {
		n.pool.limiter.Record(logins.ProberWanted{})
	}
	first := p.lastProbeAt == 0
	if first {
		p.quietUntil.Store(0)
	}
	result := nodestate.ProbeEnded{Err: reach.ErrGoexit, SentAt: time.Now()}
	defer func() {
		if result.Err == reach.ErrGoexit { // a function of the application has ended the goroutine
			p.sockets.AbortAll()
			p.disconnect()
		}
		if first {
			p.beginQuietTime(result.Err == nil)
		}
		p.lastProbeAt = n.topology.clock.Nanos()
		result.TimedOut = monitorCtx.Err() != nil || health.KindOf(result.Err) == health.EventProbeTimeout
		if result.Err != errProbeSkipped {
			n.applyAndCut(result)
		}
	}()
	result.Err = p.runSteps(ctx, &result.OnOpenConn)
	if result.Err == nil {
		p.afterAnswer()
	} else if n.isNotOnline(result.Err) {
		result.Err = n.offlineResult(result.Err)
	}
	return result.Err
}

// beginQuietTime is called after the first probe. If that has succeeded, the first operation gets the
// time to finish on its connection, so that a short program logs in once however far away the node is.
func (p *prober) beginQuietTime(answered bool) {
	n := p.node
	until := n.topology.clock.Nanos()
	if answered { // the login bounds a round trip, should the server have been slow to answer
		until += int64(min(n.RoundTrips(firstCallRoundTrips), firstCallRoundTrips*n.logins().ProberDuration()))
	}
	p.quietUntil.Store(until)
}

// quietTimeLeft returns for how much longer the node's first connection should be its only one. During
// the first probe it returns when to ask again.
func (p *prober) quietTimeLeft() time.Duration {
	until := p.quietUntil.Load()
	if until == 0 {
		return warmupDelay
	}
	return max(-p.node.topology.clock.Since(until), 0)
}

// quietEnd is the node's health.Node.QuietUntil.
func (p *prober) quietEnd() time.Time { return p.node.topology.clock.Time(p.quietUntil.Load()) }

// lastResponse is the node's health.Node.LastResponse.
func (p *prober) lastResponse() time.Time {
	if s := p.socket.Load(); s != nil {
		return p.node.pulse.Base().Add(s.LastRead())
	}
	return time.Time{}
}

// runSteps carries out the steps that nodestate.NextProbe chooses, and returns the probe's result.
// It keeps onOpenConn set for as long as the probe needs no other connection than the prober's.
func (p *prober) runSteps(ctx context.Context, onOpenConn *bool) (err error) {
	var f nodestate.ProbeFacts
	if p.conn != nil {
		f.Conn = nodestate.ConnOpen
	}
	for {
		s := p.node.state()
		p.updateFacts(&f, s)
		step, maxBackoff := nodestate.NextProbe(s, f)
		if maxBackoff > 0 {
			p.node.pool.limiter.Record(logins.ProberPaused{Limit: maxBackoff})
		}
		*onOpenConn = step == nodestate.ProbeOnOwnConn || step == nodestate.Report && *onOpenConn
		switch step {
		case nodestate.Disconnect:
			p.disconnect()
			f.Conn = nodestate.NoConn
		case nodestate.ProbeOnOwnConn:
			err = p.probeOwnConn(ctx)
			f.Conn = p.connAfter(err)
		case nodestate.ProbeOnPool:
			f.Pool = nodestate.PoolSilent
			if p.poolAnswers(ctx, f.OneSession) {
				f.Pool = nodestate.PoolAnswered
			}
		case nodestate.LogIn:
			f.Login, err = p.probeNewConn(ctx)
			f.Pool = nodestate.PoolNotAsked
		case nodestate.CheckAlive:
			return p.checkAlive(ctx)
		case nodestate.Pass:
			return nil
		case nodestate.Skip:
			return errProbeSkipped
		default:
			return err
		}
	}
}

// updateFacts fills in the facts that don't result from a step.
func (p *prober) updateFacts(f *nodestate.ProbeFacts, s *nodestate.State) {
	n := p.node
	f.OneSession = n.behindPooler() && n.topology.wantedConns() == 1 && n.pool.openConns() > 0
	f.PoolBusy = f.OneSession && n.pool.Stat().Acquired > 0
	switch f.Conn {
	case nodestate.ConnOpen:
		f.ConnAge, f.ConnLifetime = time.Since(p.connectedAt), n.configuredLifetime()
		f.ConnStale = p.generation.Load() != s.Generation || n.pool.resolver.ShouldReconnect(p.conn, f.ConnAge) ||
			n.topology.follower.tooOldForProber(n, p.connectedAt)
	case nodestate.ConnProbed: // the usual end of a probe, which needs no further fact
	default:
		f.MultipleServers, f.PoolHasConns = n.pool.resolver.HasMultipleServers(), n.pool.openConns() > 0
		f.Backoff = p.backoffCause()
		f.Unreachable = isUnreachable(s.LastError)
	}
}

// backoffCause returns the result of the last login, or NoLogin if another login is due.
func (p *prober) backoffCause() logins.Result {
	if p.node.pool.limiter.NextDial(logins.Request{Caller: logins.Prober}).Allowed() {
		return logins.NoLogin
	}
	return p.node.logins().ProberResult()
}

// connAfter returns what a probe with the result err has left of the prober's connection.
func (p *prober) connAfter(err error) nodestate.ProberConn {
	switch {
	case p.conn != nil:
		return nodestate.ConnProbed
	case endedIdle(err):
		return nodestate.ConnEndedIdle
	default:
		return nodestate.ConnBroken
	}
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
	n.recordDistance(c.fastestExec)
	c.fastestExec = 0
	if p.conn.IsClosed() {
		n.recordBrokenConn(p.conn, err)
	}
	if p.conn.IsClosed() || c.profile == nil || n.isNotOnline(err) { // the address may also lead to other servers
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
	if p.poolAnswers(ctx, false) && n.state().IsPrimary() {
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

// probeNewConn logs in and probes, and records the result of the login.
func (p *prober) probeNewConn(ctx context.Context) (logins.Result, error) {
	n := p.node
	seq, first := n.topology.sequence.Load(), p.lastProbeAt == 0
	err := p.login(ctx)
	loggedIn := err == nil
	if loggedIn {
		err = p.probeOwnConn(ctx)
	}
	var result logins.Result
	var dialed nodestate.Dialed
	switch {
	case p.conn != nil:
		result = logins.Succeeded
	case errors.Is(err, errPoolHasPrimary):
		result = logins.MissedPrimary
	case ctx.Err() != nil, loggedIn && pgerr.Code(err) == "", n.isNotOnline(err):
		return logins.Abandoned, err
	default:
		result = loginFailure(err)
		dialed = nodestate.Dialed{Err: err, Unreachable: isUnreachable(err)}
	}
	if result == logins.Denied {
		if first && !n.logins().EverRateLimited() { // under a limit, the first probe may have made many logins
			seq = n.topology.begunOperations() // this login stands in for those of the first operations
		}
		dialed.Refusal = &nodestate.Refusal{Err: err, Seq: seq}
	}
	n.pool.limiter.Record(logins.ProberLoginChecked{Result: result})
	n.apply(dialed)
	return result, err
}

// loginFailure classifies the error of a login.
func loginFailure(err error) logins.Result {
	switch {
	case isDenial(err):
		return logins.Denied
	case isShuttingDown(err):
		return logins.ShuttingDown
	case dialEvent(err) == health.EventFull:
		return logins.Full
	case pgerr.Code(err) != "":
		return logins.Refused
	default:
		return logins.Unanswered
	}
}

// poolAnswers reports whether the server answers a probe on an idle connection of the pool, or has
// sent anything on a busy one since the last probe. If the prober shares the pool's only
// connection, it waits for a short statement, or a busy program would never be probed.
func (p *prober) poolAnswers(ctx context.Context, shares bool) bool {
	n := p.node
	p.sharing.Store(shares)
	defer p.sharing.Store(false)
	source := idleOnly
	if shares {
		source = idleOrReleased
	}
	if _, err := n.probeOnPool(ctx, connRequest{source: source}, onPoolConn); !errors.Is(err, errNoIdleConn) {
		return err == nil
	}
	lastRead := n.topology.clock.At(n.pulse.Base()) + int64(n.pool.sockets.LastRead())
	heardSince := lastRead > max(p.lastProbeAt, n.logins().ProberFailingSince())
	return n.state().Identified && n.pool.Stat().Acquired > 0 && heardSince
}

// login opens the prober's connection. While that takes long, idle connections of the pool are
// probed, so that the monitor doesn't close working connections for the node's silence.
func (p *prober) login(ctx context.Context) error {
	n, t := p.node, p.node.topology
	n.pool.limiter.Record(logins.ProberLoginBegan{})
	n.apply(nodestate.LoginBegan{})
	ended, done := n.pulse.Login(), make(chan struct{})
	defer func() {
		close(done)
		ended(p.conn != nil)
		n.pool.limiter.Record(logins.ProberLoginEnded{Connected: p.conn != nil})
	}()
	if n.pool.openConns() > 0 {
		t.tasks.start(func() { p.keepProbingPool(done) }) // ends with the login and one probe
	}
	conn, err := reach.Connect(ctx, &n.pool.connector, p.config, n.pool.handoff.Connect, &p.hookWait, n.pulse)
	if err == nil {
		p.conn, p.connectedAt = conn, time.Now()
		p.socket.Store(socket.Find(conn.Conn()))
		p.connected.Store(true)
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
			_, _ = p.node.probeOnPool(t.Context(), connRequest{source: idleOnly}, inTrial)
		}
	}
}

// afterAnswer is called after each successful probe.
func (p *prober) afterAnswer() {
	n, t := p.node, p.node.topology
	p.peerReset.Store(false)
	if p.conn == nil {
		return
	}
	if p.trialDue() {
		p.lastTrialAt = time.Now()
		n.requestTrial()
	}
	if n.behindPooler() && n.pool.PoolerContended(t.clock.Nanos()) {
		p.disconnect() // operations wait for the server session that it holds
	} else {
		n.pool.handoff.Offer(p.conn) // see connPool.connect
	}
}

// trialDue reports whether only a new connection can show that the node can do more, and it is
// time for one.
func (p *prober) trialDue() bool {
	n, t, s := p.node, p.node.topology, p.node.state()
	sinceDial := min(time.Since(p.connectedAt), time.Since(p.lastTrialAt))
	if s.LoginRefusal != nil {
		return n.pool.limiter.NextDial(logins.Request{Caller: logins.RefusalCheck, SinceDial: sinceDial}).Allowed()
	}
	return nodestate.RedialDue(s, nodestate.RedialFacts{
		SinceDial: sinceDial, WriterMissing: t.writerMissing(), WriterJustMissed: t.writerJustMissed(), HadWriter: t.hadWriter.Load(),
	})
}

// withdrawOffer takes the connection back that was offered to the pool, unless the pool has it.
func (p *prober) withdrawOffer() {
	if p.node.pool.handoff.Withdraw() {
		p.conn = nil
		p.socket.Store(nil)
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
	p.node.pool.limiter.Record(logins.ProberLoginChecked{Result: logins.NoLogin})
	p.lastProbeAt = 0
}

// privateDialer opens connections outside a pool. Cutting a node off doesn't block its dials.
type privateDialer struct {
	config  *pgx.ConnConfig
	sockets *socket.Set
	limiter *dials.Limiter
}

func (d *privateDialer) init(config *pgx.ConnConfig, dial DialFunc, pulse *health.Pulse, clock *Clock, timeout time.Duration) {
	d.limiter = dials.New(dials.Config{MaxConcurrent: maxDials, Now: clock.Nanos})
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
