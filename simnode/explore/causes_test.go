package explore_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// routesByFinding returns the routes that the table marks for each finding.
func routesByFinding(r *report.Report) []string {
	marked := make([]string, len(r.Findings))
	for _, route := range r.Routes {
		for _, n := range route.Findings {
			marked[n-1] = strings.TrimPrefix(marked[n-1]+", "+route.Route, ", ")
		}
	}
	return marked
}

func baselineOf(t *testing.T, r *report.Report) []string {
	t.Helper()
	text, err := json.Marshal(r)
	require.NoError(t, err)
	return idsOfJSON(t, text)
}

// idsOfJSON returns the IDs of a stored report.
func idsOfJSON(t *testing.T, text []byte) []string {
	t.Helper()
	r, err := report.Parse(text)
	require.NoError(t, err)
	return r.IDs()
}

func TestOneCauseIsOneFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		requests, want []string
		// isWhole gives the sweep the whole budget.
		isWhole bool
	}{
		"a helper that ignores COMMIT": {
			requests: []string{"POST /commit/t1", "POST /commit/t2"},
			want:     []string{"POST /commit/t1, POST /commit/t2"},
		},
		"transactions whose errors are all ignored": {
			requests: []string{"POST /transaction/t1", "POST /transaction/t2", "POST /commit/t3"}, isWhole: true,
			want: []string{"POST /transaction/t1", "POST /transaction/t2", "POST /commit/t3"},
		},
		"a whole-row save, and another lost update of its row": {
			requests: []string{"POST /name", "POST /city", "POST /visit", "POST /bonus"}, isWhole: true,
			want: []string{"POST /bonus, POST /city, POST /name, POST /visit", "POST /bonus, POST /visit"},
		},
		"two checks whose races show in one table": {
			requests: []string{"POST /redeem/coupons", "POST /redeem/gifts"}, isWhole: true,
			want: []string{"POST /redeem/coupons", "POST /redeem/gifts"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := causeConfig(test.requests...)
			if !test.isWhole {
				cfg.Budget.Runs = 80
			}
			r, _ := sweep(t, cfg)
			require.ElementsMatch(t, test.want, routesByFinding(r), r.String())
		})
	}
}

func TestEachRouteShowsACrashAtAFaultThatIsKnownToBeFatal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := causeConfig("POST /exit/t1", "POST /exit/t2", "POST /exit/t3") // their statements have one shape
	cfg.Budget.Runs = 45                                                  // too few for the deep pass
	r, _ := sweep(t, cfg)
	require.Equal(t, []string{"POST /exit/t1, POST /exit/t2, POST /exit/t3"}, routesByFinding(r), r.String())
}

func TestAKnownCauseCostsNoRestart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	starts := func(requests ...string) int32 {
		var n atomic.Int32
		cfg := causeConfig(requests...)
		serve := cfg.Service
		cfg.Service = func(ctx context.Context, c explore.Copy) error { n.Add(1); return serve(ctx, c) }
		r, _ := sweep(t, cfg)
		require.Len(t, r.Finding.Effects, len(requests))
		return n.Load()
	}
	require.Equal(t, starts("POST /commit/t1"), starts("POST /commit/t1", "POST /commit/t2", "POST /commit/t3"))
}

var mixedRequests = []string{
	"POST /commit/t1", "POST /commit/t2", "POST /transaction/t3", "POST /logged/t1", "POST /logged/t2", "POST /name", "POST /city",
	"POST /visit", "POST /bonus", "POST /files", "DELETE /folder", "POST /api/2.0/count", "POST /redeem/gifts",
}

func mixedConfig() explore.Config {
	cfg := causeConfig(mixedRequests...)
	cfg.Budget.Runs = 20_000
	return cfg
}

func TestFindingsDoNotDependOnJobsOrDepth(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := mixedConfig()
	deep, _ := sweep(t, cfg)
	require.Equal(t, report.WrongResult, deep.Findings[len(deep.Findings)-1].Kind, "the least harm comes last")

	cfg.Jobs = 3
	parallel, _ := sweep(t, cfg)
	require.Equal(t, baselineOf(t, deep), baselineOf(t, parallel))
	require.Equal(t, routesByFinding(deep), routesByFinding(parallel))

	cfg.Baseline, cfg.Budget.Runs = baselineOf(t, deep), 300
	shallow, findings := sweep(t, cfg)
	require.Empty(t, findings, shallow.String())
	require.NotEmpty(t, shallow.Accepted)
}

func TestEachEffectReplays(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := causeConfig("POST /commit/t1", "POST /commit/t2")
	r, _ := sweep(t, cfg)
	require.Len(t, r.Finding.Effects, 2)
	for _, e := range r.Finding.Effects {
		cfg.Replay = e.Token
		replayed, _ := sweep(t, cfg)
		require.Equal(t, []report.Effect{e}, replayed.Finding.Effects)
	}
}

func TestABaselineAcceptsNoNewRouteForAStatement(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		prefix       string
		before, want []string
	}{
		"a statement of one route":  {"POST /logged/", []string{"t1"}, []string{"POST /logged/t2, POST /logged/t3"}},
		"a statement of two routes": {"POST /logged/", []string{"t1", "t2"}, []string{"POST /logged/t3"}},
		"COMMIT, which all send":    {"POST /commit/", []string{"t1", "t2"}, []string{"POST /commit/t3"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := func(tables ...string) explore.Config {
				var requests []string
				for _, table := range tables {
					requests = append(requests, test.prefix+table)
				}
				return causeConfig(requests...)
			}
			before, _ := sweep(t, config(test.before...))
			cfg := config("t3", "t2", "t1")
			cfg.Baseline = baselineOf(t, before)
			r, _ := sweep(t, cfg)
			require.Equal(t, test.want, routesByFinding(r), r.String())
			require.Len(t, r.Accepted, 1)
			require.Empty(t, r.Accepted[0].Steps)
		})
	}
}

// version1IDs is what commit 80004e1c has written for mixedRequests.
var version1IDs = []string{
	"ignored error: POST /commit/t1: t1",
	"ignored error: POST /commit/t2: t2",
	"ignored error: POST /transaction/t3: t3",
	"ignored error: insert into log",
	"ignored error: POST /api/{id}/count",
	"race: POST /visit: profiles",
	"race: POST /bonus: profiles",
	"race: POST /redeem/gifts: log",
	"ignored error: POST /logged/t1: log, t1",
	"ignored error: POST /logged/t2: log, t2",
	"race: POST /city and POST /name: profiles",
	"race: DELETE /folder and POST /files: files",
}

func TestABaselineOfVersion1StillAccepts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := mixedConfig()
	cfg.Baseline = slices.DeleteFunc(slices.Clone(version1IDs), func(id string) bool { return strings.Contains(id, "/commit/t2") })
	r, findings := sweep(t, cfg)
	require.Equal(t, "[lost write: POST /commit/t2]", fmt.Sprint(findings), r.String())

	cfg = causeConfig("POST /commit/t1", "POST /commit/t2")
	cfg.Baseline, cfg.Budget.Runs = version1IDs, 80
	r, findings = sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Len(t, r.Accepted, 1)
	require.Contains(t, r.Accepted[0].Routes(), "POST /commit/t2")
}
