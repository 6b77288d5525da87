package profile

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Profile is what is known about one service. Create it with New. It and its parts are safe for
// concurrent use.
type Profile struct {
	Origins  *Origins
	Requests *Requests
	Health   *Health
	// StartsSlowly says that the service may pause for seconds between listening and migrating. It must
	// be set before the Profile is used.
	StartsSlowly bool
	// SharesProcess says that the process serves other searches too. It must not be changed.
	SharesProcess bool
	// NeverReconnects is set once an outage after a lost connection has been reported.
	NeverReconnects bool

	// firstRun is the first run of the first process.
	firstRun atomic.Pointer[record.Run]
	// repeatable is set if a request has succeeded on a process that had served requests before.
	repeatable atomic.Bool
	restarts   atomic.Bool
	boot       atomic.Pointer[Boot]

	mu sync.Mutex
	// healthyRuns is how many runs without a fault one process has been seen to serve.
	healthyRuns int
	// maxRuns is how many runs one process may serve, or 0 for any number.
	maxRuns int
}

// New returns an empty Profile.
func New() *Profile {
	return &Profile{Origins: newOrigins(), Requests: newRequests(), Health: newHealth()}
}

// ForOtherRequests returns a Profile for another search on the same service. The two share what doesn't
// depend on the request.
func (p *Profile) ForOtherRequests() *Profile {
	other := New()
	other.Origins, other.StartsSlowly, other.SharesProcess = p.Origins, p.StartsSlowly, true
	other.SawBoot(p.Boot())
	return other
}

// Learn takes over what another Profile knows about its requests. Neither may be in use.
func (p *Profile) Learn(other *Profile) {
	p.restarts.Store(p.Restarts() || other.Restarts())
	p.maxRuns = max(p.maxRuns, other.maxRuns)
	maps.Copy(p.Health.survived, other.Health.survived)
	maps.Copy(p.Requests.transitions, other.Requests.transitions)
	maps.Copy(p.Requests.endings, other.Requests.endings)
	maps.Copy(p.Requests.leftovers, other.Requests.leftovers)
	p.Requests.leftoverDelay = max(p.Requests.leftoverDelay, other.Requests.leftoverDelay)
}

// IsBeforeFirstRun reports whether the next run is the first one of a process that is the search's own.
func (p *Profile) IsBeforeFirstRun() bool { return p.FirstRun() == nil && !p.SharesProcess }

// SawRun takes a run that has ended by itself. firstOfProcess says that its process had served no
// request before. The result reports whether the run has to be repeated: see Origins.
func (p *Profile) SawRun(run *record.Run, firstOfProcess bool) (repeat bool) {
	if !firstOfProcess {
		p.Health.sawFault(run)
	}
	repeat = p.Origins.sawRun(run, firstOfProcess)
	if !p.SharesProcess {
		p.firstRun.CompareAndSwap(nil, run)
	}
	if !firstOfProcess && len(run.Plan.Faults) == 0 && run.Copies[0].Status == record.Succeeded {
		p.repeatable.Store(true)
	}
	return repeat
}

// FirstRun returns the first run of the first process, or nil.
func (p *Profile) FirstRun() *record.Run { return p.firstRun.Load() }

// ForgetFirstRun makes the next run the first one again.
func (p *Profile) ForgetFirstRun() { p.firstRun.Store(nil) }

// IsRepeatable reports whether a request has succeeded on a process that had served requests before.
func (p *Profile) IsRepeatable() bool { return p.repeatable.Load() }

// RestartForEachRun gives each later run a new process.
func (p *Profile) RestartForEachRun() { p.restarts.Store(true) }

// Restarts reports whether each run gets a new process.
func (p *Profile) Restarts() bool { return p.restarts.Load() }

// OnlyInFirstRequest reports whether only the first request of a process sends a statement, as for a
// lazy initialization.
func (p *Profile) OnlyInFirstRequest(st *record.Statement) bool {
	return !p.Restarts() && p.Origins.Of(st.Shape) == FirstRequest
}

// NeedsNewProcess reports whether a plan must meet a process that has served no request.
func (p *Profile) NeedsNewProcess(plan record.Plan) bool {
	return p.Restarts() || p.IsBeforeFirstRun() ||
		slices.ContainsFunc(plan.Faults, func(f record.Fault) bool { return p.Origins.Of(f.At.Shape) == FirstRequest })
}

// MaxRuns returns after how many runs a process is replaced, or 0.
func (p *Profile) MaxRuns() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.maxRuns
}

// CanServe reports whether one process has been seen to serve so many runs without faults.
func (p *Profile) CanServe(runs int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.healthyRuns >= runs
}

// SawServe notes that a new process has served so many runs without faults. thenFailed says that it has
// failed the next one, as a process with a rate limit does. Later processes are replaced before that.
func (p *Profile) SawServe(runs int, thenFailed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.healthyRuns = max(p.healthyRuns, runs)
	if thenFailed {
		p.maxRuns = runs / 2 // the other half is for retries and probes
		if p.maxRuns < 2 {
			p.RestartForEachRun()
		}
	}
}

// Boot says how far the start of a service has come, by the statements that it has sent.
type Boot struct {
	// SchemaChanges counts the statements that change the schema.
	SchemaChanges int
	// LastWrite is the shape of the latest write that the process hadn't sent before, or 0.
	LastWrite uint32
}

// SawBoot notes what the first process has sent until it was ready, if it listened before that.
func (p *Profile) SawBoot(s Boot) { p.boot.Store(&s) }

// Boot returns what a process must have sent before it is ready.
func (p *Profile) Boot() Boot { return *cmp.Or(p.boot.Load(), &Boot{}) }
