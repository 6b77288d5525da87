package routine

import (
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// yield adds a value to the set that the function returns.
func (a *activation) yield(d types.Datum) error {
	a.set = append(a.set, d)
	return a.env.Memory.Keep(&a.setHeld, 4*memory.DatumBytes+memory.Value(d))
}

// scale counts the variables of a call. Measuring an array takes time, so it is done again only
// after assignments that have taken a fair part of that time, or have changed much.
type scale struct {
	held   memory.Hold
	credit int64 // bytes of change until the next measuring
}

// assignmentBytes is the least change that an assignment counts as: it may replace an element.
const assignmentBytes = 256

// put gives a variable a value of its type. Its error is 53200.
func (a *activation) put(index int, d types.Datum) error {
	before, now := memory.Shallow(a.vars[index]), memory.Shallow(d)
	a.vars[index] = d
	if _, record := d.(*types.Record); now == 0 && before == 0 && !record {
		return nil
	}
	if a.scale.credit -= max(assignmentBytes, now-before, before-now); a.scale.credit >= 0 {
		return nil
	}
	a.scale.credit = 0
	for _, v := range a.vars {
		if _, text := v.(string); !text {
			a.scale.credit += memory.Shallow(v)
		}
	}
	a.env.Memory.Release(&a.scale.held)
	// A text may be shared with the caller. The elements of an array count in full, as its output would.
	if _, text := d.(string); text {
		return a.env.Memory.Keep(&a.scale.held, memory.Row(a.vars))
	}
	return a.env.Memory.Collect(&a.scale.held, memory.Row(a.vars))
}

// keepArguments counts what a call was given, which in a recursion stays for each level.
func (a *activation) keepArguments() error {
	var bytes int64
	for _, v := range a.vars {
		bytes += memory.Shallow(v)
	}
	return a.env.Memory.Keep(&a.scale.held, bytes)
}
