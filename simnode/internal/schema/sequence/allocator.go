package sequence

import (
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Fetch reserves count units of a sequence in the log and gives the first of them.
// Units are counted from 1 in each sequence, and a count of 0 only tells the next one. It
// must be safe for concurrent use.
type Fetch func(ctx context.Context, sequenceOID uint32, count int64) (first int64, err error)

// oidSequence is the sequence that numbers relations.
const oidSequence uint32 = 0

// Allocator is a node's stock of sequence values. Use NewAllocator. It is safe for
// concurrent use; no mutex is held while it fetches.
type Allocator struct {
	fetch Fetch

	mu     sync.Mutex
	blocks map[uint32]*units // guarded by mu
	taken  map[uint32]int64  // the first unit that no node is known to have; guarded by mu
}

// block is the units in stock of one sequence: next … end-1.
type units struct {
	next, end int64
	size      int64 // of the last fetch
	// fetching is closed when the fetch that is under way has ended; nil without one.
	fetching chan struct{}
}

// NewAllocator makes an empty stock.
func NewAllocator(fetch Fetch) *Allocator {
	return &Allocator{fetch: fetch, blocks: make(map[uint32]*units), taken: make(map[uint32]int64)}
}

// Logged tells of a block that some node has reserved, in the order of the log. end is the unit
// behind it.
func (a *Allocator) Logged(sequenceOID uint32, end int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.taken[sequenceOID] = end
}

// NextOID gives an OID for a new relation, at or above catalog.FirstUserOID. Errors
// are those of Fetch, and context.Cause(ctx).
func (a *Allocator) NextOID(ctx context.Context) (uint32, error) {
	u, err := a.unit(ctx, &catalog.Sequence{OID: oidSequence, BaseUnit: 1, Increment: 1, Max: math.MaxInt64})
	if err != nil {
		return 0, err
	}
	oid := int64(catalog.FirstUserOID) - 1 + u
	if oid > math.MaxUint32 {
		return 0, sqlerr.New("54000", "no more OIDs for new relations")
	}
	return uint32(oid), nil
}

// Next gives the next value of a sequence. At its end it fails with 2200H, unless
// the sequence cycles. Other errors are those of Fetch, and context.Cause(ctx).
func (a *Allocator) Next(ctx context.Context, s *catalog.Sequence) (int64, error) {
	u, err := a.unit(ctx, s)
	if err != nil {
		return 0, err
	}
	return value(s, u)
}

// Restart is setval: it gives the descriptor with which s goes on from v, or, if
// called, behind v. The caller stores it (mvcc.Txn.ReplaceSequence); until that
// commits, everybody goes on with the old one. Values outside the sequence's bounds
// are 22003.
func (a *Allocator) Restart(ctx context.Context, s *catalog.Sequence, v int64, called bool) (*catalog.Sequence, error) {
	if v < s.Min || v > s.Max {
		return nil, sqlerr.New("22003", "setval: value %d is out of bounds for sequence \"%s\" (%d..%d)", v, s.Name, s.Min, s.Max)
	}
	// Units already in some node's stock are below u and so void from now on.
	u, err := a.fetch(ctx, s.Units(), 1)
	if err != nil {
		return nil, err
	}
	next := *s
	next.Base, next.BaseUnit = v, u
	if !called {
		next.BaseUnit = u + 1
	}
	return &next, nil
}

// Position gives the last value of a sequence, as last_value and is_called say, and a unit at
// behind all that the nodes have in stock. With restart the sequence is to go on behind that
// unit, and what is in stock becomes void. What other nodes have in stock counts as taken.
func (a *Allocator) Position(ctx context.Context, s *catalog.Sequence, restart bool) (last int64, called bool, unit int64, err error) {
	if unit, err = a.fetch(ctx, s.Units(), 1); err != nil {
		return 0, false, 0, err
	}
	used := unit - 1
	a.mu.Lock()
	b := a.blocks[s.Units()]
	switch {
	case b != nil && b.end == unit:
		used = b.next - 1 // the last block is this node's
		if !restart {
			b.end++ // the unit can be given out
		}
	case restart || b != nil && (b.fetching != nil || b.next < b.end && b.end > s.BaseUnit):
	default:
		a.blocks[s.Units()] = &units{next: unit, end: unit + 1, size: firstBlock / 2}
	}
	a.mu.Unlock()
	last, called = lastValue(s, used)
	return last, called, unit, nil
}

// lastValue gives last_value and is_called when the units up to used are taken.
func lastValue(s *catalog.Sequence, used int64) (last int64, called bool) {
	if used < s.BaseUnit {
		return s.Base, false
	}
	last, err := value(s, used)
	switch {
	case err == nil:
		return last, true
	case s.Increment < 0: // it has come to its end
		return s.Min, true
	}
	return s.Max, true
}

// Fork changes a copy of a descriptor so that it goes on from the sequence's position with a counter
// of its own. The sequence doesn't move. What other nodes have in stock counts as taken.
func (a *Allocator) Fork(ctx context.Context, s *catalog.Sequence) error {
	next, err := a.fetch(ctx, s.Units(), 0)
	if err != nil {
		return err
	}
	a.mu.Lock()
	if b := a.blocks[s.Units()]; b != nil && b.end == next {
		next = b.next // the last block is this node's
	}
	a.mu.Unlock()
	last, called := lastValue(s, next-1)
	if s.Base, s.BaseUnit = last, 1; called {
		s.BaseUnit = 0 // the first unit is the value behind last
	}
	s.Counter, err = a.NextOID(ctx)
	return err
}

// unit takes a unit at or above s.BaseUnit out of the stock.
func (a *Allocator) unit(ctx context.Context, s *catalog.Sequence) (int64, error) {
	for {
		u, b, wait := a.take(s)
		switch {
		case wait != nil:
			select {
			case <-wait:
			case <-ctx.Done():
				return 0, context.Cause(ctx)
			}
		case b == nil:
			return u, nil
		default:
			if err := a.refill(ctx, s.Units(), b); err != nil {
				return 0, err
			}
		}
	}
}

// take gives a unit; or the block that the caller must refill; or a channel that is
// closed when another caller's refill has ended.
func (a *Allocator) take(s *catalog.Sequence) (u int64, refill *units, wait <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b := a.blocks[s.Units()]
	if b == nil {
		b = &units{size: firstBlock / 2}
		a.blocks[s.Units()] = b
	}
	b.next = max(b.next, min(s.BaseUnit, b.end))
	if b.next < b.end {
		u = b.next
		b.next++
		return u, nil, nil
	}
	if b.fetching != nil {
		return 0, nil, b.fetching
	}
	b.fetching = make(chan struct{})
	b.size = min(b.size*2, lastBlock, share(s, max(s.BaseUnit, b.end, a.taken[s.Units()])))
	return 0, b, nil
}

// share returns how many units a node may take from unit on, at least one. Of a sequence that
// cycles, a whole round counts as left.
func share(s *catalog.Sequence, unit int64) int64 {
	ahead, round := steps(s)
	left := ahead - min(ahead, uint64(unit-s.BaseUnit))
	if s.Cycle {
		left = round
	}
	return max(int64(left/shares), 1)
}

// steps counts the increments from a sequence's base to its end, and from one bound to the
// other. Distances are unsigned, so that the extremes of int8 cannot overflow.
func steps(s *catalog.Sequence) (ahead, round uint64) {
	step, room := uint64(s.Increment), uint64(s.Max)-uint64(s.Base)
	if s.Increment < 0 {
		step, room = -step, uint64(s.Base)-uint64(s.Min)
	}
	return room / step, (uint64(s.Max) - uint64(s.Min)) / step
}

// refill fetches a block; only the caller that take chose is here.
func (a *Allocator) refill(ctx context.Context, oid uint32, b *units) error {
	first, err := a.fetch(ctx, oid, b.size)
	a.mu.Lock()
	defer a.mu.Unlock()
	close(b.fetching)
	b.fetching = nil
	if err != nil {
		return fmt.Errorf("sequence: reserve %d units of sequence %d: %w", b.size, oid, err)
	}
	b.next, b.end = first, first+b.size
	return nil
}

// value maps a unit to the sequence's value.
func value(s *catalog.Sequence, unit int64) (int64, error) {
	n := uint64(unit - s.BaseUnit)
	ahead, round := steps(s)
	restart, limit, name := s.Min, s.Max, "maximum"
	if s.Increment < 0 {
		restart, limit, name = s.Max, s.Min, "minimum"
	}
	if n <= ahead {
		return s.Base + int64(n)*s.Increment, nil
	}
	if !s.Cycle {
		return 0, sqlerr.New("2200H", "nextval: reached %s value of sequence \"%s\" (%d)", name, s.Name, limit)
	}
	n -= ahead + 1
	if cycle := round + 1; cycle != 0 {
		n %= cycle
	}
	return restart + int64(n)*s.Increment, nil
}
