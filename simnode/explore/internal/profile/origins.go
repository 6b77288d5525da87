package profile

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Origin says why a service sends the statements of one shape.
type Origin uint8

// The origins. Those from Shared on are sent without a request.
const (
	Unknown Origin = iota
	// FirstRequest is a statement that only the first request of a process has sent so far.
	FirstRequest
	// Unconfirmed is a statement that has arrived during one run. It may be a slow poller's.
	Unconfirmed
	// Request is a statement that has arrived during two runs.
	Request
	// Shared is a statement that both requests and the background send.
	Shared
	// Startup is a statement that has arrived without a request, but only just after the start.
	Startup
	// Background is a statement that keeps arriving without a request.
	Background
)

// Idleness says when a statement has arrived without a request.
type Idleness uint8

// The times without a request.
const (
	// AfterStart is just after the service has begun to listen.
	AfterStart Idleness = iota + 1
	// BetweenRuns is just after a run, when a request may have left work behind.
	BetweenRuns
	// AtRest is long after the last request.
	AtRest
)

// Origins knows the Origin of each statement, by its shape. A new statement belongs to a request only
// if it comes again when its run is repeated.
type Origins struct {
	mu      sync.Mutex
	origins map[uint32]Origin
	// idleSQL has an example of each statement that has arrived without a request.
	idleSQL map[uint32]string
	// blocking has the background statements that have arrived while a request waited.
	blocking map[uint32]bool
	// needsBackground is set if a request has waited for a statement that remains a background statement.
	needsBackground atomic.Bool
}

func newOrigins() *Origins {
	return &Origins{origins: map[uint32]Origin{}, idleSQL: map[uint32]string{}, blocking: map[uint32]bool{}}
}

// Of returns the origin of the statements with a shape.
func (o *Origins) Of(shape uint32) Origin {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.origins[shape]
}

// SawIdle notes a statement that has arrived without a request.
func (o *Origins) SawIdle(sql string, text record.Text, when Idleness) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if text.Role == record.Setup { // the next statement tells whose BEGIN it is
		o.origins[text.Shape] = Shared
		return
	}
	isRepeatedRead := when == BetweenRuns && text.Role == record.Reads && o.idleSQL[text.Shape] != ""
	o.idleSQL[text.Shape] = sql
	switch known := o.origins[text.Shape]; {
	case known == Request && (when == AtRest || isRepeatedRead):
		o.origins[text.Shape] = Shared
	case known == Request, known == Shared:
	case when == AfterStart:
		o.origins[text.Shape] = max(known, Startup)
	default:
		o.origins[text.Shape] = Background
	}
}

// SawBlocking notes background statements for which a request seems to have waited. Such a statement
// may hold the pool's only connection, or the request may have sent it. It is taken for the request's
// if it only reads, or if no request has sent another statement afterwards (wentOn). The result reports
// whether any was.
func (o *Origins) SawBlocking(held []record.Text, wentOn bool) (reassigned bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, text := range held {
		o.blocking[text.Shape] = true
		switch known := o.origins[text.Shape]; {
		case known == Startup:
			o.origins[text.Shape], reassigned = Request, true
		case known == Background && (text.Role == record.Reads || !wentOn):
			o.origins[text.Shape], reassigned = Shared, true
		}
	}
	o.needsBackground.CompareAndSwap(false, !reassigned)
	return reassigned
}

// SawInRecording notes a statement that has arrived during a recorded request. That counts as its first run.
func (o *Origins) SawInRecording(shape uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if known := o.origins[shape]; known == Unknown || known == Startup {
		o.origins[shape] = Unconfirmed
	}
}

// NeedsBackground reports whether a request has waited for a background statement.
func (o *Origins) NeedsBackground() bool { return o.needsBackground.Load() }

func (o *Origins) sawRun(run *record.Run, firstOfProcess bool) (repeat bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	sent := map[uint32]bool{}
	for _, st := range run.Statements {
		sent[st.Shape] = true
	}
	for shape := range sent {
		switch known := o.origins[shape]; {
		case known == Unknown && firstOfProcess:
			o.origins[shape] = FirstRequest
		case known == Unknown:
			o.origins[shape], repeat = Unconfirmed, true
		case known <= Unconfirmed && !firstOfProcess:
			o.origins[shape] = Request
		}
	}
	return repeat
}

// SawRepetition takes a run after its repetition. The statements that didn't come again are the background's.
func (o *Origins) SawRepetition(earlier *record.Run) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, st := range earlier.Statements {
		switch {
		case o.origins[st.Shape] != Unconfirmed:
		case st.UsesData():
			o.origins[st.Shape] = Background
		default: // it only begins or ends a transaction
			o.origins[st.Shape] = Request
		}
	}
}

// Background returns a statement that the service keeps sending without a request, or "".
func (o *Origins) Background() string {
	return o.example(func(shape uint32) bool { return o.origins[shape] == Background })
}

// Ambiguous returns a statement of the background that requests send too or wait for, or "".
func (o *Origins) Ambiguous() string {
	return o.example(func(shape uint32) bool {
		return o.origins[shape] == Shared || o.origins[shape] == Background && o.blocking[shape]
	})
}

func (o *Origins) example(matches func(shape uint32) bool) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, shape := range slices.Sorted(maps.Keys(o.idleSQL)) {
		if matches(shape) {
			return o.idleSQL[shape]
		}
	}
	return ""
}
