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
	// Unseen is set if the node may have been behind before this client looked, so that Age
	// may be too low. Most is then an upper bound, or 0 if there is none.
	Unseen bool
	Most   time.Duration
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
	first    bool // the log wasn't watched just before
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

// Add records a server's answer, and reports whether it is the first for longer than gap.
func (s *Server) Add(r Report, now time.Time, gap time.Duration) (first bool) {
	first = now.Sub(s.at) > gap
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
		s.samples = append(s.samples, sample{reached, now, first || len(s.samples) == 0})
	}
	if !r.Stopped || !s.last.Stopped {
		s.stopped = now
	}
	s.last, s.at = r, now
	return first
}

// Primary reports whether the server has a log of its own.
func (s *Server) Primary() bool { return !s.at.IsZero() && !s.last.Standby }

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
// was so when the client began to look. A server that no longer answers adds no time.
func (s *Server) beyond(position uint64, at time.Time) (age time.Duration, always bool) {
	i := sort.Search(len(s.samples), func(i int) bool { return s.samples[i].position > position })
	if i == len(s.samples) {
		return 0, false
	}
	since := s.samples[i].at
	return max(0, min(at.Sub(since), s.at.Sub(since))), s.samples[i].first
}

// Lag returns the lag of a server at its last answer. primary is the server that it would
// follow as a standby, or nil if that isn't known. others are the servers that answer.
func (s *Server) Lag(primary *Server, others []*Server) Lag {
	if s.last.Told != nil {
		return *s.last.Told
	}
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
	l := Lag{Known: true, Age: age, Stopped: s.last.Stopped}
	if always || primary == nil && s.last.Stopped {
		l.Unseen, l.Most = true, s.last.Replayed
	}
	return l
}

// ofSubscriber returns the greatest lag of a server's subscriptions. Of slots with the same
// name on several servers the best counts, because the others may have other readers.
func (s *Server) ofSubscriber(others []*Server) Lag {
	var worst Lag
	for _, feed := range s.last.Feeds {
		var ages []time.Duration
		stopped, unseen := true, true
		for _, provider := range others {
			if slot, has := provider.last.Slots[feed]; has && !provider.last.Standby {
				age, always := provider.beyond(slot.Confirmed, provider.at)
				ages, stopped, unseen = append(ages, age), stopped && !slot.Active, unseen && always
			}
		}
		if len(ages) > 0 {
			worst = Lag{Known: true, Age: max(worst.Age, slices.Min(ages)), Stopped: worst.Stopped || stopped, Unseen: worst.Unseen || unseen && stopped}
		}
	}
	return worst
}
