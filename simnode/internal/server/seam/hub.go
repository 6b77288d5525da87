package seam

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Hub has the sets of a cluster. It is safe for concurrent use. The zero value and nil have none.
type Hub struct {
	// FaultError, if not nil, may give the code of an Action another error. Set it before the first session.
	FaultError func(code string) *sqlerr.Error

	now atomic.Pointer[sets] // nil without a set

	mu  sync.Mutex
	all []*hook.Set // guarded by mu; replaced, never changed
}

// sets are those of one moment, in the order in which they were added.
type sets struct {
	all []*hook.Set
	// detailed and the others are each set if any set has that field. commits stands for both calls of a commit.
	detailed, arrive, before, commits, closes bool
	// sampleRows is the largest SampleRows.
	sampleRows int
}

// Add puts a set in force, until remove is called. remove doesn't wait for calls that are under way.
func (h *Hub) Add(set hook.Set) (remove func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.publish(append(slices.Clone(h.all), &set))
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.publish(slices.DeleteFunc(slices.Clone(h.all), func(s *hook.Set) bool { return s == &set }))
	}
}

// publish replaces the sets; the mutex is held.
func (h *Hub) publish(all []*hook.Set) {
	if h.all = all; len(all) == 0 {
		h.now.Store(nil)
		return
	}
	now := &sets{all: all}
	for _, s := range all {
		now.detailed = now.detailed || s.Detailed
		now.sampleRows = max(now.sampleRows, s.SampleRows)
		now.arrive = now.arrive || s.Arrive != nil
		now.before = now.before || s.Before != nil
		now.closes = now.closes || s.Close != nil
		now.commits = now.commits || s.BeforeCommit != nil || s.AfterCommit != nil
	}
	h.now.Store(now)
}

func (h *Hub) load() *sets {
	if h == nil {
		return nil
	}
	return h.now.Load()
}

// Detailed reports whether a set asks for accesses and changes.
func (h *Hub) Detailed() bool {
	now := h.load()
	return now != nil && now.detailed
}
