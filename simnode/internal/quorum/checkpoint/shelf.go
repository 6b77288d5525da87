package checkpoint

import (
	"sync"
	"weak"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// Shelf lets the keepers of one log share their checkpoints. They would all compute the same
// rows, and in a simulation they run on one machine. The zero value is ready, and nil shares
// nothing. It is safe for concurrent use.
type Shelf struct {
	mu     sync.Mutex
	recent [4]weak.Pointer[Checkpoint] // recent has checkpoints for as long as a keeper has them
	next   int
}

// Fold is c.Fold(upTo, record). It begins at the latest checkpoint up to upTo that another
// keeper has folded, and so may not call record at all.
func (s *Shelf) Fold(c *Checkpoint, upTo txlog.LSN, record func(txlog.LSN) message.Record) *Checkpoint {
	if s == nil {
		return c.Fold(upTo, record)
	}
	if c = s.latest(c, upTo); c.LSN() >= upTo {
		return c
	}
	return s.put(c.Fold(upTo, record))
}

func (s *Shelf) latest(c *Checkpoint, upTo txlog.LSN) *Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.recent {
		if other := p.Value(); other.LSN() > c.LSN() && other.LSN() <= upTo {
			c = other
		}
	}
	return c
}

// put returns c, or its equal if another keeper was faster.
func (s *Shelf) put(c *Checkpoint) *Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.recent {
		if other := p.Value(); other.LSN() == c.LSN() {
			return other
		}
	}
	s.recent[s.next], s.next = weak.Make(c), (s.next+1)%len(s.recent)
	return c
}
