package explore_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

const invitesCAB = "insert into invitations values ('c'), ('a'), ('b')"

// needsOrder is a step that refuses unless the invitations come in an order.
func needsOrder(names string) string {
	return "need select string_agg(name, '') = '" + names + "' from invitations"
}

func TestATokenTellsTheOrderOfRows(t *testing.T) {
	t.Parallel()
	// Each program has its bug in only one order.
	const bug = "retry update users set points = points + 1"
	byInsertion := alone("begin", invitesCAB, needsOrder("cab"), "rollback", bug)
	byKey := alone("begin", invitesCAB, needsOrder("abc"), "rollback", bug)
	found, _ := sweep(t, byInsertion)
	require.NotNil(t, found.Finding)
	require.Regexp(t, `^v6\.`, found.Finding.Token)

	byInsertion.Replay, byKey.Replay = found.Finding.Token, "v1"+found.Finding.Token[2:]
	for _, cfg := range []explore.Config{byInsertion, byKey} {
		r, _ := sweep(t, cfg)
		require.NotNil(t, r.Finding, cfg.Replay)
		require.Equal(t, cfg.Replay, r.Finding.Token)
	}
}

func TestAnOlderBaselineRunsWithTheOrderOfKeys(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := api(route{pattern: "POST /invite", steps: stepList{invitesCAB}},
		route{pattern: "POST /a", steps: append(stepList{needsOrder("abc")}, losesPoints...)})
	cfg.Baseline, cfg.Budget.Runs = []string{"v3 no finding"}, 150
	r, findings := sweep(t, cfg)
	require.Contains(t, findings, "lost update: POST /a", r.String())

	cfg.Baseline, cfg.Replay = nil, r.Finding.Token
	_, replayed := sweep(t, cfg)
	require.Equal(t, findings[:1], replayed)
}

func TestARewrittenBaselineKeepsTheOrderOfKeys(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	sweepUnder := func(ids []string, reports ...*report.Report) *report.Report {
		cfg := inOneTransaction(stepList{"savepoint s", invitesCAB, needsOrder("abc"), "rollback to s"}, losesPoints)
		cfg.Baseline, cfg.BaselineReports = ids, reports
		r, _ := sweep(t, cfg)
		require.Contains(t, fmt.Sprint(r.Notes), "For the order of insertion, write the baseline in a run without")
		return r
	}
	rewritten := sweepUnder([]string{"v3 no finding"})
	for _, r := range []*report.Report{sweepUnder(nil, rewritten), sweepUnder(baselineOf(t, rewritten))} {
		require.Empty(t, r.Findings, r.String())
		require.NotEmpty(t, r.Accepted, r.String())
		require.Equal(t, rewritten.IDs(), r.IDs())
		require.NotContains(t, fmt.Sprint(r.Notes), "stricter")
	}
}

func TestARestoredStateKeepsTheOrderOfRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	change := func(path, order, sql string) route {
		return route{pattern: "POST " + path, steps: stepList{"begin", "lock invitations", needsOrder(order), sql, "commit"}}
	}
	cfg := api(route{pattern: "POST /invite", steps: stepList{invitesCAB}},
		change("/update", "cab", "update invitations set code = 'x' where name = 'c'"),
		change("/rename", "cab", "update invitations set name = 'z' where name = 'a'"),
		change("/reinsert", "czb", "delete from invitations where name = 'z'; insert into invitations values ('z')"),
		change("/delete", "cbz", "delete from invitations where name = 'c'"))
	cfg.Budget.Runs = 300
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	for _, path := range []string{"/update", "/rename", "/delete"} {
		require.Positive(t, routeOf(t, r, "POST "+path).PointsTried, r.String())
	}
}
