package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/anywriter/anywriter/internal/plural"
)

// Route is the coverage of one route of an API, when each request is explored.
type Route struct {
	// Route is the method and the path, with {id} for its variable parts, such as "PUT /users/{id}".
	Route string `json:"route"`
	// Requests counts its recorded requests, and Explored those that were explored. One of them stands
	// for all that have the same status and statements.
	Requests int `json:"requests"`
	Explored int `json:"explored"`
	// Points counts the failure points of its requests, and PointsTried those that were tried.
	Points      int `json:"points"`
	PointsTried int `json:"points_tried"`
	// Orders counts the orders that were tried, of a request with itself and with other requests.
	Orders int `json:"orders"`
	// Pairs counts the other requests beside which it was tried.
	Pairs int `json:"pairs"`
	// Left names the experiments that the budget hasn't finished: "alone", "twice", "again", "pair" and "fresh".
	Left []string `json:"left,omitempty"`
	// NotExplored has the reasons why a request or an experiment wasn't explored, or has no verdict.
	NotExplored []string `json:"not_explored,omitempty"`
	// Findings has the numbers, from 1, of its findings in Report.Findings.
	Findings []int `json:"findings,omitempty"`
}

// Covered says in a few words what was tried.
func (r Route) Covered() string {
	switch {
	case r.Explored > 0:
		return fmt.Sprintf("%d of %s, %s, %s", r.PointsTried, plural.Count(r.Points, "fault"), plural.Count(r.Orders, "order"), plural.Count(r.Pairs, "pair"))
	case len(r.Left)+len(r.NotExplored) > 0:
		return "not explored"
	default:
		return "writes nothing"
	}
}

// Remaining says in a few words what is left, or returns "".
func (r Route) Remaining() string {
	if len(r.NotExplored) > 0 {
		return strings.Join(append(slices.Clone(r.Left), "see below"), ", ")
	}
	return strings.Join(r.Left, ", ")
}

// routeRunes limits a route in the table.
const routeRunes = 60

// writeRoutes writes the table of routes, and then the reasons for what wasn't explored.
func (r *Report) writeRoutes(b *strings.Builder) {
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "route\trequests\tcovered\tleft\tfindings")
	for _, route := range r.Routes {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", printable(shortenTo(route.Route, routeRunes)), route.Requests, route.Covered(),
			cmp.Or(route.Remaining(), "-"), cmp.Or(strings.Trim(fmt.Sprint(route.Findings), "[]"), "-"))
	}
	_ = table.Flush() // a Builder never fails
	b.WriteString("\n")
	r.writeReasons(b)
	for _, f := range r.Accepted {
		text := "Accepted by the baseline: " + heading(f.Requests, f.Title)
		if f.otherRoutes() != "" {
			text += " (in " + strings.Join(f.Routes(), ", ") + ")"
		}
		paragraph(b, text)
	}
}

// writeReasons writes a paragraph for each reason why something wasn't explored, with its routes.
func (r *Report) writeReasons(b *strings.Builder) {
	var reasons []string
	routes := map[string][]string{} // by reason
	for _, route := range r.Routes {
		for _, reason := range route.NotExplored {
			if routes[reason] == nil {
				reasons = append(reasons, reason)
			}
			routes[reason] = append(routes[reason], route.Route)
		}
	}
	for _, reason := range reasons {
		paragraph(b, "Not explored: "+strings.Join(routes[reason], ", ")+": "+reason)
	}
}

// Heading returns the title, after the finding's requests if it has any, and counts its other routes.
func (f *Finding) Heading() string {
	return heading(f.Requests, f.Title) + f.otherRoutes()
}

// Heading returns the title, after the requests.
func (e Effect) Heading() string { return heading(e.Requests, e.Title) }

func heading(requests []string, title string) string {
	if len(requests) == 0 {
		return title
	}
	return strings.Join(requests, " beside ") + ": " + title
}

// Routes returns the distinct routes of the finding's effects.
func (f *Finding) Routes() (routes []string) {
	for _, e := range f.Effects {
		routes = append(routes, e.Routes...)
	}
	return slices.Compact(slices.Sorted(slices.Values(routes)))
}

// otherRoutes returns a text such as " (also in 2 other routes)", or "".
func (f *Finding) otherRoutes() string {
	if len(f.Effects) == 0 || len(f.Routes()) <= len(f.Effects[0].Routes) {
		return ""
	}
	return " (also in " + plural.Count(len(f.Routes())-len(f.Effects[0].Routes), "other route") + ")"
}

// writeEffects lists the effects of a finding that has several.
func (f *Finding) writeEffects(b *strings.Builder) {
	if len(f.Effects) < 2 {
		return
	}
	paragraph(b, fmt.Sprintf("One cause, %s, has %d effects. The run above shows the first.", f.Cause, len(f.Effects)))
	for _, e := range f.Effects {
		fmt.Fprintf(b, "  %s\n      ID: %s\n      token: %s\n", printable(shorten(e.Heading())), printable(e.ID), printable(e.Token))
	}
	b.WriteString("\n")
}
