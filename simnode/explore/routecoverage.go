package explore

import (
	"cmp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/dedup"
	"github.com/anywriter/anywriter/simnode/explore/internal/recorder"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// reasonRefused begins the reason of a route whose requests were all refused.
const reasonRefused = "it was only refused, with status "

func isRefused(route report.Route) bool {
	return slices.ContainsFunc(route.NotExplored, func(reason string) bool { return strings.HasPrefix(reason, reasonRefused) })
}

func refusedRoutes(r *report.Report) (names subjects) {
	for _, route := range r.Routes {
		if isRefused(route) {
			names = append(names, route.Route)
		}
	}
	return names
}

// isMostlyRefused reports whether the client has failed and most routes were only refused, as after a broken login.
func isMostlyRefused(r *report.Report) bool {
	return r.Client != clientSucceeds && 2*len(refusedRoutes(r)) > len(r.Routes)
}

// compareCoverage returns a line for each thing that a baseline's sweep has looked at and the present one
// can't. uncalled has the baseline's routes that the client no longer calls. hide has been applied to the
// present routes, and may hide more than the baseline does.
func compareCoverage(baseline, present *report.Report, hide func(string) string) (lost, uncalled []string) {
	if baseline.Client == clientSucceeds && present.Client != clientSucceeds {
		lost = append(lost, "the client has failed: "+present.Client)
	}
	for _, earlier := range baseline.Routes {
		if earlier.Explored == 0 {
			continue
		}
		earlier.Route = hide(earlier.Route)
		routes := successorsOf(earlier, baseline, present)
		isCovered := func(route report.Route) bool { return !losesCoverage(earlier, route, baseline.HasOlderIDs()) }
		if routes == nil {
			uncalled = append(uncalled, earlier.Route)
		} else if !slices.ContainsFunc(routes, isCovered) {
			lost = append(lost, earlier.Route+": "+cmp.Or(strings.Join(routes[0].NotExplored, "; "), "it no longer writes, or has no request to race with"))
		}
	}
	return lost, uncalled
}

// withPresentNames returns a copy of a baseline in which a route that older versions have hidden otherwise has its
// present name. Routes that had the same hidden name can't be told apart, so any of them may stand for it.
func withPresentNames(baseline, present *report.Report, presentNames func(version int, name string) []string) *report.Report {
	if baseline.RulesVersion >= dedup.VersionOfInnerTokens {
		return baseline
	}
	renamed := *baseline
	renamed.Routes = slices.Clone(baseline.Routes)
	for i, earlier := range baseline.Routes {
		names := presentNames(baseline.RulesVersion, earlier.Route)
		candidates := slices.DeleteFunc(slices.Clone(present.Routes), func(route report.Route) bool { return !slices.Contains(names, route.Route) })
		if len(candidates) == 0 {
			continue
		}
		covered := slices.IndexFunc(candidates, func(route report.Route) bool {
			return !losesCoverage(earlier, route, baseline.HasOlderIDs()) && failedReset(route) == ""
		})
		renamed.Routes[i].Route = candidates[max(covered, 0)].Route
	}
	return &renamed
}

// failedReset returns the route's reason that is a failed reset between runs, or "". One that only a fresh copy meets
// doesn't count, since the sweep of an older baseline has sent none.
func failedReset(route report.Route) string {
	for _, reason := range route.NotExplored {
		if strings.Contains(reason, runner.ErrReset.Error()) && !strings.HasPrefix(reason, withFreshValue) {
			return reason
		}
	}
	return ""
}

// newFailedResets returns a line for each route that a baseline has explored, and whose reset now fails. Rows that
// can't be reset also fail the later routes of their job, so the routes vary between sweeps. A baseline with a
// failed reset therefore accepts one in any route.
func newFailedResets(baseline, present *report.Report, hide func(string) string) (lines []string) {
	for _, earlier := range baseline.Routes {
		if failedReset(earlier) != "" {
			return nil
		}
		earlier.Route = hide(earlier.Route)
		for _, route := range successorsOf(earlier, baseline, present) {
			if reason := failedReset(route); reason != "" && earlier.Explored > 0 {
				lines = appendNew(lines, earlier.Route+": "+reason)
			}
		}
	}
	return lines
}

// successorsOf returns the route with an earlier one's name, or else the new routes that it may have become.
func successorsOf(earlier report.Route, baseline, present *report.Report) (routes []report.Route) {
	for _, route := range present.Routes {
		if route.Route == earlier.Route {
			return []report.Route{route}
		}
		isNew := !slices.ContainsFunc(baseline.Routes, func(old report.Route) bool { return old.Route == route.Route })
		if isNew && traffic.MayBeRenamed(earlier.Route, route.Route) {
			routes = append(routes, route)
		}
	}
	return routes
}

// losesCoverage reports whether a route that was explored no longer gets its faults or its races, for another
// reason than the budget.
func losesCoverage(earlier, route report.Route, hasOlderIDs bool) bool {
	// The first baselines count a route as explored that was only refused.
	isRefusedAsBefore := hasOlderIDs && route.Points >= earlier.Points
	isUnreached := slices.Contains(route.Left, "alone") && !isRefused(route)
	lacksFaults := route.Explored == 0 && !isUnreached && !isRefusedAsBefore
	lacksRaces := earlier.Orders > 0 && route.Orders == 0 && !slices.Contains(route.Left, "twice") && !slices.Contains(route.Left, "pair")
	return lacksFaults || lacksRaces
}

// acceptsBreakdown reports whether the service has stopped serving in the recording of an older baseline too.
// Such a baseline has a verdict nevertheless, and must keep it.
func acceptsBreakdown(baseline *report.Report) bool {
	hasDied := slices.ContainsFunc(baseline.Notes, func(note string) bool { return strings.HasPrefix(note, noteOfDeath) })
	lacksResponse := slices.ContainsFunc(baseline.Routes, func(route report.Route) bool { return slices.Contains(route.NotExplored, recorder.ReasonNoAnswer) })
	return baseline.HasOlderIDs() && (hasDied || lacksResponse)
}
