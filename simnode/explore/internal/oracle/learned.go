package oracle

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Reference returns the latest reference for a plan, or nil.
func (o *Oracle) Reference(plan record.Plan) *record.Run { return o.references[plan.String()] }

// Unordered reports whether a copy has been seen to work on several connections at once, or to commit
// in no fixed order.
func (o *Oracle) Unordered() bool { return o.unordered }

// SerialWithSameWrites returns the plan of a reference that a run may end like once the masks have learned
// from it: the likeliest one with the run's writes. A request that the clean run refuses may store a random
// code in another order.
func (o *Oracle) SerialWithSameWrites(run *record.Run) (_ record.Plan, ok bool) {
	for plan := range serialPlans(run) {
		ref := o.references[plan.String()]
		if ref == nil {
			break
		}
		sameWrites := true
		for i := range run.Copies {
			sameWrites = sameWrites && maps.Equal(writeTags(run, i+1), writeTags(ref, i+1))
		}
		if sameWrites {
			return plan, true
		}
	}
	return record.Plan{}, false
}
