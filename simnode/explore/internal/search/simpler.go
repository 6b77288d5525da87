package search

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Simpler returns the plans that have one fault less than a plan, or that save a switch: by ending
// its order early, or by joining two turns of a copy.
func Simpler(p record.Plan) (plans []record.Plan) {
	for i := range p.Faults {
		simpler := p
		simpler.Faults = slices.Concat(p.Faults[:i], p.Faults[i+1:])
		plans = append(plans, simpler)
	}
	ordered := func(turns ...[][]int) {
		simpler := p
		simpler.Order = slices.Concat(slices.Concat(turns...)...)
		plans = append(plans, simpler)
	}
	turns := record.Turns(p.Order)
	for i, turn := range turns {
		if i > 0 {
			ordered(turns[:i])
		}
		if gap := slices.IndexFunc(turns[i+1:], func(other []int) bool { return other[0] == turn[0] }); gap >= 0 {
			j := i + 1 + gap
			ordered(turns[:i+1], turns[j:j+1], turns[i+1:j], turns[j+1:])
			ordered(turns[:i], turns[i+1:j], turns[i:i+1], turns[j:])
		} else if i < len(turns)-1 {
			ordered(turns[:i], turns[i+1:])
		}
	}
	return plans
}
