package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheSummaryOfASweepFitsOnAScreen(t *testing.T) {
	r := Report{End: OutOfBudget, Runs: 10_000, Points: 2000, PointsTried: 1000, Orders: 500, Accepted: []*Finding{{}}, Harmless: make([]Harmless, 3)}
	for i := range 100 {
		name := fmt.Sprint("POST /route/", i)
		r.Findings = append(r.Findings, &Finding{
			Requests: []string{name}, Title: strings.Repeat("long ", 50),
			Effects: []Effect{{Routes: []string{name}}, {Routes: []string{"PUT /other"}, Title: "its effect", ID: "its ID", Token: "its token"}},
		})
		r.Routes = append(r.Routes, Route{Route: name, Left: []string{"alone"}, NotExplored: []string{"timeout"}})
	}
	r.Finding, r.Routes[0].Explored, r.Routes[0].NotExplored = r.Findings[0], 1, nil
	r.Routes[1] = Route{Route: "POST /refused", Explored: 1, NotExplored: []string{"it was only refused"}}
	text := r.String()
	require.Contains(t, text, "  its effect\n      ID: its ID\n      token: its token\n")
	require.Equal(t, 1, strings.Count(text, "timeout"))

	_, summary, _ := strings.Cut(text, "Findings, the worst first:")
	height := 0
	for line := range strings.Lines(summary) {
		height += 1 + (len(line)-2)/lineWidth
	}
	require.LessOrEqual(t, height, 24, summary)
	require.Contains(t, summary, "... (also in 1 other route)\n")
	require.Contains(t, summary, "and 85 more findings")
	require.Contains(t, summary, "Explored only in part: POST /refused\n")
	require.Regexp(t, `accepts 1 finding. Probably harmless: 3 differences. Not explored: 98 of 100 routes, and parts of 1 more.\n$`, summary)
}

func TestTheSummaryKeepsTheKindAfterLongRoutes(t *testing.T) {
	route := "POST /rpc " + strings.Repeat("model.", 10)
	f := &Finding{Requests: []string{route + "create", route + "write"}, Title: "write skew: products.code differs"}
	text := (&Report{Finding: f, Findings: []*Finding{f, f}}).String()
	_, summary, _ := strings.Cut(text, "Findings, the worst first:")
	require.Contains(t, summary, "write skew: products.code differs")
}

func TestTheSummaryEndsWithTheUntriedRaces(t *testing.T) {
	for want, r := range map[string]Report{
		"Not explored: 0 of 1 route.":                                                         {Orders: 5},
		"No race was tried. About 900 runs would reach all pairs.":                            {Pairs: 42, RunsForPairs: 900},
		"No race was tried between different requests. About 900 runs would reach all pairs.": {Orders: 5, Pairs: 42, RunsForPairs: 900},
		"Only 2 of 42 pairs were tried. About 900 runs would reach all pairs.":                {Orders: 5, Pairs: 42, PairsTried: 2, RunsForPairs: 900},
		"No race was tried. About 30 runs would race each request with itself.":               {RunsForPairs: 30},
	} {
		r.End, r.Routes = OutOfBudget, []Route{{Route: "POST /a"}}
		require.True(t, strings.HasSuffix(r.String(), " "+want+"\n"), r.String())
	}
}
