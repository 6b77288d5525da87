package explore_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// addCreditLater reads and then writes a credit, so long after the response that it counts as no request's work.
func addCreditLater(s routedService) {
	s.HandleFunc("POST /lists", s.addList)
	s.HandleFunc("POST /credit", func(http.ResponseWriter, *http.Request) {
		time.AfterFunc(2*time.Second, func() {
			var credit int
			if s.pool.QueryRow(s.ctx, "select credit from users").Scan(&credit) == nil {
				_, _ = s.pool.Exec(s.ctx, "update users set credit = $1", credit+5)
			}
		})
	})
}

// pollBans sends a statement without a request.
func pollBans(s routedService) {
	s.HandleFunc("POST /lists", s.addList)
	go func() { // ends with the service
		for ticks := time.Tick(20 * time.Millisecond); s.ctx.Err() == nil; <-ticks {
			_, _ = s.pool.Exec(s.ctx, "select from bans")
		}
	}()
}

// withLargerBaseline returns an API whose client no longer calls a route of its baseline.
func withLargerBaseline(t *testing.T) explore.Config {
	api := func(lines ...string) explore.Config {
		return routedConfig(func(s routedService) {
			s.HandleFunc("POST /lists", s.addList)
			s.HandleFunc("POST /boards", s.addList)
		}, send(lines...))
	}
	baseline, _ := sweep(t, api("POST /lists", "POST /boards"))
	require.Equal(t, report.Complete, baseline.End, baseline.String())
	cfg := api("POST /lists")
	cfg.BaselineReports = []*report.Report{baseline}
	return cfg
}

func TestASearchWithARefusedLoginIsIncomplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, explore.Config{
		Init: load, Postgres: pgtest.Start(t, pgtest.Options{}).DSN(),
		Programs: []explore.Program{func(ctx context.Context, c explore.Copy) (string, error) {
			if conn, err := pgx.Connect(ctx, c.URL+"&dbname=postgres"); err == nil {
				_ = conn.Close(ctx)
			}
			return debit(1)(ctx, c)
		}},
	})
	require.Empty(t, findings, r.String())
	require.Contains(t, strings.Join(r.Notes, "\n"), "was refused")
	require.Equal(t, report.Incomplete, r.End, r.String())
}

func TestASearchThatHasSkippedSomethingIsIncomplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	withoutBudget := func(cfg explore.Config) explore.Config {
		cfg.Budget = explore.Budget{}
		return cfg
	}
	oneProgram := func(p explore.Program) explore.Config {
		return explore.Config{Init: load, Programs: []explore.Program{p}, Stubs: []explore.Stub{{Name: "FILES"}}}
	}
	for name, test := range map[string]struct {
		cfg  explore.Config
		note string
	}{
		"the key is in the path": {withoutBudget(paymentAPI(racy, call{target: "/payouts/first"})), "A lost update may be missed"},
		"a limit allows one":     {withoutBudget(paymentAPI(locking, largeWithdrawal)), "A lost update may be missed"},
		"work after the response": {
			withSQL(routedConfig(addCreditLater, send("POST /lists", "POST /credit")), "insert into users values ('ann')"), "weren't raced: POST /credit",
		},
		"a poller":           {routedConfig(pollBans, send("POST /lists")), "statements without a request"},
		"a route only reads": {apiConfig(send("POST /lists", "POST /search")), "weren't raced"},
		"the client fails": {apiConfig(func(c *apiClient) {
			c.send("POST /lists", "")
			c.err = errors.New("a test has failed")
		}), "may have left requests out"},
		"a route of the baseline isn't called": {withLargerBaseline(t), "no longer calls these routes"},
		"a missing feature": {
			withSQL(oneProgram(debit(1)), "do $$ begin create extension postgis; exception when others then null; end $$"), "In the database, ",
		},
		"a worker without a poll": {
			explore.Config{Init: load, Worker: true, Programs: []explore.Program{script("update accounts set balance = 1 where id = 1")}},
			"No statement was recognised",
		},
		"a random number": {oneProgram(func(ctx context.Context, c explore.Copy) (string, error) {
			return script("insert into accounts values (3, "+strconv.Itoa(rand.IntN(1e9))+")")(ctx, c)
		}), "aren't compared"},
		"a binary body": {oneProgram(func(ctx context.Context, c explore.Copy) (string, error) {
			if _, err := debit(1)(ctx, c); err != nil {
				return "", err
			}
			response, err := http.Post(c.StubURL("FILES"), "application/octet-stream", strings.NewReader("\x00\xff"))
			if err != nil {
				return "", err
			}
			return "", response.Body.Close()
		}), "Binary bodies"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, findings := sweep(t, test.cfg)
			require.Empty(t, findings, r.String())
			require.Contains(t, strings.Join(r.Notes, "\n"), test.note, r.String())
			require.Equal(t, report.Incomplete, r.End, r.String())
		})
	}
}
