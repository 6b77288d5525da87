package explore_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

func TestABaselineDoesNotAcceptAMistakeThatANewHandlerRepeats(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	config := func(requests ...string) explore.Config {
		cfg := routedConfig(func(s routedService) {
			ignoreError := func(sql string) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					if s.exec(w, "insert into lists default values") > 0 {
						_, _ = s.pool.Exec(r.Context(), sql)
					}
				}
			}
			s.Handle("POST /buy/{what}", ignoreError("insert into items (list) values (1)"))
			s.Handle("POST /other", ignoreError("insert into items (id, list) values (default, 2)"))
		}, send(requests...))
		cfg.Budget.Runs = 60
		return cfg
	}
	before, _ := sweep(t, config("POST /buy/a", "POST /buy/b"))
	require.Contains(t, routesByFinding(before), "POST /buy/a, POST /buy/b")

	cfg := config("POST /buy/a", "POST /buy/b", "POST /other")
	cfg.Baseline = baselineOf(t, before)
	r, _ := sweep(t, cfg)
	require.Equal(t, []string{"POST /other"}, routesByFinding(r), r.String())
}

func TestABaselineAcceptsANewRouteForTheLogOfMostRoutes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	config := func(names string) explore.Config {
		var requests []string
		for _, name := range names {
			requests = append(requests, "POST /add/"+string(name))
		}
		cfg := routedConfig(func(s routedService) {
			s.HandleFunc("POST /add/{name}", func(w http.ResponseWriter, r *http.Request) {
				if s.exec(w, "update bans set name = 'eve'") > 0 {
					_, _ = s.pool.Exec(r.Context(), "insert into audit values ('added')")
				}
			})
		}, send(requests...))
		cfg.Budget.Runs = 300
		return cfg
	}
	before, _ := sweep(t, config("abcdefgh"))
	cfg := config("abcdefghi")
	cfg.Baseline = baselineOf(t, before)
	require.Contains(t, cfg.Baseline, "v10 ignored error: insert into audit; damages audit")
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Contains(t, r.Accepted[0].Routes(), "POST /add/i")
}
