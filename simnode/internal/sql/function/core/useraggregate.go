package core

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// UserAggregate is an aggregate that a user made, bound to the types of a call.
type UserAggregate struct {
	Step  *Routine // takes the state and the arguments, and gives the next state
	Final *Routine // nil: the state is the result
	// Extra is how many NULLs Final gets after the state.
	Extra   int
	Initial types.Datum
}

// New begins to aggregate.
func (u *UserAggregate) New(c *Context, _ []types.Datum) Accumulator {
	return &userAccumulator{UserAggregate: u, c: c, state: u.Initial, empty: u.Initial == nil}
}

type userAccumulator struct {
	*UserAggregate
	c     *Context
	state types.Datum
	empty bool // no state yet: with a strict Step the first argument becomes it
}

// Add implements Accumulator.
func (a *userAccumulator) Add(args []types.Datum) error {
	if a.Step.Strict {
		if slices.Contains(args, nil) {
			return nil
		}
		if a.empty {
			a.state, a.empty = args[0], false
			return nil
		}
	}
	var err error
	a.state, err = a.Step.Value(a.c, append([]types.Datum{a.state}, args...))
	return err
}

// Result implements Accumulator.
func (a *userAccumulator) Result() (types.Datum, error) {
	if a.Final == nil {
		return a.state, nil
	}
	return a.Final.Value(a.c, append([]types.Datum{a.state}, make([]types.Datum, a.Extra)...))
}

// Value calls a routine that gives one value.
func (r *Routine) Value(c *Context, args []types.Datum) (types.Datum, error) {
	switch {
	case r.Strict && slices.Contains(args, nil):
		return nil, nil
	case r.Two == nil:
		return r.Fn(c, args)
	case len(args) == 1:
		return r.Two(c, args[0], nil)
	}
	return r.Two(c, args[0], args[1])
}
