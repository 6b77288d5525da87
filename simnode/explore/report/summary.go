package report

import "fmt"

// Summary says in a line how many runs there were, and how the search has ended.
func (r *Report) Summary() string {
	runs := count(r.Runs, "run")
	switch {
	case r.Faults > 0 && r.Orders > 1:
		runs += fmt.Sprintf(" (%d with faults, %d orders)", r.Faults, r.Orders)
	case r.Faults > 0:
		runs += fmt.Sprintf(" (%d with faults)", r.Faults)
	case r.Orders > 1:
		runs += fmt.Sprintf(" (%d orders)", r.Orders)
	}
	switch {
	case r.End == Replayed && r.Finding != nil:
		return "Replayed in " + runs + "."
	case r.End == Replayed:
		return "No finding in the replay, after " + runs + "."
	case r.End == Found:
		return "Found in " + runs + ". The search stops at its first finding."
	case r.End == Complete:
		return "No finding in " + runs + "; the search is complete."
	default:
		return "No finding in " + runs + "; the budget ran out before the search's end."
	}
}
