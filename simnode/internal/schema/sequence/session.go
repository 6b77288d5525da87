package sequence

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Host is the session and the node that a Session belongs to.
type Host interface {
	// Newest gives the descriptor of a sequence as the open transaction has written it, or else
	// as it is committed now, whatever the snapshot shows. It is nil for one that is dropped.
	Newest(oid uint32) (s *catalog.Sequence, committed bool)
	// Reach returns nil if the node can reach the storage.
	Reach(ctx context.Context) error
	// NextOID gives an OID for a new relation.
	NextOID(ctx context.Context) (uint32, error)
}

// Session is what one session knows of sequences. Use Stock.NewSession. One goroutine at a time
// may use it. Methods with a context also return the errors of Host.Reach.
type Session struct {
	host     Host
	stock    *Stock
	number   uint64
	database uint32
	drawn    map[uint32]*drawn
	last     uint32   // OID of the sequence that nextval was last called for; 0 none
	changes  []change // of the open transaction, oldest first
}

// drawn is what a session has of one sequence.
type drawn struct {
	current int64 // currval
	cached  stretch
}

// NewSession begins a session in a database.
func (n *Stock) NewSession(host Host, database uint32) *Session {
	return &Session{host: host, stock: n, number: n.counters.numbers.Add(1), database: database, drawn: make(map[uint32]*drawn)}
}

// NextOID is Host.NextOID.
func (s *Session) NextOID(ctx context.Context) (uint32, error) { return s.host.NextOID(ctx) }

// newest is Host.Newest for a descriptor that the statement sees.
func (s *Session) newest(seen *catalog.Sequence) (seq *catalog.Sequence, committed bool) {
	if seq, committed = s.host.Newest(seen.OID); seq == nil {
		return seen, false
	}
	s.undoAfter(seq.OID, seq)
	return seq, committed
}

// open locks the counter of a sequence and gives its run. The caller unlocks.
func (s *Session) open(ctx context.Context, seq *catalog.Sequence, committed bool) (*counter, *run, error) {
	if err := s.host.Reach(ctx); err != nil {
		return nil, nil, err
	}
	c := s.stock.counters.counter(key{s.database, seq.OID})
	c.mu.Lock()
	return c, c.run(seq, committed), nil
}

// Nextval gives the next value and remembers it. At the sequence's end it fails with 2200H.
func (s *Session) Nextval(ctx context.Context, seen *catalog.Sequence) (int64, error) {
	seq, committed := s.newest(seen)
	d := s.drawn[seq.OID]
	if d == nil || !d.cached.has(seq) {
		c, r, err := s.open(ctx, seq, committed)
		if err != nil {
			return 0, err
		}
		r.movedBy(s.number)
		values, err := s.stock.take(r, seq)
		c.mu.Unlock()
		if err != nil {
			return 0, err
		}
		if d == nil {
			d = new(drawn)
			s.drawn[seq.OID] = d
		}
		d.cached = values
	}
	d.current, s.last = d.cached.cut(1).next, seq.OID
	return d.current, nil
}

// Setval lets a sequence go on from v, or, if called, behind v. Other sessions use up what they
// have cached first. A value outside the sequence's bounds is 22003.
func (s *Session) Setval(ctx context.Context, seen *catalog.Sequence, v int64, called bool) error {
	seq, committed := s.newest(seen)
	if v < seq.Min || v > seq.Max {
		return sqlerr.New("22003", "setval: value %d is out of bounds for sequence \"%s\" (%d..%d)", v, seq.Name, seq.Min, seq.Max)
	}
	c, r, err := s.open(ctx, seq, committed)
	if err != nil {
		return err
	}
	r.movedBy(s.number)
	r.set(position{v, called})
	c.mu.Unlock()
	if called {
		s.drawn[seq.OID] = &drawn{current: v}
	} else if d := s.drawn[seq.OID]; d != nil {
		d.cached = stretch{}
	}
	return nil
}

// Position gives last_value and is_called of a sequence.
func (s *Session) Position(ctx context.Context, seen *catalog.Sequence) (last int64, called bool, err error) {
	seq, committed := s.newest(seen)
	c, r, err := s.open(ctx, seq, committed)
	if err != nil {
		return 0, false, err
	}
	defer c.mu.Unlock()
	p := r.used()
	return p.last, p.called, nil
}

// Fork changes the copy of a descriptor of another database, so that it begins where the
// original stands.
func (s *Session) Fork(database uint32, copied *catalog.Sequence) {
	c := s.stock.counters.counter(key{database, copied.OID})
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.run(copied, true).used()
	copied.Base, copied.Called = p.last, p.called
}

// Currval gives what Nextval last gave for the sequence in this session, or 55000.
func (s *Session) Currval(seq *catalog.Sequence) (int64, error) {
	d := s.drawn[seq.OID]
	if d == nil {
		return 0, sqlerr.New("55000", "currval of sequence \"%s\" is not yet defined in this session", seq.Name)
	}
	return d.current, nil
}

// Lastval is Currval of the sequence that Nextval was last called for, or 55000.
func (s *Session) Lastval() (int64, error) {
	if seq, _ := s.host.Newest(s.last); seq == nil {
		return 0, sqlerr.New("55000", "lastval is not yet defined in this session")
	}
	return s.drawn[s.last].current, nil
}

// Discard forgets everything, as DISCARD SEQUENCES does.
func (s *Session) Discard() { clear(s.drawn); s.last = 0 }
