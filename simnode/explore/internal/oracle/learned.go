package oracle

import "github.com/anywriter/anywriter/simnode/explore/internal/record"

// Reference returns the latest reference for a plan, or nil.
func (o *Oracle) Reference(plan record.Plan) *record.Run { return o.references[plan.String()] }

// Unordered reports whether a copy has been seen to work on several connections at once, or to commit
// in no fixed order.
func (o *Oracle) Unordered() bool { return o.unordered }
