package collection_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var usersSchema = simtest.Files(os.DirFS("testdata"), "users.sql")

// spendToken reads a whole row and writes it back, as an ORM does.
func spendToken(ctx context.Context, c *simtest.Copy) (any, error) {
	rows, _ := c.Pool().Query(ctx, "select * from users where api_token = $1", "tok-4f9a7c21") // rows has the error too
	user, err := pgx.CollectOneRow(rows, pgx.RowToMap)
	if err != nil {
		return nil, err
	}
	return nil, exec(ctx, c.Pool(), "update users set password_hash = $1, tokens = $2, updated = now() where id = 1",
		user["password_hash"], user["tokens"].(int32)-1)
}

func TestReportShowsColumnsAndValuesButNoSecrets(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r := simtest.Explorer{Schema: usersSchema}.Report(t, spendToken, spendToken)
	t.Log(r)
	f := r.Finding
	require.Equal(t, "lost update: users.tokens is 99 instead of 98 where id=1", f.Title)
	require.Equal(t, []string{"users.tokens"}, f.Columns)
	require.Contains(t, r.String(), "  + users: id=1 tokens=99\n  - users: id=1 tokens=98\n")
	require.Equal(t, []string{"id=1 email=ann@example.com password_hash=(hidden) api_token=(hidden) first_name=Ann tokens=100 ..."}, f.Steps[0].Returned)
	require.True(t, strings.HasSuffix(r.String(), "\nIf this difference is harmless, add: Ignore: []string{\"users.tokens\"}\n"))

	encoded, err := json.Marshal(r)
	require.NoError(t, err)
	require.NotRegexp(t, "c2VjcmV0|4f9a7c21", string(encoded))
}

func TestSuggestedIgnoreSilencesTheFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for script, want := range map[string][]string{
		"ignore update users set updated = now(), city = 'Rome'":                               {"users.city", "users.updated"},
		"ignore insert into logins values (1, 'a')":                                            {"logins"},
		"retry with u as (update users set tokens = tokens - 1) insert into logins values (1)": {"logins", "users.tokens"},
	} {
		e := simtest.Explorer{Schema: usersSchema}
		e.Ignore = e.Report(t, runScript(script)).Finding.Ignore
		require.Equal(t, want, e.Ignore, script)
		findsNothing(t, e, runScript(script))
	}

	wrongResultToo := func(ctx context.Context, c *simtest.Copy) (any, error) { return exec(ctx, c.Pool(), debit) == nil, nil }
	r := simtest.Explorer{Schema: shop}.Report(t, wrongResultToo)
	require.Empty(t, r.Finding.Ignore)
	require.True(t, strings.HasSuffix(r.String(), "\nReplay: "+r.Finding.Replay+"\n"))
}

// requireLocations checks that each step with one of the texts names the line of this file that ends
// with the comment "// at: " and that text.
func requireLocations(t *testing.T, f *report.Finding, group string, texts ...string) {
	t.Helper()
	source, err := os.ReadFile("reports_test.go")
	require.NoError(t, err)
	require.NotNil(t, f)
	for _, text := range texts {
		before, _, ok := strings.Cut(string(source), "// at: "+group+" "+text+"\n")
		require.True(t, ok, text)
		matches := 0
		for _, step := range f.Steps {
			if strings.HasPrefix(step.SQL, text) {
				require.Equal(t, fmt.Sprint("reports_test.go:", strings.Count(before, "\n")+1), step.Location, "%+v", f.Steps)
				matches++
			}
		}
		require.Positive(t, matches, text)
	}
}

func depositBySQL(ctx context.Context, db *sql.DB) error {
	return inTx(ctx, db, func(tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, getBalance).Scan(&balance); err != nil { // at: sql select
			return err
		}
		if _, err := tx.ExecContext(ctx, setBalance, balance+10); err != nil { // at: sql update
			return err
		}
		_, err := tx.ExecContext(ctx, addNote, "deposit") // at: sql insert
		return err
	})
}

// depositByPgx sends two of its statements through the helper exec.
func depositByPgx(ctx context.Context, c *simtest.Copy) (any, error) {
	var balance int
	if err := c.Pool().QueryRow(ctx, getBalance).Scan(&balance); err != nil { // at: pgx select
		return nil, err
	}
	if err := exec(ctx, c.Pool(), setBalance, balance+10); err != nil { // at: pgx update
		return nil, err
	}
	return nil, exec(ctx, c.Pool(), addNote, "deposit") // at: pgx insert
}

func TestReportNamesTheLines(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	service := func(_ context.Context, c *simtest.Copy) (http.Handler, error) {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := depositBySQL(r.Context(), c.SQL()); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}), nil
	}
	for _, c := range []struct {
		name, group string
		with        simtest.Explorer
		run         simtest.Func
	}{
		{name: "pgx", group: "pgx", run: depositByPgx},
		{name: "stdlib", group: "sql", run: func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, depositBySQL(ctx, stdlibDB(ctx, c))
		}},
		{name: "anywriter", group: "sql", run: func(ctx context.Context, c *simtest.Copy) (any, error) {
			return nil, depositBySQL(ctx, c.SQL())
		}},
		{name: "service", group: "sql", with: simtest.Explorer{Service: service}, run: simtest.Request("POST", "/", "")},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.with.Schema = shop
			r := c.with.Report(t, c.run, c.run)
			t.Log(r)
			requireLocations(t, r.Finding, c.group, "select", "update", "insert")
		})
	}
}

func TestReportShowsCallsAmongTheSteps(t *testing.T) {
	t.Parallel()
	pay := func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
			if err := exec(ctx, tx, debit); err != nil {
				return err
			}
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.StubURL("PAY")+"/charges", strings.NewReader(`{"cents":10}`))
			if err != nil {
				return err
			}
			response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
			if err != nil {
				return err
			}
			return response.Body.Close()
		})
	}
	r := simtest.Explorer{Schema: shop, Stubs: []explore.Stub{{Name: "PAY"}}}.Report(t, pay)
	t.Log(r)
	f := r.Finding
	require.Equal(t, "written twice after a conflict (40001): POST /charges was sent twice", f.Title)
	require.Contains(t, f.Mend, "Idempotency-Key")
	require.Equal(t, []string{"PAY"}, f.Ignore)
	var steps []string
	for _, step := range f.Steps {
		steps = append(steps, step.SQL+step.Call)
	}
	const call = `PAY: POST /charges {"cents":10}`
	require.Equal(t, []string{"begin", debit, call, "commit", "begin", debit, call, "commit"}, steps)
}

func TestReportLeavesOutWhatIsMasked(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	deposit := func(ctx context.Context, c *simtest.Copy) (any, error) {
		err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
			return exec(ctx, tx, "select t.oid from pg_type t join pg_namespace n on typnamespace = n.oid where typname = 'hstore'")
		})
		var balance int
		if err := errors.Join(err, exec(ctx, c.Pool(), "select version()"), c.Pool().QueryRow(ctx, getBalance).Scan(&balance)); err != nil {
			return nil, err
		}
		result := fmt.Sprintf(`{"at": %d, "balance": %d, "currency": "EUR"}`, time.Now().UnixMicro(), balance+10)
		return result, exec(ctx, c.Pool(), setBalance, balance+10)
	}
	e := simtest.Explorer{Schema: shop}
	r := e.Report(t, deposit, deposit)
	t.Log(r)
	require.Equal(t, "balance is 110 instead of 120", r.Finding.Copies[0].Differences+r.Finding.Copies[1].Differences)
	require.NotRegexp(t, "pg_type|version|begin", r.String())
	require.Contains(t, r.String(), "... 4 statements")

	e.Ignore, e.Replay = r.Finding.Ignore, r.Finding.Token
	require.Equal(t, []string{"accounts.balance"}, e.Ignore)
	require.Nil(t, e.Report(t, deposit, deposit).Finding)
}

func TestReportNamesTheFieldOfAWrongCall(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, format := range []string{`{"at": %d, "cents": %d}`, "at=%d&cents=%d"} {
		r := simtest.Explorer{Schema: shop, Stubs: payments}.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			cents := 100
			if err := retryIf(anyError, func() error { cents += 3; return exec(ctx, c.Pool(), setBalance, 0) }); err != nil {
				return nil, err
			}
			return nil, callPayments(ctx, c, http.MethodPost, "/charges", fmt.Sprintf(format, time.Now().UnixMicro(), cents))
		})
		require.Equal(t, "wrong call after a lost COMMIT: in POST /charges, cents is 106 instead of 103", r.Finding.Title)
		require.NotContains(t, r.Finding.Text, "rows")
	}
}

func TestTitleNamesATimeThatIsMissing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, err := exploreNumbers(t, func(ctx context.Context, pool *pgxpool.Pool) error {
		_ = exec(ctx, pool, "update logins set at = now()")
		return nil
	})
	require.NoError(t, err)
	require.Regexp(t, "^lost write after .*: logins.at is NULL instead of '", r.Finding.Title)
}

func TestNoIgnoreIsSuggestedThatLeavesAFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	findOrCreate := func(ctx context.Context, c *simtest.Copy) (any, error) {
		var id int
		err := c.Pool().QueryRow(ctx, "select id from events").Scan(&id)
		if errors.Is(err, pgx.ErrNoRows) {
			err = c.Pool().QueryRow(ctx, addNote+" returning id", "a").Scan(&id)
		}
		return id, err
	}
	f := simtest.Explorer{Schema: shop}.Report(t, findOrCreate, findOrCreate).Finding
	require.Equal(t, report.Duplicate, f.Kind)
	require.Empty(t, f.Ignore)
}
