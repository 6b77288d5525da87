package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/callsite"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// serviceClient is hook.Session.Client for the sessions of a service.
const serviceClient = "service"

// serviceProcess is one start of a service, with the cluster that it uses until it ends.
type serviceProcess struct {
	sim      *simnode.Sim
	closeSim func() error
	admin    *pgx.Conn // resets the database
	gate     *backgroundGate
	port     *port // of the database
	url      string
	started  time.Time
	// startup is a hook of sim until endStartup is called.
	startup    *startupWatch
	endStartup func()
	// connected is set once the service has opened a connection.
	connected atomic.Bool

	cancel     context.CancelFunc // stops the service
	disconnect func()             // resets its connections and waits for their sessions
	exited     chan struct{}      // closed when the service has returned; exit may be read then
	exit       exit

	// restored is the snapshot that the database was last reset to.
	restored *Snapshot
	// runs counts the runs that the process has served.
	runs int
	// faulted has the plans with faults that the process has served, the oldest first.
	faulted []servedPlan
	// skippedProbe is set if no request has followed some run with a fault.
	skippedProbe bool

	mu            sync.Mutex
	changes       record.Delta // since the last reset; only on the simulated storage
	schemaChanged bool
}

type servedPlan struct {
	plan  record.Plan
	ended time.Time
}

// recentFaults returns the plans with faults whose timers may only now have ended the process.
func (p *serviceProcess) recentFaults() (plans []record.Plan) {
	for _, f := range p.faulted {
		if time.Since(f.ended) < 2*confirmLeftoverWait {
			plans = append(plans, f.plan)
		}
	}
	return plans
}

// startService starts a cluster and the service, and waits until the service listens on httpPort.
func startService(ctx context.Context, r *Runner, s *supervisor, source Source) (_ *serviceProcess, err error) {
	p := &serviceProcess{gate: newBackgroundGate(s.profile, r), changes: record.Delta{}, started: time.Now()}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.stop())
		}
	}()
	if p.sim, p.closeSim, err = source.Start(ctx); err != nil {
		return nil, err
	}
	cfg, err := pgx.ParseConfig(r.forMaintenance(p.sim.DSN()))
	if err != nil {
		return nil, err
	}
	cfg.DialFunc, cfg.DefaultQueryExecMode = p.sim.Dial, pgx.QueryExecModeExec
	cfg.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	if p.admin, err = pgx.ConnectConfig(ctx, cfg); err != nil {
		return nil, err
	}
	if p.port, err = openPort("0"); err != nil {
		return nil, err
	}
	p.sim.Intercept(p.gate.hooks())
	p.startup = newStartupWatch(r)
	p.endStartup = p.sim.Intercept(p.startup.hooks())
	if source.Simulated() {
		p.sim.Intercept(hook.Set{Detailed: true, AfterCommit: p.committed})
	}
	sessionCtx, cancelSessions := context.WithCancel(context.WithoutCancel(ctx)) // they outlive this run
	closePort := p.port.admit(sessionCtx, p.sim.Node(1), serviceClient, func(int) { p.connected.Store(true) })
	p.disconnect = func() {
		cancelSessions()
		closePort()
	}

	if err := s.ensurePort(); err != nil { // as late as possible, because nothing holds the port for the service
		return nil, err
	}
	env := r.env(p.sim, p.port, 0)
	env.ServiceURL = loopbackURL(s.httpPort)
	if env.PublicURL, err = r.Front.url(env.ServiceURL); err != nil {
		return nil, err
	}
	serviceCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	p.cancel, p.exited = cancel, make(chan struct{})
	// Ends with the service, which stop cancels. A service that ignores its context is left behind.
	go callsite.Label(serviceCtx, r.ports[0].address(), func(ctx context.Context) {
		call(ctx, s.program, env, func(end exit) {
			p.exit = end
			close(p.exited)
		})
	})
	return p, p.waitUntilListening(ctx, r, s.httpPort)
}

// timeoutsPerStart bounds the start of a service, in units of Runner.Timeout. By default that is two
// minutes, in which a large application loads or compiles its code, and one timeout for a busy machine.
const timeoutsPerStart = 13

// waitUntilListening returns when the service listens or has ended, or when its time for a start is over.
func (p *serviceProcess) waitUntilListening(ctx context.Context, r *Runner, httpPort string) error {
	for {
		for _, number := range []string{httpPort, r.Front.unopenedPort()} {
			for _, host := range loopbackHosts() {
				if address := net.JoinHostPort(host, number); number != "" && isListening(address, r.Timeout) {
					p.url = "http://" + address
					return r.Front.add(r, host, number)
				}
			}
		}
		if time.Since(p.started) > timeoutsPerStart*r.Timeout {
			err := fmt.Errorf("%w on its port %s: it was stopped after %v", ErrNeverListens, httpPort, time.Since(p.started).Round(time.Second))
			if p.stopService(); p.stopError() != nil {
				err = fmt.Errorf("%w (%w)", err, p.stopError())
			}
			return err
		}
		if r.AwaitsService != nil {
			r.AwaitsService()
		}
		if err := p.sleep(ctx, tick); err != nil {
			return err
		}
	}
}

// ErrNeverListens is wrapped by the error of a service that doesn't open its port.
var ErrNeverListens = errors.New("the service never listens")

// awaitMigrations waits until the start has reached a goal, or has made no progress for some time. The
// zero goal is never reached.
func (p *serviceProcess) awaitMigrations(ctx context.Context, goal profile.Boot, patience, limit time.Duration) error {
	for began := time.Now(); time.Since(began) < limit; {
		_, quiet := p.startup.state()
		if min(quiet, time.Since(began)) > patience || goal != (profile.Boot{}) && p.startup.hasReached(goal) {
			break
		}
		if err := p.sleep(ctx, tick); err != nil {
			return err
		}
	}
	return nil
}

// sleep waits between runs. It returns an error if the service ends meanwhile.
func (p *serviceProcess) sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-p.exited:
	}
	if abort, ok := errors.AsType[*Abort](p.exitError()); ok {
		return abort
	}
	return fmt.Errorf("the service must keep running in the foreground, but has ended before any request: %w", p.exitError())
}

// settle waits until the service has sent no statement of a new shape for a while.
func (p *serviceProcess) settle(ctx context.Context, quiet, limit time.Duration) error {
	p.gate.setMode(modeStarted)
	began := time.Now()
	for wait := quiet / 2; wait > 0 && time.Since(began) < limit; {
		if err := p.sleep(ctx, wait); err != nil {
			return err
		}
		wait = quiet/2 - p.gate.sinceNewShape()
	}
	p.gate.setMode(modeIdle)
	return p.sleep(ctx, quiet/2)
}

// maxObservation bounds the wait for a slow poller. sharedObservation applies to a process of many
// searches, which would pay that time for each of them.
const maxObservation, sharedObservation = 10 * time.Second, time.Second

// observe reports whether the service sends any of some statements without a request. It watches the
// process for as long as that has been running, so that each poller that has fired fires again.
func (p *serviceProcess) observe(ctx context.Context, shapes []uint32, limit time.Duration) (found bool, err error) {
	if len(shapes) == 0 {
		return false, nil
	}
	p.gate.setMode(modeObserving)
	if err := p.sleep(ctx, min(time.Since(p.started), limit)); err != nil && !p.hasExited() {
		return false, err
	}
	return slices.ContainsFunc(shapes, func(shape uint32) bool { return p.gate.origins.Of(shape) >= profile.Shared }), nil
}

func (p *serviceProcess) isListening() bool {
	return isListening(strings.TrimPrefix(p.url, "http://"), stopTimeout)
}

// awaitTurn returns when the service has closed a connection on which it got no request. A busy machine has
// then given it the time for all earlier events.
func (p *serviceProcess) awaitTurn(timeout time.Duration) {
	conn, err := net.DialTimeout("tcp", strings.TrimPrefix(p.url, "http://"), timeout)
	if err != nil {
		return
	}
	// After any error, there is nothing to wait for.
	defer func() { _ = conn.Close() }()
	if errors.Join(conn.SetDeadline(time.Now().Add(timeout)), conn.(*net.TCPConn).CloseWrite()) == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}

func (p *serviceProcess) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// exitError says why the service has ended. It may be called only after hasExited.
func (p *serviceProcess) exitError() error {
	if p.exit.err == nil {
		return errors.New("it has returned without an error")
	}
	return p.exit.err
}

func (p *serviceProcess) committed(client hook.Session, commit hook.Commit) hook.Action {
	if client.PID == p.admin.PgConn().PID() || commit.Code != "" {
		return hook.Action{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schemaChanged = p.schemaChanged || commit.Schema
	p.changes.Merge(record.Changed(commit.Changes), 1)
	return hook.Action{}
}

// errSchemaChanged says that a Snapshot can't undo what has happened to the database.
var errSchemaChanged = errors.New("the service has changed the schema")

// ErrReset is wrapped by the error of a Snapshot that the database has refused.
var ErrReset = errors.New("resetting the database under the service")

func (p *serviceProcess) dump(ctx context.Context) (hook.Dump, error) {
	return p.sim.Dump(ctx, p.admin.Config().Database)
}

// reset gives the database the rows of source, and leaves the gate holding all statements.
func (p *serviceProcess) reset(ctx context.Context, source ServiceSource, timeout time.Duration) error {
	p.gate.drain(ctx)
	p.mu.Lock()
	surplus, useDump := p.changes, p.schemaChanged || !source.Simulated()
	p.changes, p.schemaChanged = record.Delta{}, false
	p.mu.Unlock()
	snapshot, previous := source.Snapshot(), p.restored
	p.restored = nil
	if snapshot == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeoutsPerRun*timeout)
	defer cancel()
	switch {
	case useDump, previous == nil, previous.base != snapshot.base:
		dump, err := p.dump(ctx)
		if err != nil {
			return err
		}
		surplus = record.Dumped(dump)
		surplus.Merge(source.Rows(), -1)
		// A commit of a temporary table also changes the schema, and needs no new process.
		if surplus.HasTable(record.SchemaTable) && p.runs > 0 {
			return errSchemaChanged
		}
	case previous != snapshot:
		surplus.Merge(previous.changes, 1)
		surplus.Merge(snapshot.changes, -1)
	}
	if err := snapshot.restore(ctx, p.admin, surplus, source.Simulated()); err != nil {
		_, _ = p.admin.Exec(ctx, "rollback") // report the first error
		if warning := snapshot.TriggerWarning(); warning != "" {
			err = fmt.Errorf("%w. %s", err, warning)
		}
		return fmt.Errorf("%w: %w", ErrReset, err)
	}
	if err := friend.Of(p.sim).RestoreRowOrder(ctx, p.sim, snapshot.orders...); err != nil {
		return fmt.Errorf("%w: %w", ErrReset, err)
	}
	p.restored = snapshot
	return nil
}

// stopService ends the service, and waits a limited time for it.
func (p *serviceProcess) stopService() {
	if p.cancel == nil {
		return
	}
	p.cancel()
	p.disconnect()
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
	}
}

// stopError returns the error with which a stopped service has returned, unless that only reports the stop.
func (p *serviceProcess) stopError() error {
	if !p.hasExited() || errors.Is(p.exit.err, context.Canceled) || errors.Is(p.exit.err, http.ErrServerClosed) {
		return nil
	}
	return p.exit.err
}

// stop ends the service and its cluster.
func (p *serviceProcess) stop() error {
	p.stopService()
	if p.port != nil {
		p.port.close()
	}
	if p.admin != nil {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		_ = p.admin.Close(ctx) // the end of the cluster ends the session in any case
	}
	if p.closeSim == nil {
		return nil
	}
	return p.closeSim()
}
