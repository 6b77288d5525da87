package explain

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestTheReportOfASweepIsLimited(t *testing.T) {
	var r report.Report
	long := strings.Repeat("x", 3000)
	for range 50 {
		f := &report.Finding{ID: "id", Steps: slices.Repeat([]report.Step{{Copy: 1, SQL: long}}, maxSteps), Copies: []report.Copy{{Number: 1, Result: long}}}
		f.Steps[500].Fault = "cut"
		r.Findings = append(r.Findings, f)
	}
	r.Findings, r.Accepted = r.Findings[1:], r.Findings[:1]
	Abridge(&r)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(text), traceBytes+100_000)
	require.Empty(t, r.Accepted[0].Steps)
	require.Contains(t, r.Findings[48].Text, "the replay shows it")

	steps := r.Findings[0].Steps
	at := slices.IndexFunc(steps, func(s report.Step) bool { return s.Fault != "" })
	require.Equal(t, 500, steps[0].Omitted+at)
}
