package sequence

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// position is last_value and is_called of a sequence.
type position struct {
	last   int64
	called bool
}

// stretch is some values in a row that a session or a node has taken and not given out yet.
type stretch struct {
	next, left, increment int64
	version               uint64 // of the descriptor: ALTER SEQUENCE makes the values void
}

// has reports whether a value is left that s may give out.
func (v *stretch) has(s *catalog.Sequence) bool { return v.left > 0 && v.version == s.Version }

// cut takes up to count values off the front.
func (v *stretch) cut(count int64) stretch {
	front := *v
	front.left = min(count, v.left)
	v.next, v.left = v.next+front.left*v.increment, v.left-front.left
	return front
}

// take moves the position by up to count values, at least one. It stops at the sequence's bound,
// and fails there with 2200H unless the sequence cycles.
func (p *position) take(s *catalog.Sequence, count int64) (stretch, error) {
	first := p.last
	switch {
	case !p.called:
	case ahead(s, first) > 0:
		first += s.Increment
	case s.Cycle:
		first = origin(s)
	case s.Increment < 0:
		return stretch{}, sqlerr.New("2200H", "nextval: reached minimum value of sequence \"%s\" (%d)", s.Name, s.Min)
	default:
		return stretch{}, sqlerr.New("2200H", "nextval: reached maximum value of sequence \"%s\" (%d)", s.Name, s.Max)
	}
	var more int64
	if count > 1 {
		more = int64(min(uint64(count-1), ahead(s, first)))
	}
	*p = position{first + more*s.Increment, true}
	return stretch{next: first, left: more + 1, increment: s.Increment, version: s.Version}, nil
}

// origin is the bound at which a sequence that cycles begins again.
func origin(s *catalog.Sequence) int64 {
	if s.Increment < 0 {
		return s.Max
	}
	return s.Min
}

// ahead counts the increments from a value to the sequence's end. Distances are unsigned, so
// that the extremes of int8 cannot overflow.
func ahead(s *catalog.Sequence, from int64) uint64 {
	if s.Increment < 0 {
		return (uint64(max(from, s.Min)) - uint64(s.Min)) / -uint64(s.Increment)
	}
	return (uint64(s.Max) - uint64(min(from, s.Max))) / uint64(s.Increment)
}
