package report

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
)

// Incomplete is the End of a search that has nothing left to try, but hasn't tried or compared
// something. The notes say what.
const Incomplete End = "incomplete"

// Summary says in a line how many runs there were, how much they have covered, and how the search has ended.
// It then counts what a baseline or a rule has accepted, and the routes that weren't explored. It ends with
// the races that the budget hasn't reached.
func (r *Report) Summary() string {
	text := r.verdict()
	if n := len(r.Accepted); n > 0 {
		text += " The baseline accepts " + plural.Count(n, "finding") + "."
	}
	if n := len(r.Advisory); n > 0 {
		text += " Advisory, by rules that are newer than the baseline: " + plural.Count(n, "finding") + "."
	}
	if n := len(r.Harmless); n > 0 {
		text += " Probably harmless: " + plural.Count(n, "difference") + "."
	}
	if len(r.Routes) == 0 {
		return text
	}
	whole, inPart := r.unexplored()
	text += fmt.Sprintf(" Not explored: %d of %s", len(whole), plural.Count(len(r.Routes), "route"))
	if len(inPart) > 0 {
		text += fmt.Sprintf(", and parts of %d more", len(inPart))
	}
	return text + "." + r.untriedRaces()
}

// untriedRaces returns the sentences about the races that the budget hasn't reached, or "".
func (r *Report) untriedRaces() string {
	if r.RunsForPairs == 0 {
		return ""
	}
	if r.Pairs == 0 {
		return fmt.Sprintf(" No race was tried. About %d runs would race each request with itself.", r.RunsForPairs)
	}
	tried := fmt.Sprintf("Only %d of %d pairs were tried.", r.PairsTried, r.Pairs)
	switch {
	case r.Orders == 0:
		tried = "No race was tried."
	case r.PairsTried == 0:
		tried = "No race was tried between different requests."
	}
	return fmt.Sprintf(" %s About %d runs would reach all pairs.", tried, r.RunsForPairs)
}

// unexplored returns the routes with a reason why they, or some of their requests, weren't explored.
func (r *Report) unexplored() (whole, inPart []string) {
	for _, route := range r.Routes {
		switch {
		case len(route.NotExplored) == 0:
		case route.Explored == 0:
			whole = append(whole, route.Route)
		default:
			inPart = append(inPart, route.Route)
		}
	}
	return whole, inPart
}

// overviewFindings leaves room for the other lines of a summary on a screen of 24 lines and 100 columns.
const overviewFindings = 15

// writeOverview writes a line for each of the worst findings, and names the routes that weren't explored.
func (r *Report) writeOverview(b *strings.Builder) {
	// line cuts a text, so that it fits on one line with its end.
	line := func(text, end string) {
		if runes, room := []rune(printable(text)), lineWidth-len(end); len(runes) > room {
			text = string(runes[:room-3]) + "..."
		}
		b.WriteString(printable(text) + end + "\n")
	}
	findings := r.All()
	if len(findings) > 0 {
		b.WriteString("Findings, the worst first:\n")
	}
	for i, f := range findings[:min(len(findings), overviewFindings)] {
		requests := f.Requests
		if requests != nil { // long operations must leave room for the title
			requests = []string{shortenTo(strings.Join(requests, " beside "), lineWidth/2)}
		}
		line(fmt.Sprintf("%3d. %s", i+1, heading(requests, f.Title)), f.otherRoutes())
	}
	if len(findings) > overviewFindings {
		b.WriteString("     ... and " + plural.Count(len(findings)-overviewFindings, "more finding") + "\n")
	}
	whole, inPart := r.unexplored()
	if whole != nil {
		line("Not explored, for the reasons above: "+strings.Join(whole, ", "), "")
	}
	if inPart != nil {
		line("Explored only in part: "+strings.Join(inPart, ", "), "")
	}
}

func (r *Report) verdict() string {
	runs := plural.Count(r.Runs, "run") + r.coverage()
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
		result = plural.Count(max(len(r.Findings), 1), "finding")
	}
	switch r.End {
	case Complete:
		return result + " in " + runs + "; the search is complete."
	case Incomplete:
		return result + " in " + runs + "; the search has gaps, which the notes name."
	case Interrupted:
		return result + " in " + runs + "; the search was interrupted, so there is no verdict."
	default:
		return result + " in " + runs + "; the budget ran out before the search's end."
	}
}

// coverage returns a text such as " (31 of 48 failure points, 12 orders)", or "".
func (r *Report) coverage() string {
	var parts []string
	switch {
	case r.Points > 0:
		parts = append(parts, fmt.Sprintf("%d of %s", r.PointsTried, plural.Count(r.Points, "failure point")))
	case r.Faults > 0: // the JSON of an earlier release has no points
		parts = append(parts, fmt.Sprintf("%d with faults", r.Faults))
	}
	if r.Points > 0 || r.Orders > 1 {
		parts = append(parts, plural.Count(r.Orders, "order"))
	}
	if parts == nil {
		return ""
	}
	return " (" + strings.Join(parts, ", ") + ")"
}
