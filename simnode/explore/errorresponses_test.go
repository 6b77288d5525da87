package explore_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// dialect is the way in which a service that responds with status 200 gets an operation, and reports its end.
type dialect struct {
	// request has %s for the operation.
	request          string
	success, noLogin string
	// failure has %q for the error.
	failure string
}

var (
	graphQL = dialect{request: `{"query": "mutation { %s }"}`, success: `{"data": {"done": true}}`, failure: `{"data": null, "errors": [{"message": %q}]}`}
	jsonRPC = dialect{
		request: `{"jsonrpc": "2.0", "method": "%s", "id": 1}`, success: `{"jsonrpc": "2.0", "result": true, "id": 1}`,
		failure: `{"jsonrpc": "2.0", "error": {"code": 1, "message": %q}, "id": 1}`,
	}
	ownJSON   = dialect{request: `{"jsonrpc": "2.0", "method": "%s"}`, success: `{"ok": true}`, failure: `{"ok": false, "why": %q}`, noLogin: `{"login": "needed"}`}
	plainText = dialect{request: ownJSON.request, success: "saved", failure: "%q", noLogin: "Please sign in"}
	onlyCode  = dialect{request: ownJSON.request, success: `{"code": 0}`, failure: `{"code": 7}%.0q`}
)

// rpcOperations has the statements of each operation. A query that finds no row refuses the request, and
// the error of a statement after "ignore" is ignored.
var rpcOperations = map[string][]string{
	"create":      {"insert into lists default values"},
	"swallow":     {"ignore insert into lists default values"},
	"swallowToo":  {"ignore insert into lists values (99) on conflict do nothing"},
	"claim":       {"select from lists where id = 7 and owner is null", "update lists set owner = 'ann' where id = 7 and owner is null returning id"},
	"refuse":      {"select from bans where name = 'nobody'"},
	"deleteTwice": {"delete from lists where id = 7 returning id", "delete from items"},
}

var rpcOperation = regexp.MustCompile(`(?:\{ |"method": ")(\w+)`)

func (d dialect) serve(ctx context.Context, c explore.Copy) error {
	pool, err := pgxpool.New(ctx, c.URL)
	if err != nil {
		return err
	}
	defer pool.Close()
	handle := func(ctx context.Context, operation string) string {
		if _, err := pool.Exec(ctx, "select from visits"); err != nil {
			if d.noLogin != "" {
				return d.noLogin
			}
			return fmt.Sprintf(d.failure, err)
		}
		for i, sql := range rpcOperations[operation] {
			sql, ignores := strings.CutPrefix(sql, "ignore ")
			tag, err := pool.Exec(ctx, sql)
			if err == nil && tag.RowsAffected() == 0 && (tag.Select() || strings.Contains(sql, "returning")) {
				err = fmt.Errorf("%s: %w", []string{"missing", "too late"}[i], pgx.ErrNoRows)
			}
			if err != nil && !ignores {
				return fmt.Sprintf(d.failure, err)
			}
		}
		return d.success
	}
	listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
	if err != nil {
		return err
	}
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, handle(r.Context(), string(rpcOperation.FindSubmatch(body)[1])))
	})}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.Serve(listener)
}

// config sweeps some operations. The result of its program is the last response.
func (d dialect) config(operations ...string) explore.Config {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	return explore.Config{
		Init: func(ctx context.Context, url string) error {
			return execSQL(ctx, url, apiSchema+"insert into lists values (7); insert into items (list) values (7)")
		},
		Service: d.serve, EachRequest: true, Budget: explore.Budget{Runs: 400},
		Programs: []explore.Program{func(_ context.Context, c explore.Copy) (result string, err error) {
			for _, operation := range operations {
				response, err := client.Post(c.ServiceURL+"/api/2.0", "application/json", strings.NewReader(fmt.Sprintf(d.request, operation)))
				if err != nil {
					return "", err
				}
				body, err := io.ReadAll(response.Body)
				if result = string(body); errors.Join(err, response.Body.Close()) != nil {
					return "", err
				}
			}
			return result, nil
		}},
	}
}

// markedRoutes returns the operations that have a finding. Each route must have a verdict.
func markedRoutes(t *testing.T, r *report.Report) (operations []string) {
	t.Helper()
	require.NotContains(t, r.String(), "no verdict")
	for _, route := range r.Routes {
		require.Empty(t, route.NotExplored, r.String())
		require.Positive(t, route.PointsTried, r.String())
		if len(route.Findings) > 0 {
			operations = append(operations, strings.TrimPrefix(route.Route, "POST /api/2.0 "))
		}
	}
	return operations
}

func TestErrorsInsideStatus200HaveAVerdict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		dialect
		pattern string
		learn   bool
	}{
		"GraphQL":                  {dialect: graphQL},
		"JSON-RPC":                 {dialect: jsonRPC},
		"a form of its own":        {dialect: ownJSON, learn: true},
		"the driver's error alone": {dialect: plainText, learn: true},
		"a pattern":                {dialect: onlyCode, pattern: `"code": [1-9]`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := test.config("create", "swallow")
			cfg.ErrorPattern, cfg.Budget.Runs = test.pattern, longtest.Count(t, 100, 100, 400)
			r, findings := sweep(t, cfg)
			require.Equal(t, []string{"swallow"}, markedRoutes(t, r), r.String())
			require.Equal(t, report.LostWrite, r.Finding.Kind)
			require.Equal(t, test.learn, strings.Contains(fmt.Sprint(r.Notes), "count as failures"), r.Notes)

			cfg.Replay = r.Finding.Token
			_, replayed := sweep(t, cfg)
			require.Equal(t, findings, replayed)
		})
	}
}

func TestErrorInsideStatus200IsARefusal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, d := range map[string]dialect{"GraphQL": graphQL, "a form of its own": ownJSON} {
		t.Run(name+", for the loser of a race", func(t *testing.T) {
			t.Parallel()
			r, _ := sweep(t, d.config("claim", "claim"))
			require.Empty(t, markedRoutes(t, r), r.String())
			claim := routeOf(t, r, "POST /api/2.0 claim")
			require.Equal(t, 2, claim.Explored)
			require.Greater(t, claim.Orders, 1)
		})
		t.Run(name+", for a retry", func(t *testing.T) {
			t.Parallel()
			r, _ := sweep(t, d.config("deleteTwice"))
			require.Equal(t, []string{"deleteTwice"}, markedRoutes(t, r), r.String())
			require.Equal(t, report.HalfDone, r.Finding.Kind)
		})
	}
}

func TestRouteWithOnlyGraphQLErrorsIsNamedAsRefused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, findings := sweep(t, graphQL.config("create", "refuse"))
	require.Empty(t, findings)
	require.Len(t, routeOf(t, r, "POST /api/2.0 refuse").NotExplored, 1)
	require.Contains(t, routeOf(t, r, "POST /api/2.0 refuse").NotExplored[0], "only refused")
}

func TestFailureOfARequestThatOnlyReadsIsLearned(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	d := ownJSON
	d.noLogin = `{"ok": false, "why": "login"}`
	r, _ := sweep(t, d.config("create", "refuse"))
	require.Empty(t, markedRoutes(t, r), r.String())
}

func TestFailuresAreLearnedOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := ownJSON.config("create", "swallow")
	cfg.Postgres, cfg.Budget.Runs = pgtest.Start(t, pgtest.Options{}).DSN(), 150
	r, _ := sweep(t, cfg)
	require.Equal(t, []string{"swallow"}, markedRoutes(t, r), r.String())
}

func TestAcceptedBugAcceptsNoneInAnotherMutation(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old, _ := sweep(t, graphQL.config("swallow"))
	text, err := json.Marshal(old)
	require.NoError(t, err)
	cfg := graphQL.config("swallow", "swallowToo")
	cfg.Baseline = idsOfJSON(t, text)
	r, _ := sweep(t, cfg)
	require.Equal(t, []string{"swallowToo"}, markedRoutes(t, r), r.String())
	require.Len(t, r.Accepted, 1)
}

func TestErrorInTheResultOfOneRequest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		cfg     explore.Config
		pattern string
		isBug   bool
	}{
		"GraphQL":             {cfg: graphQL.config("create")},
		"an expected refusal": {cfg: graphQL.config("refuse")},
		"a swallowed error":   {cfg: jsonRPC.config("swallow"), isBug: true},
		"a pattern":           {cfg: ownJSON.config("create"), pattern: `"ok": false|"login"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.cfg.EachRequest, test.cfg.ErrorPattern, test.cfg.Budget.Runs = false, test.pattern, 40
			r, _ := sweep(t, test.cfg)
			require.Equal(t, test.isBug, r.Finding != nil, r.String())
		})
	}
}

func TestErrorPatternIsChecked(t *testing.T) {
	for pattern, want := range map[string]string{"(": "ErrorPattern: error parsing regexp", "a|": "matches every result"} {
		cfg := graphQL.config()
		cfg.ErrorPattern = pattern
		_, err := explore.Run(t.Context(), cfg)
		require.ErrorContains(t, err, want)
	}
}
