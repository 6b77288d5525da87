package explore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// leakingAPI has seven correct routes, and one that keeps one of its 12 places after an error.
func leakingAPI() explore.Config {
	requests := []string{"POST /a", "POST /b", "POST /c", "POST /d", "POST /e", "POST /f", "POST /g", "POST /leak"}
	return routedConfig(func(s routedService) {
		config := s.pool.Config()
		config.MaxConns = 12
		pool, _ := pgxpool.NewWithConfig(s.ctx, config) // the configuration has made a pool before
		context.AfterFunc(s.ctx, pool.Close)
		s.HandleFunc("POST /", s.addList)
		s.HandleFunc("POST /leak", func(w http.ResponseWriter, r *http.Request) {
			if stat := pool.Stat(); stat.AcquiredConns() == stat.MaxConns() {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			conn, err := pool.Acquire(r.Context())
			if err != nil {
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			if _, err = conn.Exec(r.Context(), newEntry); err != nil {
				context.AfterFunc(s.ctx, conn.Release)
				w.WriteHeader(http.StatusInternalServerError)
				return
			}
			conn.Release()
		})
	}, send(requests...))
}

func TestTheDefaultBudgetLooksForLeaksInALargeAPI(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, leakingAPI())
	require.Equal(t, []string{"outage: POST /leak"}, findings, r.String())
}

func TestTheCloseAfterACommitIsAmongTheFirstFaults(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /", func(w http.ResponseWriter, _ *http.Request) {
			_, err := s.pool.Exec(s.ctx, newOrder)
			if errors.Is(err, io.ErrUnexpectedEOF) { // as database/sql does with lib/pq
				_, err = s.pool.Exec(s.ctx, newOrder)
			}
			if err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
	}, send("POST /a", "POST /b", "POST /c"))
	cfg.Budget.Runs = 12
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"written twice: POST /a"}, findings, r.String())
}

func TestProgressShowsEachFindingAndTheTimeLeft(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := causeConfig("POST /commit/t1", "POST /commit/t2", "POST /bonus", "POST /redeem/gifts")
	cfg.Budget, cfg.Baseline = explore.Budget{}, []string{"v2 race: POST /bonus: profiles"}
	var found []string
	var left time.Duration
	cfg.Progress = func(p explore.Progress) {
		if left = max(left, p.Left); p.Found != "" {
			found = append(found, p.Found)
		}
	}
	r, _ := sweep(t, cfg)
	require.Len(t, r.Findings, 2, r.String())
	require.Len(t, found, 2, "one line for each cause that isn't accepted")
	require.Contains(t, found[0], "POST /commit/t1: lost write")
	require.Positive(t, left)
}

func TestAnInterruptedSweepReturnsItsReportSoFar(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /first", func(http.ResponseWriter, *http.Request) { _, _ = s.pool.Exec(s.ctx, newOrder) })
		s.HandleFunc("POST /second", func(w http.ResponseWriter, _ *http.Request) {
			if s.exec(w, newItem) == 0 {
				interrupt()
			}
		})
	}, send("POST /first", "POST /second"))
	r, err := explore.Run(ctx, cfg)
	require.ErrorIs(t, err, context.Canceled)
	require.NotNil(t, r)
	require.Equal(t, report.Interrupted, r.End)
	require.Equal(t, report.LostWrite, r.Finding.Kind)
	require.Contains(t, r.String(), "interrupted")
	require.NotEmpty(t, routeOf(t, r, "POST /second").NotExplored)
}

func TestAnAcceptedBugAcceptsNoneInAnotherOperationOfItsRoute(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// config calls a tool for each statement. Each tool ignores the error of its statement.
	config := func(statements ...string) explore.Config {
		var requests []string
		for i := range statements {
			requests = append(requests, fmt.Sprint("POST /tools?name=", strings.Repeat("x", i)))
		}
		cfg := routedConfig(func(s routedService) {
			s.HandleFunc("POST /tools", func(_ http.ResponseWriter, r *http.Request) {
				_, _ = s.pool.Exec(s.ctx, statements[len(r.FormValue("name"))])
			})
		}, send(requests...))
		cfg.Budget.Runs = 45
		return cfg
	}
	const other = "insert into lists (owner) values ('ann')"
	baseline, _ := sweep(t, config(newOrder))
	for name, test := range map[string]struct {
		statements    []string
		new, accepted int
	}{
		"another operation":   {statements: []string{newOrder, other}, new: 1, accepted: 1},
		"an edited statement": {statements: []string{other}, accepted: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := config(test.statements...)
			cfg.BaselineReports = []*report.Report{baseline}
			r, findings := sweep(t, cfg)
			require.Len(t, findings, test.new, r.String())
			require.Len(t, r.Accepted, test.accepted, r.String())
		})
	}
}

func TestTheLastLineSaysHowManyRunsReachAllPairs(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	estimate := regexp.MustCompile(`About (\d+) runs would reach all pairs\.\n$`)
	search := func(runs int) (summary string, needed int) {
		cfg := routedConfig(func(s routedService) {
			for _, name := range []string{"a", "b", "c", "d"} {
				s.HandleFunc("POST /"+name, func(w http.ResponseWriter, _ *http.Request) {
					s.exec(w, "insert into lists (owner) select '"+name+"' as "+name+" where (select count(*) from lists) < 100")
				})
			}
		}, send("POST /a", "POST /b", "POST /c", "POST /d"))
		cfg.Budget.Runs = runs
		r, _ := sweep(t, cfg)
		if match := estimate.FindStringSubmatch(r.String()); match != nil {
			needed, _ = strconv.Atoi(match[1])
		}
		t.Log(r.Summary())
		return r.Summary(), needed
	}
	summary, needed := search(8)
	require.Contains(t, summary, "No race was tried. About ")
	require.Greater(t, needed, 8)

	summary, needed = search(30)
	require.Contains(t, summary, "No race was tried between different requests. About ")

	summary, _ = search(needed)
	require.NotContains(t, summary, "pair")
	summary, _ = search(needed / 3)
	require.Contains(t, summary, "would reach all")
}
