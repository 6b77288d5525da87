package explore_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sweep returns a report, and the kind and the requests of each of its findings.
func sweep(t testing.TB, cfg explore.Config) (r *report.Report, findings []string) {
	t.Helper()
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	for _, f := range r.Findings {
		findings = append(findings, fmt.Sprint(f.Kind, ": ", strings.Join(f.Requests, ", ")))
	}
	return r, findings
}

func routeOf(t *testing.T, r *report.Report, name string) report.Route {
	t.Helper()
	for _, route := range r.Routes {
		if route.Route == name {
			return route
		}
	}
	require.FailNow(t, "no route "+name, r.String())
	return report.Route{}
}

// send returns tests that send some requests without a login.
func send(lines ...string) func(*apiClient) {
	return func(c *apiClient) {
		for _, line := range lines {
			c.send(line, "")
		}
	}
}

func testCorrectRoutes(c *apiClient) {
	ann := c.signUp("ann")
	c.signUp("bob")
	c.send("POST /users?name=mallory", "")
	c.send("POST /credit", ann)
	c.send("GET /credit", ann)
	c.send("GET /presence", ann)
	c.send("GET /presence", ann)
	c.send("POST /password?password="+apiPassword, ann)
	c.send("DELETE /lists/"+c.send("POST /lists", ann), ann)
}

func testBadRoutes(c *apiClient) {
	c.send("POST /bad/users?name=mallory&password="+apiPassword, "")
	ann, bob := c.signUp("ann"), c.signUp("bob")
	c.send("POST /bad/credit", ann)
	c.send("POST /bad/resign", ann)
	c.send("POST /bad/resign", bob)
	c.send("DELETE /bad/lists/"+c.send("POST /lists", ann), ann)
}

var badRouteFindings = []string{
	"failed check: POST /bad/users",
	"lost update: POST /bad/credit",
	"half done: DELETE /bad/lists/1",
	"write skew: POST /bad/resign, POST /bad/resign",
}

// A race needs no fault, so the sweep doesn't wait for the service's retries.
func TestASmallSweepFindsARaceThatReplaysAndCanBeAccepted(t *testing.T) {
	t.Parallel()
	cfg := apiConfig(send("POST /bad/tickets"))
	cfg.Budget.Runs = 30
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"no serial order: POST /bad/tickets"}, findings, r.String())

	t.Run("replay", func(t *testing.T) {
		t.Parallel()
		_, replayed := sweep(t, with(cfg, func(cfg *explore.Config) { cfg.Replay = r.Finding.Token }))
		require.Equal(t, findings, replayed)
	})
	t.Run("baseline", func(t *testing.T) {
		t.Parallel()
		again, remaining := sweep(t, with(cfg, func(cfg *explore.Config) { cfg.Baseline = baselineOf(t, r) }))
		require.Empty(t, remaining)
		require.Len(t, again.Accepted, 1)
	})
}

func TestSweepOfACorrectAPIIsComplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	calls := 0
	cfg := apiConfig(func(c *apiClient) { calls++; testCorrectRoutes(c) })
	cfg.Budget.Runs = 100_000
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Equal(t, report.Complete, r.End, r.String())
	require.Equal(t, 1, calls)
	users := routeOf(t, r, "POST /users")
	require.Equal(t, []int{3, 2}, []int{users.Requests, users.Explored}, "two sign-ups have one shape, and a refusal has another")
	require.Equal(t, users.Points, users.PointsTried)
	require.Equal(t, "writes nothing", routeOf(t, r, "GET /credit").Covered())
}

func TestSweepFindsEachBugOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *explore.Config){
		"by default": func(*testing.T, *explore.Config) {},
		"with jobs":  func(_ *testing.T, cfg *explore.Config) { cfg.Jobs = 3 },
		"on PostgreSQL": func(t *testing.T, cfg *explore.Config) {
			cfg.Postgres = pgtest.Start(t, pgtest.Options{}).DSN()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := apiConfig(testBadRoutes)
			cfg.Budget.Runs = 500
			change(t, &cfg)
			r, findings := sweep(t, cfg)
			require.ElementsMatch(t, badRouteFindings, findings, r.String())
			require.Len(t, routeOf(t, r, "DELETE /bad/lists/{id}").Findings, 1)
		})
	}
}

func TestSweepsFindingsReplayAndCanBeAccepted(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := apiConfig(testBadRoutes)
	cfg.Budget.Runs = 500
	r, findings := sweep(t, cfg)
	require.Len(t, findings, len(badRouteFindings))
	for i, f := range r.Findings {
		replay := cfg
		replay.Replay = f.Token
		_, replayed := sweep(t, replay)
		require.Equal(t, findings[i:i+1], replayed)
	}

	r.Findings = r.Findings[1:]
	text, err := json.Marshal(r)
	require.NoError(t, err)
	cfg.Baseline = idsOfJSON(t, text)
	again, remaining := sweep(t, cfg)
	require.Equal(t, findings[:1], remaining)
	require.Len(t, again.Accepted, len(r.Findings))
}

func TestReplayOfARequest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const request = "POST /unclear/answer?password=" + apiPassword
	r, _ := sweep(t, apiConfig(send(request)))
	require.NotNil(t, r.Finding)

	t.Run("fails without a verdict", func(t *testing.T) {
		cfg := apiConfig(send(request + "&excuse=7"))
		cfg.Replay = r.Finding.Token
		_, err := explore.Run(t.Context(), cfg)
		require.ErrorContains(t, err, "no verdict")
	})

	t.Run("has no secret in its notes", func(t *testing.T) {
		cfg := apiConfig(send(request))
		cfg.Replay, cfg.Service = r.Finding.Token, func(ctx context.Context, c explore.Copy) error {
			var poller sync.WaitGroup
			defer poller.Wait()
			poller.Go(func() { // ends with ctx
				for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
					_ = execSQL(ctx, c.URL, "select from users where pw = '"+apiPassword+"'")
				}
			})
			return serveAPI(ctx, c)
		}
		replayed, _ := sweep(t, cfg)
		require.Contains(t, fmt.Sprint(replayed.Notes), "select from users")
		require.NotContains(t, replayed.String(), apiPassword)
	})
}

func TestSweepChoosesItsExperiments(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	credit := func(c *apiClient) { c.send("POST /bad/credit", c.signUp("ann")) }
	for name, test := range map[string]struct {
		tests  func(*apiClient)
		change func(*explore.Config)
		want   []string
	}{
		"a login between the two of a pair": {tests: func(c *apiClient) {
			c.signUp("bob")
			c.send("POST /bad/resign", c.signUp("ann"))
			c.send("POST /bad/resign", c.send("POST /login?name=bob", ""))
		}, want: badRouteFindings[3:]},
		"rows that the client has inserted": {tests: func(c *apiClient) {
			c.send("POST /lists", "")
			c.err = execSQL(c.ctx, c.URL, "insert into lists values (7)")
			c.send("POST /bad/lists/7/claim?name=ann", "")
			c.send("POST /bad/lists/7/claim?name=bob", "")
		}, want: []string{"no serial order: POST /bad/lists/7/claim, POST /bad/lists/7/claim"}},
		"a call of a stub": {
			tests: func(c *apiClient) { c.send("POST /bad/welcome", c.signUp("ann")) },
			want:  []string{"written twice: POST /bad/welcome"},
		},
		"clients that retry": {
			tests:  send("POST /lists"),
			change: func(cfg *explore.Config) { cfg.Retry = true },
			want:   []string{"written twice: POST /lists"},
		},
		"a number for both": {tests: send("POST /bad/tickets"), want: []string{"no serial order: POST /bad/tickets"}},
		"a seat for both": {
			tests: send("POST /users?name=seat", "POST /bad/seat?name=ann", "POST /bad/seat?name=bob"),
			want:  []string{"no serial order: POST /bad/seat, POST /bad/seat"},
		},
		"two unchecked reads": {
			tests: send("POST /bad/users?name=mallory", "POST /bad/quote"),
			want:  []string{badRouteFindings[0], "wrong result: POST /bad/quote"},
		},
		"a read that is let in":            {tests: send("GET /bad/private", "POST /lists"), want: []string{"failed check: GET /bad/private"}},
		"an unchecked write with a result": {tests: send("POST /bad/echo"), want: []string{"lost write: POST /bad/echo"}},
		"a session that is lost":           {tests: func(c *apiClient) { c.send("POST /rotate", c.signUp("ann")) }},
		"a refusal in other words":         {tests: send("POST /bans", "POST /lists")},
		"a failure in the body":            {tests: send("POST /unclear/status")},
		"a write after the response":       {tests: send("POST /bad/later"), want: []string{"lost write: POST /bad/later"}},
		"a retry that is logged":           {tests: send("POST /lists", "DELETE /bad/audited/1"), want: []string{"half done: DELETE /bad/audited/1"}},
		"races that only show in a log": {tests: func(c *apiClient) {
			c.err = execSQL(c.ctx, c.URL, "insert into lists select generate_series(0, 7)")
			for i := range 8 {
				c.send(fmt.Sprintf("DELETE /bad/logged/%c/%d", 'a'+i, i), "")
			}
		}, want: []string{"duplicate: DELETE /bad/logged/a/0"}},
		"times that are data": {tests: func(c *apiClient) {
			c.err = execSQL(c.ctx, c.URL, "insert into visits values (1, 'ann', '2030-01-01'), (2, 'bob', '2030-01-02')")
			send("POST /bad/visits/1/move", "POST /bad/visits/2/move")(c)
		}, want: []string{"write skew: POST /bad/visits/1/move, POST /bad/visits/2/move"}},
		"an ignored column": {tests: credit, change: func(cfg *explore.Config) { cfg.Ignore = []string{"users.credit"} }},
		"an invariant": {
			tests: func(c *apiClient) { c.send("DELETE /lists/"+c.send("POST /lists", ""), "") },
			change: func(cfg *explore.Config) {
				cfg.Invariant = func(ctx context.Context, url string) error {
					return execSQL(ctx, url, "select 1 / (select count(*) from items where list = lists.id) from lists")
				}
			},
			want: []string{string(report.Invariant) + ": DELETE /lists/1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := apiConfig(test.tests)
			if cfg.Budget.Runs = 250; test.change != nil {
				test.change(&cfg)
			}
			r, findings := sweep(t, cfg)
			require.Equal(t, test.want, findings, r.String())
		})
	}
}

func TestABugInSharedCodeIsOneFindingOfEachRoute(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, apiConfig(send("POST /bad/unchecked/a?password="+apiPassword, "POST /bad/unchecked/password?password=password")))
	require.NotContains(t, r.String(), apiPassword)
	require.Equal(t, []string{"lost write: POST /bad/unchecked/a"}, findings)
	require.Equal(t, []int{1}, routeOf(t, r, "POST /bad/unchecked/password").Findings)
}

func TestSweepReportsAFailedClientAndNoSecret(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var token string
	cfg := apiConfig(func(c *apiClient) {
		c.send("POST /bad/users?name=mallory&password="+apiPassword, "")
		token = c.signUp("ann")
		c.send("POST /bad/credit?token="+token, token)
		c.err = errors.New("an assertion has failed for " + token)
	})
	cfg.Budget.Runs = 150
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{badRouteFindings[1], badRouteFindings[0]}, findings, "lost data comes first")
	require.Equal(t, "an assertion has failed for (hidden)", r.Client)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.NotContains(t, string(text), token)
	require.NotContains(t, string(text), apiPassword)
}

func TestSweepNeverPassesSilently(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	inMemory := func(c *apiClient) { c.send("POST /memory/lists", c.send("POST /memory/login", "")) }
	const reason = "it doesn't repeat its recorded result: HTTP 401 instead of HTTP 200"
	r, _ := sweep(t, apiConfig(func(c *apiClient) { inMemory(c); c.send("POST /lists", "") }))
	require.Equal(t, report.Incomplete, r.End)
	require.Contains(t, fmt.Sprint(routeOf(t, r, "POST /memory/lists").NotExplored), reason)

	for want, tests := range map[string]func(*apiClient){
		reason:                           inMemory,
		"the client has sent no request": func(*apiClient) {},
		"If that reports the error":      send("POST /unclear/answer?excuse=7"),
		"may take another one back":      send("POST /unclear/alert"),
		"never connected":                send("POST /memory/login"),
		"it no longer writes":            func(c *apiClient) { c.send("POST /memory/silent", c.send("POST /memory/login", "")) },
		"after the SQL error 22P02":      send("DELETE /lists/x"),
	} {
		_, err := explore.Run(t.Context(), apiConfig(tests))
		require.ErrorContains(t, err, want)
	}
}

// BenchmarkSweepMemory reports the live heap during a sweep, on a database of 20,000 rows.
//
//	go test ./simnode/explore -run '^$' -bench SweepMemory -benchtime 1x
func BenchmarkSweepMemory(b *testing.B) {
	for _, requests := range []int{1, 100, 1000} {
		b.Run(fmt.Sprint(requests, "_requests"), func(b *testing.B) {
			cfg := apiConfig(func(c *apiClient) {
				c.err = execSQL(c.ctx, c.URL, "insert into lists (owner) select repeat(md5(n::text), 8) from generate_series(1, 20000) n")
				for range requests {
					c.send("POST /lists", "")
				}
			})
			var peakBytes uint64
			cfg.Budget.Runs, cfg.Progress = 20, func(explore.Progress) {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				peakBytes = max(peakBytes, stats.HeapAlloc)
			}
			for b.Loop() {
				sweep(b, cfg)
			}
			b.ReportMetric(float64(peakBytes)/(1<<20), "MiB")
		})
	}
}
