package explore

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// conclude fills in the report of a sweep. It returns an error if nothing was explored.
func (s *sweep) conclude() error {
	r, routes := &s.report, map[string]*report.Route{}
	for _, request := range s.requests {
		if routes[request.Route] == nil {
			routes[request.Route] = &report.Route{Route: s.hide(request.Route)}
		}
		route := routes[request.Route]
		route.Requests++
		route.NotExplored = appendNew(route.NotExplored, s.hide(request.Skipped()))
	}
	s.collectFindings()
	r.Runs, r.Orders, r.End = int(s.runs.Load()), 0, report.Complete
	for _, t := range s.trials {
		for _, name := range t.routes() {
			t.addTo(routes[name], r.Findings)
		}
		r.Faults, r.Points, r.PointsTried, r.Orders = r.Faults+t.report.Faults, r.Points+t.report.Points, r.PointsTried+t.report.PointsTried, r.Orders+t.orders()
		if t.isOpen() {
			r.End = report.OutOfBudget
		}
	}
	for _, route := range routes {
		r.Routes = append(r.Routes, *route)
		if r.End == report.Complete && (len(route.NotExplored) > 0 || s.incomplete) {
			r.End = report.Incomplete
		}
	}
	slices.SortFunc(r.Routes, func(a, b report.Route) int {
		path := func(route report.Route) string { return route.Route[strings.IndexByte(route.Route, ' ')+1:] }
		return cmp.Or(strings.Compare(path(a), path(b)), strings.Compare(a.Route, b.Route))
	})
	if !slices.ContainsFunc(s.trials, (*trial).hasVerdict) {
		return s.nothingExplored()
	}
	s.collectNotes()
	return nil
}

// appendNew appends a text unless it is empty or in the list.
func appendNew(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// collectFindings sorts the trials' findings into new and accepted ones.
func (s *sweep) collectFindings() {
	for _, t := range s.trials {
		for _, f := range t.findings {
			if slices.Contains(s.Baseline, f.ID) {
				s.report.Accepted = append(s.report.Accepted, f)
			} else {
				s.report.Findings, s.report.Finding = append(s.report.Findings, f), cmp.Or(s.report.Finding, f)
			}
		}
	}
}

// maxNotedRoutes is how many routes a note names.
const maxNotedRoutes = 3

var digits = regexp.MustCompile(`\d+`)

// collectNotes adds each note of the trials once, with the routes that it is about.
func (s *sweep) collectNotes() {
	var notes []string
	routes := map[string][]string{} // by the note without its numbers
	for _, t := range s.trials {
		for _, note := range t.report.Notes {
			key := digits.ReplaceAllString(note, "")
			if routes[key] == nil {
				notes = append(notes, note)
			}
			routes[key] = appendNew(routes[key], strings.Join(t.routes(), " beside "))
		}
		if t.report.End == report.Incomplete && s.report.End == report.Complete {
			s.report.End = report.Incomplete
		}
	}
	for _, note := range notes {
		names := routes[digits.ReplaceAllString(note, "")]
		if len(names) > maxNotedRoutes {
			names = append(names[:maxNotedRoutes], fmt.Sprintf("and %d more", len(names)-maxNotedRoutes))
		}
		s.addNote("%s", s.hide(note+" ("+strings.Join(names, ", ")+")"))
	}
}

func (s *sweep) nothingExplored() error {
	lines := slices.Clone(s.report.Notes)
	for _, route := range s.report.Routes {
		for _, reason := range route.NotExplored {
			lines = append(lines, "Not explored: "+route.Route+": "+reason)
		}
	}
	switch {
	case s.report.End == report.OutOfBudget && s.report.PointsTried == 0:
		lines = append(lines, "The budget ran out before the first fault; "+s.option("Budget", "--budget")+" allows more.")
	case len(s.trials) == 0:
		lines = append(lines, "No usable request has written, or was refused after reading.")
	}
	if s.stopErr != nil && slices.ContainsFunc(s.requests, func(r *experiment.Request) bool { return r.Response.Fails() }) {
		lines = append(lines, "The service was stopped: "+s.hide(s.stopErr.Error()))
	}
	return fmt.Errorf("no recorded request could be explored.\n%s", strings.Join(lines, "\n"))
}

// hasVerdict reports whether a trial has a finding, or has judged all the faults that it has tried.
func (t *trial) hasVerdict() bool {
	return len(t.findings) > 0 || t.Kind == experiment.Alone && t.report.PointsTried > 0 && len(t.problems) == 0
}

// orders counts the orders that a trial has tried.
func (t *trial) orders() int {
	if t.Kind.Copies() == 1 {
		return 0
	}
	return t.report.Orders
}

// addTo adds the trial's results to one of its routes. reported has the findings of the report.
func (t *trial) addTo(route *report.Route, reported []*report.Finding) {
	route.Points, route.PointsTried, route.Orders = route.Points+t.report.Points, route.PointsTried+t.report.PointsTried, route.Orders+t.orders()
	switch {
	case t.Kind == experiment.Alone && t.report.PointsTried+len(t.findings) > 0:
		route.Explored++
	case t.Kind == experiment.Pair && t.orders() > 0:
		route.Pairs++
	}
	if t.isOpen() {
		route.Left = appendNew(route.Left, t.Kind.String())
	}
	for _, problem := range t.problems {
		if t.Kind == experiment.Pair {
			problem = "in the pair " + t.sweep.hide(strings.Join(t.routes(), " and ")) + ", " + problem
		}
		route.NotExplored = appendNew(route.NotExplored, problem)
	}
	for i, f := range reported {
		if slices.Contains(t.findings, f) || t.Kind != experiment.Pair && slices.Contains(t.shown, f.ID) {
			route.Findings = append(route.Findings, i+1)
		}
	}
	slices.Sort(route.Findings)
	route.Findings = slices.Compact(route.Findings)
}
