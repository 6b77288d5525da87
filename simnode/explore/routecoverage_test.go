package explore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestARouteKeepsItsCoverageWhenItsNameIsHidden(t *testing.T) {
	baseline := &report.Report{Routes: []report.Route{{Route: "POST /projects", Explored: 1, Points: 7, Orders: 1}}}
	present := &report.Report{Routes: []report.Route{{Route: "POST /(hidden)", NotExplored: []string{reasonRefused + "401"}}}}
	lost, uncalled := compareCoverage(baseline, present, strings.NewReplacer("projects", "(hidden)").Replace)
	require.Equal(t, []string{"POST /(hidden): it was only refused, with status 401"}, lost)
	require.Empty(t, uncalled)
}

func TestAReportWithoutAVerdictIsNoBaseline(t *testing.T) {
	for _, text := range []string{`{"version": 1, "end": "interrupted"}`, `{"version": 1, "error": "no recorded request has written"}`} {
		_, err := report.Parse([]byte(text))
		require.ErrorContains(t, err, "no verdict")
	}
}

func TestOnlyANewFailureOfTheResetIsLostCoverage(t *testing.T) {
	const reason = "resetting the database under the service: ERROR"
	failingAt := func(indexes ...int) *report.Report {
		r := &report.Report{Routes: []report.Route{{Route: "POST /a", Explored: 1}, {Route: "POST /b", Explored: 1}, {Route: "POST /c"}}}
		for _, i := range indexes {
			r.Routes[i].NotExplored = []string{reason}
		}
		return r
	}
	require.Equal(t, []string{"POST /a: " + reason}, newFailedResets(failingAt(), failingAt(0, 2), strings.Clone))
	require.Empty(t, newFailedResets(failingAt(1), failingAt(0, 1), strings.Clone))
}

func TestAnOlderBaselineGuardsTheCoverageOfItsHiddenRoutes(t *testing.T) {
	explored := func(name string) report.Route { return report.Route{Route: name, Explored: 1} }
	baseline := &report.Report{IDVersion: report.IDVersion, RulesVersion: 6, Routes: []report.Route{explored("POST (hidden)"), explored("POST (hidden)")}}
	names := func(int, string) []string { return []string{"POST /cart", "POST /checkout"} }
	for _, test := range []struct {
		routes []report.Route
		isLost bool
	}{
		{[]report.Route{explored("POST /cart"), explored("POST /checkout")}, false},
		{[]report.Route{{Route: "POST /cart"}, explored("POST /checkout")}, false},
		{[]report.Route{{Route: "POST /cart"}, {Route: "POST /checkout"}, explored("POST /other")}, true},
	} {
		present := &report.Report{Routes: test.routes}
		lost, uncalled := compareCoverage(withPresentNames(baseline, present, names), present, strings.Clone)
		require.Equal(t, test.isLost, lost != nil, test.routes)
		require.Empty(t, uncalled)
	}
}
