package reportpage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestEveryTextIsEscaped(t *testing.T) {
	const x, shown = "<i>\x1b\u202e", `&lt;i&gt;\x1b\u202e`
	expected := x
	finding := &report.Finding{
		Title: x, Text: x, Reference: x, Mend: x, Replay: "<i>", Hint: x, Output: x + "!", IgnoreOption: x,
		Steps:  []report.Step{{Copy: 2, SQL: x, Args: []string{x}, Outcome: x, Fault: x, Returned: []string{x}, Location: x}, {Copy: 1, Call: x, Round: 1}},
		Copies: []report.Copy{{Number: 1, Status: "error", Error: x}, {Number: 2, Status: "success", Result: x, Expected: &expected, Differences: x}},
		Rows:   []report.Row{{Table: x, Text: x, Brief: x + "!"}},
	}
	effect := report.Effect{Routes: []string{x}, Title: x, ID: x, Replay: "<i>"}
	group := &report.Finding{ID: x, Cause: x, Effects: []report.Effect{effect, effect}}
	harmless := report.Harmless{
		Text: x, Reason: x, Routes: []string{x}, Replay: "<i>", Steps: []report.Step{{Copy: 1, Conflict: x, Omitted: 1}}, Copies: []report.Copy{{Number: 1}},
	}
	for times, page := range map[int]Page{
		25: {Command: x, Report: &report.Report{Finding: finding, End: report.Found, Notes: []string{x}}},
		47: {Report: &report.Report{Finding: finding, Findings: []*report.Finding{finding, finding}, Notes: []string{x}}},
		11: {Report: &report.Report{Steps: finding.Steps, Copies: finding.Copies}},
		10: {Report: &report.Report{Finding: group, Accepted: []*report.Finding{group}}},
		6:  {Report: &report.Report{Harmless: []report.Harmless{harmless}, ClientOutput: x}},
		2:  {Command: x, Reason: x},
		1:  {Command: x, Report: &report.Report{End: report.Complete}},
	} {
		var out strings.Builder
		require.NoError(t, Write(&out, page))
		require.NotContains(t, out.String(), "<i>")
		require.Equal(t, times, strings.Count(out.String(), shown))
	}
}

func TestThePageNamesTheDamageOfOtherOrders(t *testing.T) {
	var out strings.Builder
	require.NoError(t, Write(&out, Page{Report: &report.Report{Finding: &report.Finding{OtherDamage: []string{"a.x", "<b>"}}}}))
	require.Contains(t, out.String(), "In other orders, this race also damages: <code>a.x</code> <code>&lt;b&gt;</code>")
}
