package explore_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestEachRequestGetsARaceBeforeAnyGetsAllItsFaults(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("POST /long/a", "POST /long/b", "POST /long/c"))
	cfg.Budget.Runs = 57
	r, _ := sweep(t, cfg)
	require.Equal(t, report.OutOfBudget, r.End)
	for _, route := range r.Routes {
		require.Positive(t, route.Orders, r.String())
		require.Positive(t, route.PointsTried, r.String())
		require.Less(t, route.PointsTried, 12, r.String())
	}
}

func TestARouteThatTheBudgetDoesNotReachHasAReason(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("GET /bad/private", "POST /long/a", "POST /long/b"))
	cfg.Budget.Runs = 9
	r, _ := sweep(t, cfg)
	require.Empty(t, routeOf(t, r, "POST /long/a").NotExplored, "the requests that write come first")
	require.Equal(t, []string{"the budget ran out before its first fault"}, routeOf(t, r, "POST /long/b").NotExplored)
}

func TestALaterPassRepeatsNoFault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("POST /long/a"))
	cfg.Budget.Runs = 90
	r, _ := sweep(t, cfg)
	require.Greater(t, r.PointsTried, 14, "the deep pass has begun")
	require.Equal(t, r.PointsTried, r.Faults)
}

func TestTheDefaultBudgetTriesTheSame(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var tried []string
	for _, jobs := range []int{1, 3} {
		cfg := apiConfig(func(c *apiClient) {
			for name := 'a'; name < 'm'; name++ {
				c.send(fmt.Sprintf("POST /long/%c", name), "")
			}
		})
		cfg.Jobs = jobs
		r, _ := sweep(t, cfg)
		require.Equal(t, report.OutOfBudget, r.End)
		tried = append(tried, fmt.Sprint(r.Routes))
	}
	require.Equal(t, tried[0], tried[1])
}

func TestSweepGoesOnIfASecondServiceCannotStart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var running atomic.Bool
	cfg := apiConfig(send("POST /bad/tickets", "POST /lists", "POST /long/a"))
	cfg.Budget.Runs, cfg.Jobs, cfg.Service = 80, 2, func(ctx context.Context, c explore.Copy) error {
		if running.Swap(true) {
			return errors.New("a server is already running")
		}
		defer running.Store(false)
		return serveAPI(ctx, c)
	}
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"no serial order: POST /bad/tickets"}, findings, r.String())
	require.Contains(t, fmt.Sprint(r.Notes), "a server is already running")
	for _, route := range r.Routes {
		require.Empty(t, route.NotExplored)
		require.Positive(t, route.Orders)
	}
}

func TestRequestsWithTheSameStatementsAndOtherInputAreBothRaced(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("POST /bad/codes", "POST /bad/codes?code=spring", "POST /bad/codes"))
	cfg.Budget.Runs = 40
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"duplicate: POST /bad/codes"}, findings, r.String())
}

func TestNoVerdictIfTheServiceNoLongerStarts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The recording takes two starts, the close of the idle connections one, and the first finding two more.
	const goodStarts = 5
	var starts atomic.Int32
	cfg := apiConfig(send("POST /bad/echo", "POST /bad/tickets", "POST /bad/quote", "POST /long/a"))
	cfg.Service = func(ctx context.Context, c explore.Copy) error {
		if starts.Add(1) > goodStarts {
			return errors.New("stale PID file")
		}
		return serveAPI(ctx, c)
	}
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"lost write: POST /bad/echo"}, findings)
	require.Equal(t, report.Incomplete, r.End)
	require.Equal(t, []string{"the service no longer starts"}, routeOf(t, r, "POST /long/a").NotExplored)
	require.EqualValues(t, goodStarts+3, starts.Swap(0))

	cfg.Baseline = []string{r.Finding.ID}
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "the service no longer starts")
	require.ErrorContains(t, err, "stale PID file")
}

func TestALaterPassKnowsOfAReportedCrash(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("POST /bad/fatal"))
	cfg.Budget.Runs = 150
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"crash: POST /bad/fatal"}, findings)
	require.Empty(t, r.Routes[0].NotExplored)
}

func TestTheDefaultBudgetGivesLessToARequestThatNeedsRestarts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(send("POST /memory/once"))
	r, _ := sweep(t, cfg)
	require.Contains(t, fmt.Sprint(r.Notes), "restarted for each run")
	require.Equal(t, report.OutOfBudget, r.End)
	require.LessOrEqual(t, r.PointsTried, 6)
}

func TestOneRaceOfTwoShapesIsOneFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /codes", func(w http.ResponseWriter, r *http.Request) {
			code, condition := r.FormValue("code"), ""
			if r.FormValue("scoped") != "" {
				condition = " and length(what) > 0"
			}
			if s.exec(w, "select from audit where what = '"+code+"'"+condition) == 0 {
				s.exec(w, "insert into audit values ('"+code+"')")
			}
		})
	}, send("POST /codes?code=spring", "POST /codes?code=fall&scoped=1"))
	cfg.Budget.Runs = 90
	r, findings := sweep(t, cfg)
	require.Equal(t, 2, r.Routes[0].Explored)
	require.Equal(t, 1, strings.Count(fmt.Sprint(findings), "duplicate"), r.String())
}
