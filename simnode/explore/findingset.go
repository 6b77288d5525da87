package explore

import (
	"sync"

	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
)

// findingSet is a dedup.Set that the jobs of a sweep share.
type findingSet struct {
	mu  sync.Mutex
	set dedup.Set
}

func (f *findingSet) contains(s suspect) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.set.Contains(s.run, s.Verdict)
}

// add records an anomaly, and reports whether it is still new.
func (f *findingSet) add(s suspect) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.set.Contains(s.run, s.Verdict) {
		return false
	}
	f.set.Add(s.run, s.Verdict)
	return true
}

func (f *findingSet) id(s suspect) string { return f.set.ID(s.run, s.Verdict) } // it reads no anomaly
