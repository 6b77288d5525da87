package search

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Cost orders runs by how hard they are to follow: by their faults and switches, and then by their cuts
// that aren't a plain reset. A run with one plain fault or one switch has MinCost.
func Cost(run *record.Run) int {
	cost := MinCost * run.Switches()
	for _, st := range run.Struck() {
		if cost += MinCost; st.Ending != record.Reset {
			cost++
		}
	}
	return cost
}

// MinCost is the Cost of a fault or a switch. It exceeds that of the endings of a pair of faults.
const MinCost = 3

// Simpler returns the plans that have one fault less than a plan, that save a switch, or that have a
// plain reset in place of another ending. A switch is saved by ending the order early, or by joining
// two turns of a copy.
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
	for i, f := range p.Faults {
		if f.Ending != record.Reset {
			simpler := p
			simpler.Faults = slices.Clone(p.Faults)
			simpler.Faults[i].Ending = record.Reset
			plans = append(plans, simpler)
		}
	}
	return plans
}

// MoreOrdinary returns the plans in which a fault of any server replaces the fault with index i of a
// run, the most ordinary first. It returns nil unless that is a conflict which needs a cluster.
func MoreOrdinary(run *record.Run, i int) (plans []record.Plan) {
	st := run.Struck()[i]
	if !st.HasClusterConflict() {
		return nil
	}
	kinds := []record.FaultKind{record.CutBefore}
	if st.UsesData() { // statement_timeout doesn't end a commit
		kinds = append(kinds, record.Timeout)
	}
	for _, kind := range kinds {
		p := run.Again()
		p.Faults[i].Kind = kind
		plans = append(plans, p)
	}
	return plans
}
