package topology

import (
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/internal/dsn"
)

const (
	// unwantedIdleTimeout is how long an unused topology keeps its connections after
	// KeepIdle(false). A program that runs one statement after another needs no logins, and a
	// program that visits a tenant every few milliseconds holds about ten sessions.
	unwantedIdleTimeout = 50 * time.Millisecond
	// noMinIdleTimeout is that time with min_idle=0. A login costs a few thousandths of it.
	noMinIdleTimeout = time.Second
	// fullStartupInterval is how often a waking topology waits for a node that was unavailable
	// before the sleep. A frozen node would otherwise delay every operation that follows a pause.
	fullStartupInterval = 10 * time.Second
	// idleChecks is how often in an idle timeout the topology checks whether it was used.
	idleChecks = 4
)

// idleState lets an unused topology sleep: it has no connection then, and probes nothing. The
// next operation wakes it, and waits for the nodes' answers as the very first one did.
type idleState struct {
	// keepWarm is set if the application has asked for idle connections; it never sleeps then.
	keepWarm bool
	// unwanted is set after KeepIdle(false).
	unwanted atomic.Bool
	// engineTimeout is the engine.Profile.IdleTimeout of any node that has had one, or 0.
	engineTimeout atomic.Int64
	// timeoutCh signals that the result of timeout may have become shorter.
	timeoutCh chan struct{}
	// sleep is nil while the topology is awake.
	sleep atomic.Pointer[sleepPeriod]
	// wokeAt is when the last sleep ended, by the topology's clock, or 0.
	wokeAt atomic.Int64
	// fullStartupAt is when it last woke and waited for all nodes. It belongs to idleLoop.
	fullStartupAt int64
}

// sleepPeriod is one sleep.
type sleepPeriod struct {
	// wakeCh has room for one request to wake.
	wakeCh chan struct{}
	// done is closed when the sleep is over.
	done chan struct{}
}

func (s *idleState) init(settings *dsn.Settings) {
	byDefault := min(dsn.DefaultSettings().MinIdle, settings.MaxConnsPerNode)
	s.keepWarm = settings.MinIdle > 0 && (settings.MinIdleSet || settings.MinIdle != byDefault)
	s.timeoutCh = make(chan struct{}, 1)
}

func (s *idleState) setEngineTimeout(timeout time.Duration) {
	if s.engineTimeout.Swap(int64(timeout)) != int64(timeout) {
		signal(s.timeoutCh)
	}
}

func (s *idleState) asleep() bool { return s.sleep.Load() != nil }

// requestWake asks a sleeping topology to wake and returns its sleep, or returns nil.
func (s *idleState) requestWake() *sleepPeriod {
	sleep := s.sleep.Load()
	if sleep != nil {
		signal(sleep.wakeCh)
	}
	return sleep
}

// timeout returns how long the topology must be unused before it sleeps, or 0 for never.
func (s *idleState) timeout(settings *dsn.Settings) time.Duration {
	switch {
	case s.keepWarm:
		return 0
	case s.unwanted.Load():
		return unwantedIdleTimeout
	case settings.MaxConnIdleTime > 0:
		return max(settings.MaxConnIdleTime, unwantedIdleTimeout)
	case settings.MinIdle == 0:
		return noMinIdleTimeout
	default:
		return time.Duration(s.engineTimeout.Load())
	}
}
