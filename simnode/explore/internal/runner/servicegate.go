package runner

import (
	"context"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A service sends statements of its own, such as those of pollers and heartbeats. If they ran during
// a run, the rows would depend on timers. So the backgroundGate holds them until the run has ended,
// unless a request seems to wait for them.

// gateMode is what the backgroundGate does with a statement outside a transaction.
type gateMode uint8

const (
	// modeBooting passes all statements and learns nothing. The service doesn't listen yet, or is recorded.
	modeBooting gateMode = iota
	// modeStarted, modeIdle and modeObserving pass all statements, which are background statements. In
	// modeObserving no work of a request is left.
	modeStarted
	modeIdle
	modeObserving
	// modeResetting holds all statements, which are background statements.
	modeResetting
	// modeRunning holds the known background statements. All others are a request's.
	modeRunning
	// modeYielding is modeRunning, but holds nothing until a request sends a statement.
	modeYielding
)

// idleness has the modes in which no request runs.
var idleness = map[gateMode]profile.Idleness{
	modeStarted: profile.AfterStart, modeIdle: profile.BetweenRuns, modeResetting: profile.BetweenRuns, modeObserving: profile.AtRest,
}

// backgroundGate tells the background statements of one process from those of its requests.
type backgroundGate struct {
	origins *profile.Origins
	// delays is set while each statement of a request waits for overlapDelay.
	delays   atomic.Bool
	inFlight atomic.Int64 // the number of requests that have no response yet
	classify func(sql string) record.Text
	// disown is called when a transaction that seemed to be a request's turns out to be the background's.
	disown func(pid uint32)

	mu       sync.Mutex
	mode     gateMode
	sessions map[uint32]*pooledSession // by PID
	changed  chan struct{}             // gets a value when a session becomes idle or held; has room for one
	// shapes has the statements that the process has sent, and lastNew is when one was last added.
	shapes  map[uint32]bool
	lastNew time.Time
}

// pooledSession is a session of the service that is in a statement or a transaction.
type pooledSession struct {
	// request is set if its statement or transaction is a request's, and assigned once that is final.
	request, assigned bool
	// held is the statement that waits for released to be closed, or nil.
	held      *record.Text
	released  chan struct{}
	heldInRun bool // heldInRun is set if the statement has arrived during a run
	// parked is set if the held statement stays held over resets. That keeps a poller from sending a
	// statement that would be taken for a request's.
	parked bool
	// longLived is set if its transaction has outlasted a wait for it.
	longLived bool
}

func newBackgroundGate(known *profile.Profile, r *Runner) *backgroundGate {
	disown := func(pid uint32) {
		if e := r.active.Load(); e != nil {
			e.disown(pid)
		}
	}
	return &backgroundGate{
		mode: modeBooting, origins: known.Origins, classify: r.classify, disown: disown, sessions: map[uint32]*pooledSession{}, shapes: map[uint32]bool{},
		changed: make(chan struct{}, 1),
	}
}

// hooks must be installed before those of an execution.
func (g *backgroundGate) hooks() hook.Set {
	idle, closed := onTransactionEnd(g.forget)
	return hook.Set{Arrive: g.arrive, Before: g.before, Idle: idle, Close: closed}
}

// driverQuery matches what drivers and ORMs send on a new connection or for a cache. Whether a request
// sends it depends on the state of the pool.
var driverQuery = regexp.MustCompile(`(?is)^\s*((set\s[^;]*;\s*)*set\s[^;]*;?\s*$|select\s+set_config\('timezone'|` +
	`(select|with)\b.*\b(from|join)\s+("?(pg_catalog|information_schema)"?\.|pg_(type|class|attribute|namespace|range)\b))`)

func (g *backgroundGate) arrive(ctx context.Context, client hook.Session, sql string) {
	text := g.classify(sql)
	if client.Client != serviceClient || text.Role == record.Ping {
		return
	}
	released, disowned := g.admit(client.PID, sql, text)
	if disowned {
		g.disown(client.PID)
	}
	if released != nil {
		select {
		case <-released:
		case <-ctx.Done():
		}
	}
}

// overlapDelay is long enough for a request's concurrent statements to be seen at the same time.
const overlapDelay = 10 * time.Millisecond

// before delays statements until one process has served a request twice, so in every run of a service
// that is restarted for each. Without an overlap, concurrent statements would seem to have a fixed order.
func (g *backgroundGate) before(_ context.Context, st hook.Statement) (action hook.Action) {
	if st.Status == hook.NoTransaction && g.isRequest(st.PID) && g.delays.Load() {
		action.Delay = overlapDelay
	}
	return action
}

// admit assigns a statement to a request or to the background. released is nil if the statement may run.
func (g *backgroundGate) admit(pid uint32, sql string, text record.Text) (released <-chan struct{}, disowned bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sessions[pid]
	if s == nil {
		s = &pooledSession{}
		g.sessions[pid] = s
	}
	if !g.shapes[text.Shape] {
		g.shapes[text.Shape], g.lastNew = true, time.Now()
	}
	if s.assigned || driverQuery.MatchString(sql) {
		return nil, false
	}
	running := g.mode >= modeRunning
	if when, ok := idleness[g.mode]; ok {
		g.origins.SawIdle(sql, text, when)
	}
	o, wasRequest := g.origins.Of(text.Shape), s.request
	s.request = running && (o < profile.Shared || o == profile.Shared && g.inFlight.Load() > 0)
	s.assigned = text.Role != record.Setup // after BEGIN, the next statement decides
	switch {
	case !s.assigned:
	case s.request:
		g.mode = modeRunning
	case o == profile.Shared && text.Role == record.Reads && g.isParked(text.Shape):
	case g.mode == modeResetting || g.mode == modeRunning:
		s.parked = o == profile.Shared && !g.isParked(text.Shape)
		s.held, s.released, s.heldInRun = &text, make(chan struct{}), running
		released = s.released
		g.signal()
	}
	return released, wasRequest && !s.request
}

func (g *backgroundGate) isParked(shape uint32) bool {
	for _, s := range g.sessions {
		if s.held != nil && s.parked && s.held.Shape == shape {
			return true
		}
	}
	return false
}

func (g *backgroundGate) forget(client hook.Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.sessions, client.PID)
	g.signal()
}

func (g *backgroundGate) signal() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// isRequest reports whether the session's current statement is a request's.
func (g *backgroundGate) isRequest(pid uint32) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sessions[pid] != nil && g.sessions[pid].request
}

// setMode changes the mode. A mode that holds nothing releases the held statements.
func (g *backgroundGate) setMode(mode gateMode) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mode = mode; mode == modeResetting || mode == modeRunning {
		return
	}
	for _, s := range g.sessions {
		if s.held != nil && (!s.parked || mode == modeYielding) {
			s.held = nil
			close(s.released)
		}
	}
}

// held returns the held statements that have arrived during the run, and the number of all held ones.
func (g *backgroundGate) held() (inRun []record.Text, total int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		if s.held == nil {
			continue
		}
		if total++; s.heldInRun {
			inRun = append(inRun, *s.held)
		}
	}
	return inRun, total
}

// sinceNewShape returns the time since the last statement of a new shape has arrived.
func (g *backgroundGate) sinceNewShape() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.lastNew)
}

// drainTimeout is how long a reset waits for a background transaction. A longer one probably holds
// only an advisory lock.
const drainTimeout = time.Second

// drain lets the held statements run, holds all later ones, and waits until none is in progress.
func (g *backgroundGate) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for backlog := true; backlog; {
		// A poller that doesn't wait for its last statement may have more waiting for a connection.
		_, held := g.held()
		backlog = held > 2 && ctx.Err() == nil
		g.setMode(modeIdle)
		if backlog {
			g.waitUntilInactive(ctx)
		}
		g.setMode(modeResetting)
		g.waitUntilInactive(ctx)
	}
}

func (g *backgroundGate) waitUntilInactive(ctx context.Context) {
	for g.anyActive(ctx.Err() != nil) {
		select {
		case <-g.changed:
		case <-ctx.Done():
		}
	}
}

// abandonRequests keeps drain from waiting for the transactions that finished requests have left open.
func (g *backgroundGate) abandonRequests() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		s.longLived = s.longLived || s.request
	}
}

// anyActive reports whether drain has to wait. With giveUp it marks the active sessions as long-lived.
func (g *backgroundGate) anyActive(giveUp bool) (active bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		if s.held == nil && !s.longLived {
			s.longLived, active = giveUp, !giveUp
		}
	}
	return active
}
