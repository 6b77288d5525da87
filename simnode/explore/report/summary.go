package report

import (
	"fmt"
	"strings"
)

// Incomplete is the End of a search that has nothing left to try, but had to leave something out. The
// notes say what.
const Incomplete End = "incomplete"

// Summary says in a line how many runs there were, how much they have covered, and how the search has ended.
func (r *Report) Summary() string {
	runs := count(r.Runs, "run") + r.coverage()
	switch {
	case r.End == Replayed && r.Finding != nil:
		return "Replayed in " + runs + "."
	case r.End == Replayed && len(r.Copies) > 0:
		return "Replayed " + runs + ", which wasn't compared with a clean run."
	case r.End == Replayed:
		return "No finding in the replay, after " + runs + "."
	case r.End == Found:
		return "Found in " + runs + ". The search stops at its first finding."
	}
	result := "No finding"
	if r.Finding != nil {
		result = count(max(len(r.Findings), 1), "finding")
	}
	switch r.End {
	case Complete:
		return result + " in " + runs + "; the search is complete."
	case Incomplete:
		return result + " in " + runs + "; the search has gaps, which the notes name."
	default:
		return result + " in " + runs + "; the budget ran out before the search's end."
	}
}

// coverage returns a text such as " (31 of 48 failure points, 12 orders)", or "".
func (r *Report) coverage() string {
	var parts []string
	switch {
	case r.Points > 0:
		parts = append(parts, fmt.Sprintf("%d of %s", r.PointsTried, count(r.Points, "failure point")))
	case r.Faults > 0: // the JSON of an earlier release has no points
		parts = append(parts, fmt.Sprintf("%d with faults", r.Faults))
	}
	if r.Points > 0 || r.Orders > 1 {
		parts = append(parts, count(r.Orders, "order"))
	}
	if parts == nil {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}
