package explore_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// addList is a correct handler that writes.
func (s routedService) addList(w http.ResponseWriter, _ *http.Request) {
	s.exec(w, "insert into lists default values")
}

// breakingAPI stops serving at its second request, in the way that breakDown does.
func breakingAPI(breakDown func(*http.Request)) explore.Config {
	cfg := routedConfig(func(s routedService) {
		var isBroken atomic.Bool
		s.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/break" {
				isBroken.Store(true)
			}
			if isBroken.Load() {
				breakDown(r)
				panic(http.ErrAbortHandler)
			}
			s.addList(w, r)
		})
	}, send("POST /first", "POST /break", "POST /third", "POST /fourth"))
	cfg.Budget.Runs = 12
	return cfg
}

func closeServer(r *http.Request) {
	_ = r.Context().Value(http.ServerContextKey).(*http.Server).Close()
}

func TestNoVerdictIfTheServiceStopsDuringTheRecording(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, breakDown := range map[string]func(*http.Request){"it exits": closeServer, "it stops responding": func(*http.Request) {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := explore.Run(t.Context(), breakingAPI(breakDown))
			require.Error(t, err)
			require.Regexp(t, `^explore: the service has (died|stopped responding) during the recording`, err.Error())
			require.ErrorContains(t, err, "Not explored: POST /third")
		})
	}
}

func TestAnOlderBaselineAcceptsOnlyABreakdownThatItHasSeen(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := breakingAPI(closeServer)
	cfg.BaselineReports = []*report.Report{{Version: 1, Client: "success", Routes: []report.Route{{Route: "POST /first", Explored: 1, Points: 7}}}}
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "during the recording")

	cfg.BaselineReports[0].Notes = []string{"The service has died during the recording: http: Server closed"}
	r, _ := sweep(t, cfg)
	require.NotEmpty(t, routeOf(t, r, "POST /third").NotExplored)
}

func TestWhatABaselineHasExploredMustStillBeExplored(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	config := func(refusal int, tests func(*apiClient)) explore.Config {
		cfg := routedConfig(func(s routedService) {
			s.HandleFunc("POST /lists", s.addList)
			s.HandleFunc("PUT /bans/{name}", func(w http.ResponseWriter, r *http.Request) {
				if refusal != 0 {
					w.WriteHeader(refusal)
					return
				}
				s.exec(w, "insert into items (list) select 1 from bans where name = '"+r.PathValue("name")+"'")
			})
		}, tests)
		cfg.Budget.Runs = 45
		return cfg
	}
	both := send("POST /lists", "PUT /bans/mallory")
	baseline, _ := sweep(t, config(0, both))
	require.Positive(t, routeOf(t, baseline, "PUT /bans/{id}").Explored)

	for name, test := range map[string]struct {
		cfg       explore.Config
		err, note string
	}{
		"nothing has changed": {cfg: config(0, both)},
		"a route gets only 401": {
			cfg: config(http.StatusUnauthorized, both),
			err: "PUT /bans/{id}: it was only refused, with status 401",
		},
		"a route only redirects": {
			cfg: config(http.StatusNotModified, both),
			err: "PUT /bans/{id}: it no longer writes",
		},
		"the client fails": {
			cfg: config(0, func(c *apiClient) { both(c); c.err = errors.New("one test has failed") }),
			err: "one test has failed",
		},
		"a route is no longer called": {cfg: config(0, send("POST /lists")), note: "PUT /bans/{id}"},
		"the budget is smaller":       {cfg: with(config(0, both), func(cfg *explore.Config) { cfg.Budget.Runs = 10 })},
		"the budget is smaller, and a request fails": {
			cfg: with(config(0, func(c *apiClient) { both(c); c.send("PUT /bans/'", "") }), func(cfg *explore.Config) { cfg.Budget.Runs = 10 }),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.cfg.BaselineReports = []*report.Report{baseline}
			r, err := explore.Run(t.Context(), test.cfg)
			if test.err != "" {
				require.ErrorContains(t, err, test.err)
				return
			}
			require.NoError(t, err)
			require.Contains(t, fmt.Sprint(r.Notes), test.note)
		})
	}
}

// inSteps returns an API with one request, which sends some statements and stops at the first error.
func inSteps(statements ...string) explore.Config {
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /checkout", func(w http.ResponseWriter, _ *http.Request) {
			for _, sql := range statements {
				if _, err := s.pool.Exec(s.ctx, sql); err != nil {
					w.WriteHeader(http.StatusInternalServerError)
					return
				}
			}
		})
	}, send("POST /checkout"))
	cfg.Budget.Runs = 75
	return cfg
}

const (
	newOrder = "insert into lists default values"
	newItem  = "insert into items (list) values (1)"
	newUser  = "insert into users values ('ann') on conflict do nothing"
	newEntry = "insert into audit values ('checkout')"
)

func TestARequestThatFailsBetweenItsWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		statements []string
		want       []string
	}{
		"an order without its items":  {[]string{newOrder, newItem}, []string{"half done: POST /checkout"}},
		"a retry ends with the rows":  {statements: []string{newUser, newOrder}},
		"only a log is written first": {statements: []string{newEntry, newOrder}},
		"only a log is missing":       {statements: []string{newOrder, newEntry}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, findings := sweep(t, inSteps(test.statements...))
			require.Equal(t, test.want, findings, r.String())
			require.NotEmpty(t, r.Harmless, "the request was sent again")
		})
	}
}

// racingCheckouts has a request whose loser gets a status, after it has inserted an order.
func racingCheckouts(status int) explore.Config {
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /checkout", func(w http.ResponseWriter, _ *http.Request) {
			for _, step := range []struct {
				sql         string
				withoutRows int
			}{{"select from bans", http.StatusConflict}, {newOrder, 0}, {"delete from bans", status}} {
				tag, err := s.pool.Exec(s.ctx, step.sql)
				if err != nil {
					step.withoutRows = http.StatusInternalServerError
				}
				if tag.RowsAffected() == 0 {
					w.WriteHeader(step.withoutRows)
					return
				}
			}
		})
	}, send("POST /checkout"))
	cfg.Budget.Runs = 28 // the first round
	return cfg
}

func TestTheLoserOfARaceKeepsNoPartOfItsWork(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, status := range []int{http.StatusConflict, http.StatusInternalServerError} {
		t.Run(fmt.Sprint(status), func(t *testing.T) {
			t.Parallel()
			r, findings := sweep(t, racingCheckouts(status))
			require.Equal(t, []string{"half done: POST /checkout"}, findings, r.String())
			require.Zero(t, r.Finding.Faults)
		})
	}
}

// diesWhenIdle returns an API that ends when a connection is closed on which it sends nothing.
func diesWhenIdle(requests ...string) explore.Config {
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /", s.addList)
		s.HandleFunc("POST /refused", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = s.pool.Exec(s.ctx, "select from visits")
			w.WriteHeader(http.StatusUnauthorized)
		})
	}, send(requests...))
	serve := cfg.Service
	cfg.Budget.Runs, cfg.Service = 20, func(ctx context.Context, c explore.Copy) error {
		idle, err := pgx.Connect(ctx, c.URL)
		if err != nil {
			return err
		}
		ctx, stop := context.WithCancel(ctx)
		served := make(chan error)
		go func() { served <- serve(ctx, c) }() // ends with ctx
		_, err = idle.WaitForNotification(ctx)
		stop()
		<-served
		return errors.Join(err, idle.Close(context.Background()))
	}
	return cfg
}

func TestAServiceMustSurviveTheCloseOfAnIdleConnection(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := diesWhenIdle("POST /a", "POST /b")
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"crash: POST /a"}, findings, r.String())
	require.Contains(t, r.Finding.Title, "idle connection")
	require.Positive(t, routeOf(t, r, "POST /a").PointsTried, "the search goes on")

	t.Run("replay", func(t *testing.T) {
		t.Parallel()
		_, replayed := sweep(t, with(cfg, func(cfg *explore.Config) { cfg.Replay = r.Finding.Token }))
		require.Equal(t, findings, replayed)
	})
	t.Run("its ID has no route", func(t *testing.T) {
		t.Parallel()
		other, findings := sweep(t, with(diesWhenIdle("POST /b"), func(cfg *explore.Config) { cfg.Baseline = baselineOf(t, r) }))
		require.Empty(t, findings, other.String())
		require.Len(t, other.Accepted, 1)
	})
}

func TestAnAcceptedIdleCrashIsNoVerdictOnTheRoutes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := diesWhenIdle("POST /refused")
	cfg.Baseline = []string{"v3 crash after the close of an idle connection"}
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "no recorded request has written")
}

// swallowing returns an API whose only request ignores the error of its write, and then responds with a body.
func swallowing(contentType, body string) explore.Config {
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("POST /a", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			_ = http.NewResponseController(w).Flush()
			_, _ = s.pool.Exec(s.ctx, newOrder)
			fmt.Fprint(w, body)
		})
	}, send("POST /a"))
	cfg.Budget.Runs = 20
	return cfg
}

func TestRequestsWithUnusualResponsesAreExplored(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, cfg := range map[string]explore.Config{
		"data beside a field error": swallowing("application/json", `{"data": {"order": {"invoice": null}}, "errors": [{"message": "no invoice yet"}]}`),
		"a stream that ends":        swallowing("text/event-stream", "event: done\ndata: saved\n\n"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, findings := sweep(t, cfg)
			require.Equal(t, []string{"lost write: POST /a"}, findings, r.String())
			require.Equal(t, "success", r.Finding.Copies[0].Status)
			require.Empty(t, r.Routes[0].NotExplored)
		})
	}
}

func TestAnAPIWithoutACommittedWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for want, steps := range map[report.Kind]stepList{
		report.WrongResult:     {"try select name from users"},
		report.OpenTransaction: {"begin", "select name from users for update"},
		"":                     {"select name from users"},
	} {
		t.Run(string(want), func(t *testing.T) {
			t.Parallel()
			cfg := api(route{pattern: "POST /a", steps: steps})
			cfg.Budget.Runs = 12
			r, err := explore.Run(t.Context(), cfg)
			if want == "" {
				require.ErrorContains(t, err, "no recorded request has written")
				return
			}
			require.NoError(t, err)
			require.Equal(t, want, r.Finding.Kind)
		})
	}
}

func TestAnOlderBaselineOnlyShowsWhatNewRulesFind(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withoutFindings := `{"version": 1, "finding": null, "client": "success", "routes": [{"route": "GET /", "requests": 1}]}`
	for name, test := range map[string]struct {
		cfg       explore.Config
		isOldRule bool
	}{
		"half done":          {cfg: inSteps(newOrder, newItem)},
		"a loser with 500":   {cfg: racingCheckouts(http.StatusInternalServerError)},
		"an idle connection": {cfg: diesWhenIdle("POST /a")},
		"a stream":           {cfg: swallowing("text/event-stream", "data: saved\n\n")},
		"a loser with 409":   {cfg: racingCheckouts(http.StatusConflict), isOldRule: true},
		"a swallowed error":  {cfg: swallowing("text/plain", "saved"), isOldRule: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.cfg.Baseline = idsOfJSON(t, []byte(withoutFindings))
			r, findings := sweep(t, test.cfg)
			if test.isOldRule {
				require.Len(t, findings, 1, r.String())
				return
			}
			require.Nil(t, r.Finding, r.String())
			require.Len(t, r.Advisory, 1, r.String())
			require.Contains(t, r.String(), r.Advisory[0].Replay)
			require.Equal(t, []string{r.Advisory[0].ID, report.KeyOrderID, "v10 on PostgreSQL 15"}, baselineOf(t, r), "this report accepts it")
		})
	}
}

func TestNoVerdictIfTheClientFailsAndMostRoutesAreRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	config := func(clientErr error, requests ...string) explore.Config {
		cfg := routedConfig(func(s routedService) {
			s.HandleFunc("POST /lists", s.addList)
			s.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
		}, func(c *apiClient) { send(requests...)(c); c.err = clientErr })
		cfg.Budget.Runs = 12
		return cfg
	}
	failure := errors.New("a test has failed")
	lockedOut := config(failure, "POST /lists", "GET /a", "GET /b")
	refused, err := explore.Run(t.Context(), lockedOut)
	require.ErrorContains(t, err, "the client has failed, and most routes were only refused: GET /a, GET /b")
	require.Empty(t, baselineOf(t, refused))

	sweep(t, config(nil, "POST /lists", "GET /a", "GET /b"))
	oneFailure, _ := sweep(t, config(failure, "POST /lists", "GET /a"))
	lockedOut.BaselineReports = []*report.Report{oneFailure}
	_, err = explore.Run(t.Context(), lockedOut)
	require.ErrorContains(t, err, "most routes were only refused")

	older := *oneFailure
	require.Equal(t, report.IDVersion, older.IDVersion, "released programs compare the two")
	require.Equal(t, report.BaselineVersion, older.BaselineVersion)
	older.BaselineVersion, older.RulesVersion = 0, 0
	for _, accepting := range []*report.Report{refused, &older} {
		lockedOut.BaselineReports = []*report.Report{accepting}
		sweep(t, lockedOut)
	}
}
