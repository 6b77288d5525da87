package explore_test

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Release 1113ae2f has written this baseline for the racy paymentAPI.
func TestBaselineOfVersion9AcceptsItsFindings(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	text, err := os.ReadFile("testdata/baseline-v9-payments.json")
	require.NoError(t, err)
	old, err := report.Parse(text)
	require.NoError(t, err)
	require.Len(t, old.Findings, 3)

	cfg := paymentAPI(racy, callsOfVersion8...)
	cfg.Budget, cfg.BaselineReports = explore.Budget{}, []*report.Report{old}
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Len(t, r.Accepted, len(old.Findings), r.String())
}

func TestABaselineChoosesTheServerVersion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	run := func(change func(*explore.Config)) (r *report.Report, version int) {
		cfg := paymentAPI(racy, callsOfVersion8...)
		load := cfg.Init
		cfg.Init = func(ctx context.Context, url string) error {
			conn, err := pgx.Connect(ctx, url)
			if err != nil {
				return err
			}
			err = conn.QueryRow(ctx, "select current_setting('server_version_num')::int / 10000").Scan(&version)
			return errors.Join(err, conn.Close(ctx), load(ctx, url))
		}
		cfg.Budget = explore.Budget{Runs: 30}
		change(&cfg)
		r, _ = sweep(t, cfg)
		require.Equal(t, version, r.ServerVersion)
		return r, version
	}
	of18, _ := run(func(*explore.Config) {})
	of16, _ := run(func(c *explore.Config) { c.ServerVersion = 16 })
	ofRealServer := *of18
	ofRealServer.ServerVersion = 0
	unrecorded := ofRealServer
	unrecorded.RulesVersion = 9
	for name, c := range map[string]struct {
		want    int
		ids     []string
		reports []*report.Report
	}{
		"no baseline":               {want: 18},
		"a report of 16":            {want: 16, reports: []*report.Report{of16}},
		"its IDs":                   {want: 16, ids: of16.IDs()},
		"a report without":          {want: 15, reports: []*report.Report{&unrecorded}},
		"a report of a real server": {want: 18, reports: []*report.Report{&ofRealServer}},
		"a copied ID":               {want: 18, ids: []string{"v10 race: POST /a; damages a.x"}},
		"an ID of the last release": {want: 15, ids: []string{"v9 race: POST /a; damages a.x"}},
	} {
		r, version := run(func(cfg *explore.Config) { cfg.Baseline, cfg.BaselineReports = c.ids, c.reports })
		require.Equal(t, c.want, version, name)
		require.NotContains(t, r.String(), "on PostgreSQL 16", "the ID of the version is never unused")
	}
}
