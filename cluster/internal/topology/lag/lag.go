package lag

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// Lag is how far one node is behind. The zero value is a node that follows none of the others.
type Lag struct {
	// Known is set if the node follows another server.
	Known bool
	// Age is that of the oldest change that the node is known to lack.
	Age time.Duration
	// Stopped is set if it isn't connected to a server that it follows, or its replay is paused.
	Stopped bool
}

// Server is what the probes of one node have shown. The zero value is ready.
type Server struct {
	last    Report
	at      time.Time // of last
	samples []sample  // of its own log or, on a standby, of what it has received; both fields ascend
	stopped time.Time // since when a standby's replication has been stopped
}

// sample says when a log was first seen to reach a position.
type sample struct {
	position uint64
	at       time.Time
}

const (
	// maxSamples bounds the history: four minutes at full resolution, and ever coarser
	// before that.
	maxSamples = 1024
	// The server flushes whole pages, and a record that goes on in the next page can't be
	// replayed. Few records are longer than unfinished.
	pageSize, unfinished = 8 << 10, 64 << 10
	// stuck is how long a standby must lack the oldest position that this client has seen
	// before its own last commit counts.
	stuck = 500 * time.Millisecond
)

// Add records a server's answer.
func (s *Server) Add(r Report, now time.Time) {
	reached := r.Position
	if r.Standby {
		reached = max(reached, r.Received)
	}
	if reached%pageSize == 0 {
		reached -= min(reached, unfinished)
	}
	if r.Standby != s.last.Standby || r.Position < s.last.Position {
		s.samples = nil // it is another log
	}
	if len(s.samples) == maxSamples {
		s.thin()
	}
	if len(s.samples) == 0 || reached > s.samples[len(s.samples)-1].position {
		s.samples = append(s.samples, sample{reached, now})
	}
	if !r.Stopped || !s.last.Stopped {
		s.stopped = now
	}
	s.last, s.at = r, now
}

// thin drops every second sample of the older half.
func (s *Server) thin() {
	kept := s.samples[:0]
	for i, x := range s.samples {
		if i%2 == 0 || i >= maxSamples/2 {
			kept = append(kept, x)
		}
	}
	s.samples = kept
}

// beyond returns for how long the log had been beyond a position at a time, and whether it
// was so from the first sample on. A server that no longer answers adds no time.
func (s *Server) beyond(position uint64, at time.Time) (age time.Duration, always bool) {
	i := sort.Search(len(s.samples), func(i int) bool { return s.samples[i].position > position })
	if i == len(s.samples) {
		return 0, false
	}
	since := s.samples[i].at
	return max(0, min(at.Sub(since), s.at.Sub(since))), i == 0
}

// Lag returns the lag of a server at its last answer. primary is the server that it would
// follow as a standby, or nil if that isn't known. others are the servers that answer.
func (s *Server) Lag(primary *Server, others []*Server) Lag {
	if !s.last.Standby {
		return s.ofSubscriber(others)
	}
	age, always := cmp.Or(primary, s).beyond(s.last.Position, s.at)
	if always && age >= stuck {
		age = max(age, s.last.Replayed) // it fell behind before this client looked
	}
	if primary == nil {
		age = max(age, s.at.Sub(s.stopped)) // what it misses meanwhile can't be seen
	}
	return Lag{Known: true, Age: age, Stopped: s.last.Stopped}
}

// ofSubscriber returns the greatest lag of a server's subscriptions. Of slots with the same
// name on several servers the best counts, because the others may have other readers.
func (s *Server) ofSubscriber(others []*Server) Lag {
	var worst Lag
	for _, feed := range s.last.Feeds {
		var ages []time.Duration
		stopped := true
		for _, provider := range others {
			if slot, has := provider.last.Slots[feed]; has && !provider.last.Standby {
				age, _ := provider.beyond(slot.Confirmed, provider.at)
				ages, stopped = append(ages, age), stopped && !slot.Active
			}
		}
		if len(ages) > 0 {
			worst = Lag{Known: true, Age: max(worst.Age, slices.Min(ages)), Stopped: worst.Stopped || stopped}
		}
	}
	return worst
}
