package profile

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Ending is what a request has last done.
type Ending struct {
	// Shape, Nth and Fault are those of its last statement.
	Shape uint32
	Nth   int
	Fault record.FaultKind
	// Calls counts its calls of stubs.
	Calls  int
	Status record.Status
}

// Candidate is a request that may have sent a statement.
type Candidate struct {
	Last Ending
	// Failed is set if its last statement has failed.
	Failed bool
	// Busy is set if one of its statements is in progress, and Pending is then the shape of the latest.
	Busy    bool
	Pending uint32
	// Current is set if it was the last to be allowed to continue.
	Current bool
}

// transition is two statements that a request has sent one after the other, by their shapes.
type transition struct {
	previous, next uint32
	// parallel is set if the previous statement was still in progress, and failed if it has failed.
	parallel, failed bool
}

func (c Candidate) transitionTo(shape uint32) transition {
	if c.Busy {
		return transition{previous: c.Pending, next: shape, parallel: true}
	}
	return transition{previous: c.Last.Shape, next: shape, failed: c.Failed}
}

// How long a request that has its response may still send a statement. The time is paid once for each
// way in which a request can end.
const (
	leftoverWait       = 200 * time.Millisecond
	failedLeftoverWait = 10 * time.Millisecond
	// expectedWorkWait applies if work is known to follow the response. A new process on a busy machine
	// may need a second to open another connection.
	expectedWorkWait = 1500 * time.Millisecond
	// maxLeftoverDelay keeps a poller that is taken for leftover work from prolonging each run.
	maxLeftoverDelay = 750 * time.Millisecond
)

// Requests knows how the requests of a service go on, and how they end.
type Requests struct {
	mu          sync.Mutex
	transitions map[transition]bool
	// endings has those after which a request has done nothing more.
	endings map[Ending]bool
	// leftovers has the statements that follow a response, and don't come without a request.
	leftovers map[uint32]bool
	// leftoverDelay is the longest time for which a request has gone on after its response.
	leftoverDelay time.Duration
	// recorded is all that the request does without a fault, or nil if that isn't known.
	recorded *record.Footprint
}

func newRequests() *Requests {
	return &Requests{transitions: map[transition]bool{}, endings: map[Ending]bool{}, leftovers: map[uint32]bool{}}
}

// Sender returns the index of the candidate that has most likely sent a statement. candidates must not
// be empty.
//
// A pooled connection doesn't say which request it serves. But only one request runs at a time, so a
// statement belongs to the request that isn't busy. Two requests run at once only after one has released
// a lock or a mutex for which the other waited. Then what requests have sent in earlier runs decides.
func (r *Requests) Sender(candidates []Candidate, shape uint32) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	best, bestScore, notBusy := 0, math.MinInt, 0
	for i, c := range candidates {
		score := 0
		if r.transitions[c.transitionTo(shape)] {
			score += 4
		}
		if !c.Busy {
			score, notBusy = score+2, notBusy+1
		}
		if c.Current {
			score++
		}
		if c.Last.Status = record.Succeeded; !c.Failed && r.endings[c.Last] { // it has probably sent all
			score -= 2
		}
		if score > bestScore {
			best, bestScore = i, score
		}
	}
	if isCertain := notBusy == 0 || notBusy == 1 && !candidates[best].Busy; isCertain {
		r.transitions[candidates[best].transitionTo(shape)] = true
	}
	return best
}

// LeftoverWait returns how long a request with an ending has to be silent until it counts as finished.
// If atLeast isn't 0, the wait applies to a known ending too.
func (r *Requests) LeftoverWait(ending Ending, atLeast time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case atLeast > 0:
		return atLeast + 2*r.leftoverDelay
	case r.endings[ending]:
		return 0
	case ending.Status == record.Succeeded && ending.Fault == record.NoFault && r.expectsLeftover(ending):
		return expectedWorkWait + 2*r.leftoverDelay
	case ending.Status == record.Succeeded:
		return leftoverWait + 2*r.leftoverDelay
	default:
		return failedLeftoverWait + 2*r.leftoverDelay
	}
}

// expectsLeftover reports whether requests are known to go on after their response, and one with an ending
// hasn't begun that work.
func (r *Requests) expectsLeftover(ending Ending) bool {
	return len(r.leftovers) > 0 && !r.leftovers[ending.Shape]
}

// SawRecording takes what the only request of a search has done in a recording.
func (r *Requests) SawRecording(f record.Footprint) {
	r.SawLeftovers(f.Late.Statements, f.Late.Delay)
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.IsComplete {
		r.recorded = &f
	}
}

// HasDoneAll reports whether a request without a fault has repeated all of its recording, so that
// nothing more will follow. shapes has each of its statements that has read or written data.
func (r *Requests) HasDoneAll(shapes []uint32, calls int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.recorded
	return f != nil && len(shapes) == f.Sent && calls == f.Calls && slices.Equal(slices.Compact(slices.Sorted(slices.Values(shapes))), f.Statements)
}

// IsLeftover reports whether a statement is known to be work that follows a response.
func (r *Requests) IsLeftover(shape uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leftovers[shape]
}

// SawLeftovers notes statements that have followed a response, and for how long the request went on.
func (r *Requests) SawLeftovers(shapes []uint32, delay time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, shape := range shapes {
		r.leftovers[shape] = true
	}
	r.leftoverDelay = min(max(r.leftoverDelay, delay), maxLeftoverDelay)
}

// SawEndings notes how requests have ended. With replace, the known endings are dropped, because the
// waits after them may have been too short.
func (r *Requests) SawEndings(endings []Ending, replace bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if replace {
		clear(r.endings)
	}
	for _, ending := range endings {
		r.endings[ending] = true
	}
}
