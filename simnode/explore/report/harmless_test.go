package report_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestHarmlessDifferencesAreListedByRule(t *testing.T) {
	r := &report.Report{End: report.Complete, Harmless: []report.Harmless{
		{Rule: "same write twice", Reason: "Both succeed.", Subject: "delete from a", Text: "the result differs", Replay: "replay 1"},
		{Rule: "stale read", Reason: "It needs a replica.", Text: "the result is \x1b[2J", Replay: "replay 2", Routes: []string{"GET /a", "GET /b", "GET /c", "GET /d"}},
		{Rule: "same write twice", Reason: "Both succeed.", Subject: "delete from b", Text: "the result differs", Replay: "replay 3"},
	}}
	require.Contains(t, r.String(), `Probably harmless (3 differences, no finding):
- same write twice (delete from a): the result differs
  Replay: replay 1
- same write twice (delete from b): the result differs
  Replay: replay 3
  Both succeed.
- stale read: the result is \x1b[2J, in GET /a, GET /b, GET /c and 1 more route
  Replay: replay 2
  It needs a replica.
`)
}

func TestAReplayShowsTheRunOfAHarmlessDifference(t *testing.T) {
	r := &report.Report{End: report.Replayed, Harmless: []report.Harmless{{
		Rule: "stale read", Steps: []report.Step{{Copy: 1, SQL: "select n from a"}}, Copies: []report.Copy{{Number: 1, Status: "success"}},
	}}}
	require.Contains(t, r.String(), "  select n from a\n  => success\n")
}
