package sequence

import (
	"fmt"
	"math/big"
)

// Sequence is a sequence on one server. All names are quoted for SQL.
type Sequence struct {
	Name, Type                 string
	Start, Increment, Min, Max int64
	Cycles                     bool
	// IsSnowflake is set if pgEdge's extension snowflake uses it, which puts the server's number into each value.
	IsSnowflake bool
	// Columns has the integer columns that take its values unchanged, by their default or as an identity.
	Columns []Column
	State
}

// Column is a column of a table.
type Column struct {
	Table, Name string
	// Max is the largest value of the column's type, if that is smaller than bigint's. Otherwise it is 0.
	Max int64
}

// State is a sequence's last_value and is_called.
type State struct {
	Last     int64
	IsCalled bool
}

// Definition returns the options that must be the same on all servers, unless their sequences are separate.
func (s Sequence) Definition() string {
	text := fmt.Sprintf("%s increment %d minvalue %d maxvalue %d", s.Type, s.Increment, s.Min, s.Max)
	if s.Cycles {
		text += " cycle"
	}
	return text
}

// next returns the value that nextval would return if the sequence had no bounds.
func (s Sequence) next() *big.Int {
	next := big.NewInt(s.Last)
	if s.IsCalled {
		next.Add(next, big.NewInt(s.Increment))
	}
	return next
}

// stepsTo returns how many whole steps lie between the sequence's next value and another value. It is
// negative if the sequence has passed that value.
func (s Sequence) stepsTo(value *big.Int) *big.Int {
	distance, step := new(big.Int).Sub(value, s.next()), big.NewInt(s.Increment)
	if s.Increment < 0 {
		distance.Neg(distance)
	}
	return distance.Div(distance, step.Abs(step)) // it rounds down
}

// openRangeSteps is how far below another server's START a sequence without a MAXVALUE must be to have a
// range of its own. A smaller gap is more likely an accident, and would soon be used up.
const openRangeSteps = 1_000_000

// HaveSeparateRanges reports whether two servers' sequences have their own ranges, by their bounds or by START.
// A range by RESTART or setval alone looks like a sequence that is out of date.
func HaveSeparateRanges(a, b Sequence) bool {
	endsBefore := func(s, later Sequence) bool {
		return later.stepsTo(big.NewInt(later.Start)).Sign() <= 0 && s.stepsTo(big.NewInt(later.Start)).Cmp(big.NewInt(openRangeSteps)) >= 0
	}
	return a.Max < b.Min || b.Max < a.Min || endsBefore(a, b) || endsBefore(b, a)
}

// HaveSeparateOffsets reports whether two servers' sequences take turns, as 1, 11, 21 and 2, 12, 22 do.
func HaveSeparateOffsets(a, b Sequence) bool {
	period := new(big.Int).GCD(nil, nil, big.NewInt(a.Increment), big.NewInt(b.Increment))
	distance := new(big.Int).Sub(a.next(), b.next())
	return distance.Mod(distance, period).Sign() != 0
}

// AreSeparate reports whether two servers' sequences give out different values from now on.
func AreSeparate(a, b Sequence) bool { return HaveSeparateRanges(a, b) || HaveSeparateOffsets(a, b) }

// Follow returns the state with which a sequence continues where another server's copy has stopped. It returns the
// sequence's own state if that is ahead already, or if the two copies are separate.
func (s Sequence) Follow(other Sequence) (State, error) {
	switch isBehind := s.stepsTo(other.next()).Sign() > 0 || s.stepsTo(big.NewInt(other.Last)).Sign() >= 0 && other.IsCalled; {
	case AreSeparate(s, other), !isBehind && !s.Cycles:
		return s.State, nil
	case other.Last < s.Min || other.Last > s.Max:
		return s.State, s.boundsError(other.Last)
	default:
		return other.State, nil
	}
}

// Pass returns the state with which a sequence continues after a value. The sequence keeps its offset.
func (s Sequence) Pass(value int64) (State, error) {
	steps := s.stepsTo(big.NewInt(value))
	if steps.Sign() < 0 {
		return s.State, nil
	}
	// A program may take all values between two of the sequence's, as Hibernate does. So round up.
	last := steps.Add(s.next(), steps.Mul(steps, big.NewInt(s.Increment)))
	if last.Int64() != value {
		last.Add(last, big.NewInt(s.Increment))
	}
	if !last.IsInt64() || last.Int64() < s.Min || last.Int64() > s.Max {
		return s.State, s.boundsError(value)
	}
	return State{Last: last.Int64(), IsCalled: true}, nil
}

func (s Sequence) boundsError(value int64) error {
	return fmt.Errorf("the sequence %s can't go on after %d, because its values lie between %d and %d; widen its bounds", s.Name, value, s.Min, s.Max)
}
