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
