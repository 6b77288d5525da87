package explore_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// testsPerSlot multiplies -parallel, unless that is 1. An exploration of a service waits for nine tenths of its
// time, to see whether the service does anything more.
const testsPerSlot = 3

func TestMain(m *testing.M) {
	flag.Parse()
	parallel := flag.Lookup("test.parallel").Value
	if slots := parallel.(flag.Getter).Get().(int); slots > 1 {
		_ = parallel.Set(strconv.Itoa(slots * testsPerSlot)) // it is a number
	}
	goleak.VerifyTestMain(m)
}

func load(ctx context.Context, url string) error {
	_, err := script(`create table accounts (id int primary key, balance int not null);
		insert into accounts values (1, 100), (2, 100);
		create table entries (id serial primary key, account int references accounts, at timestamptz default now())`)(ctx, explore.Copy{URL: url})
	return err
}

// connected makes a program of a function with one connection.
func connected(f func(context.Context, *pgx.Conn) (string, error)) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		conn, err := pgx.Connect(ctx, c.URL)
		if err != nil {
			return "", err
		}
		defer conn.Close(ctx)
		return f(ctx, conn)
	}
}

func script(statements ...string) explore.Program {
	return connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		for _, sql := range statements {
			if _, err := conn.Exec(ctx, sql); err != nil {
				return "", err
			}
		}
		return "", nil
	})
}

func debit(id int) explore.Program {
	return script("begin", fmt.Sprintf("update accounts set balance = balance - 10 where id = %d", id),
		fmt.Sprintf("insert into entries (account) values (%d)", id), "commit")
}

// twice tries again after any error.
func twice(p explore.Program) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		if result, err := p(ctx, c); err == nil {
			return result, nil
		}
		return p(ctx, c)
	}
}

// readThenWrite is a transaction of five statements.
func readThenWrite(lock string) explore.Program {
	return connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		return "", pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			var balance int
			if err := tx.QueryRow(ctx, "select balance from accounts where id = 1"+lock).Scan(&balance); err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, "update accounts set balance = $1 where id = 1", balance-10); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, "insert into entries (account) values ($1)", 1)
			return err
		})
	})
}

func run(t testing.TB, cfg explore.Config, programs ...explore.Program) *report.Report {
	t.Helper()
	cfg.Init, cfg.Programs = load, programs
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	return r
}

func TestOrdersThatCannotDifferAreSkipped(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	apart := run(t, explore.Config{}, debit(1), debit(2))
	require.Nil(t, apart.Finding)
	require.Equal(t, report.Complete, apart.End)
	require.Equal(t, 1, apart.Orders)

	together := run(t, explore.Config{}, debit(1), debit(1))
	require.Nil(t, together.Finding)
	require.Equal(t, 4, together.Orders, "either comes first, and the other waits or doesn't")
}

func TestReportSpeaksOfRows(t *testing.T) {
	f := run(t, explore.Config{}, twice(debit(1))).Finding
	require.Equal(t, "written twice after a lost COMMIT: accounts.balance is 80 instead of 90 where id=1, and entries has 1 row too many", f.Title)
	require.Len(t, f.Rows, 3)
	require.Contains(t, f.Rows[2].Text, "id=2 account=1 ", "with the id that the program would see")
}

func TestReplayOfAFixedProgram(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	token := run(t, explore.Config{}, readThenWrite(""), readThenWrite("")).Finding.Token
	require.Equal(t, report.LostUpdate, run(t, explore.Config{Replay: token}, readThenWrite(""), readThenWrite("")).Finding.Kind)
	r := run(t, explore.Config{Replay: token}, readThenWrite(" for update"), readThenWrite(" for update"))
	require.Nil(t, r.Finding)
	require.Equal(t, report.Replayed, r.End)

	r = run(t, explore.Config{Replay: "v1.a-after-00000001-1"}, debit(1))
	require.Contains(t, r.String(), "didn't reach its statement")
}

func TestBudget(t *testing.T) {
	var told int
	r := run(t, explore.Config{Budget: explore.Budget{Runs: 8}, Progress: func(p explore.Progress) { told = p.Runs }}, debit(1))
	require.Equal(t, [3]any{8, 8, report.OutOfBudget}, [3]any{r.Runs, told, r.End})
	require.Contains(t, r.Summary(), "the budget ran out")
}

func TestStaleResultNeedsLag(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	program := connected(func(ctx context.Context, conn *pgx.Conn) (balance string, err error) {
		if _, err := conn.Exec(ctx, "update accounts set balance = 5 where id = 1"); err != nil {
			return "", err
		}
		return balance, conn.QueryRow(ctx, "select balance::text from accounts where id = 1").Scan(&balance)
	})
	r := run(t, explore.Config{}, program)
	require.Nil(t, r.Finding)
	require.Equal(t, "stale read", r.Harmless[0].Rule)
	require.Equal(t, `stale read: the result is "100" instead of "5"`, run(t, explore.Config{Lag: true}, program).Finding.Title)
}

func TestCopyThatGivesWayIsNoFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	leader := connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		var leads bool
		if err := conn.QueryRow(ctx, "select pg_try_advisory_lock(1)").Scan(&leads); err != nil || !leads {
			return "busy", err
		}
		_, err := conn.Exec(ctx, "update accounts set balance = balance + 1")
		return "done", err
	})
	r := run(t, explore.Config{}, leader, leader)
	require.Nil(t, r.Finding, "%v", r)
	require.Greater(t, r.Orders, 2)
}

// The first copy fails between its two commits, and the second has seen the first of them.
func TestCopyMayFailBetweenItsCommits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	first := script("update accounts set balance = 1 where id = 1", "insert into entries (account) values (1)")
	second := script("update accounts set balance = balance * 2 where id = 1")
	r := run(t, explore.Config{}, first, second)
	require.Nil(t, r.Finding, "%v", r)
	require.Equal(t, report.HalfDone, run(t, explore.Config{AllOrNothing: true}, first, second).Finding.Kind)
}

func TestForgottenCommitBehindAQuery(t *testing.T) {
	require.Equal(t, report.OpenTransaction, run(t, explore.Config{}, script("begin; delete from accounts; select 1")).Finding.Kind)
	require.Nil(t, run(t, explore.Config{}, script("begin", "select * from accounts")).Finding, "as psycopg leaves a read")
}

func TestNotesTellWhatWasNotCompared(t *testing.T) {
	require.Contains(t, run(t, explore.Config{}, script("insert into accounts values (3, random() * 1e6)")).String(), "aren't compared, in accounts.balance")
}

func TestCountersRaiseNoAlarm(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, c := range []struct{ table, rows string }{
		{"id serial primary key", "2000"},
		{"id bigint generated always as identity (increment by 1000) primary key", "3"},
		{"id bigint generated always as identity (cache 10000) primary key", "1"},
		{"x xid8 default pg_current_xact_id()", "1"},
	} {
		insert := connected(func(ctx context.Context, conn *pgx.Conn) (_ string, err error) {
			for range 3 {
				err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
					_, err := tx.Exec(ctx, "insert into t (v) select generate_series(1, "+c.rows+")")
					return err
				})
				if e := new(*pgconn.PgError); !errors.As(err, e) {
					break
				}
			}
			return "", err
		})
		r, err := explore.Run(t.Context(), explore.Config{Programs: []explore.Program{insert}, Budget: explore.Budget{Runs: 13}, Init: func(ctx context.Context, url string) error {
			_, err := script("create table t (v int, "+c.table+")")(ctx, explore.Copy{URL: url})
			return err
		}})
		require.NoError(t, err)
		require.Nil(t, r.Finding, "%s: %v", c.table, r)
	}
}

func TestIDsOfATableThatTheProgramCreates(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, id := range []string{"serial", "int generated always as identity"} {
		program := connected(func(ctx context.Context, conn *pgx.Conn) (result string, err error) {
			if _, err := conn.Exec(ctx, "create table t (id "+id+", v text)"); err != nil {
				return "", err
			}
			for conflict := true; conflict; conflict = errors.As(err, new(*pgconn.PgError)) {
				err = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
					return tx.QueryRow(ctx, "insert into t (v) values ('x') returning 'order ' || id").Scan(&result)
				})
			}
			return result, err
		})
		r := run(t, explore.Config{}, program)
		require.Nil(t, r.Finding, "%s: %v", id, r)
	}
}

// A clock in whole seconds ticks once, at any moment of the exploration.
func TestTickOfTheClockRaisesNoAlarm(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for tick := int64(1); tick < 40; tick++ {
		var calls atomic.Int64
		count := connected(func(ctx context.Context, conn *pgx.Conn) (n string, err error) {
			second := 1_700_000_000 + min(calls.Add(1)/tick, 1)
			return n, conn.QueryRow(ctx, `with new as (update accounts set balance = balance + 1 where id = 1 returning balance)
				insert into accounts select balance, $1 from new returning id::text`, second).Scan(&n)
		})
		r := run(t, explore.Config{Budget: explore.Budget{Runs: 25}}, count, count, count)
		require.Nil(t, r.Finding, "tick %d: %v", tick, r)
	}
}

func TestCopyWhoseStatementWaitsForItsClient(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	program := func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			asked := false
			_, err := conn.CopyFrom(ctx, pgx.Identifier{"entries"}, []string{"account"}, pgx.CopyFromFunc(func() ([]any, error) {
				if asked {
					return nil, nil
				}
				asked = true
				_, err := script("select * from accounts")(ctx, c)
				return []any{1}, err
			}))
			return "", err
		})(ctx, c)
	}
	require.Nil(t, run(t, explore.Config{Budget: explore.Budget{Runs: 8}}, program).Finding)
}

func TestRepeatedReadsAreNoPolls(t *testing.T) {
	program := connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		var balance int
		for range 4 {
			if err := conn.QueryRow(ctx, "select balance from accounts where id = 1").Scan(&balance); err != nil {
				return "", err
			}
		}
		_, err := conn.Exec(ctx, "update accounts set balance = $1 where id = 1", balance-10)
		return "", err
	})
	require.Equal(t, report.LostUpdate, run(t, explore.Config{}, program, program).Finding.Kind)
}

func TestTimeThatIsMovedTwice(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	extend := func(ctx context.Context, c explore.Copy) (string, error) {
		if _, err := script("insert into entries default values")(ctx, c); err != nil {
			return "", err
		}
		return twice(script("update entries set at = at + interval '30 days'"))(ctx, c)
	}
	require.Equal(t, report.WrittenTwice, run(t, explore.Config{}, extend).Finding.Kind)
}

func TestWritesInNoFixedOrder(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inTurn := func(each func(explore.Program) explore.Program) explore.Program {
		var calls atomic.Int64
		return func(ctx context.Context, c explore.Copy) (_ string, err error) {
			for i, first := int64(0), calls.Add(1); i < 2 && err == nil; i++ {
				_, err = each(script(fmt.Sprint("update accounts set balance = balance + 1 where id = ", 1+(first+i)%2)))(ctx, c)
			}
			return "", err
		}
	}
	require.Nil(t, run(t, explore.Config{}, inTurn(func(p explore.Program) explore.Program { return p })).Finding)
	require.Equal(t, report.WrittenTwice, run(t, explore.Config{}, inTurn(twice)).Finding.Kind)
}

func TestConnectionForEachStatementIsNotStale(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	program := func(ctx context.Context, c explore.Copy) (string, error) {
		if _, err := script("update accounts set balance = 2 where id = 1")(ctx, c); err != nil {
			return "", err
		}
		return connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			var balance int
			err := conn.QueryRow(ctx, "select balance from accounts where id = 1").Scan(&balance)
			if err == nil {
				_, err = conn.Exec(ctx, "update accounts set balance = $1 where id = 2", balance)
			}
			return "", err
		})(ctx, c)
	}
	require.Nil(t, run(t, explore.Config{}, program).Finding)
	require.Equal(t, report.StaleRead, run(t, explore.Config{Lag: true}, program).Finding.Kind)
}

func TestOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	cfg := explore.Config{Postgres: server.DSN()}
	require.Equal(t, report.LostUpdate, run(t, cfg, readThenWrite(""), readThenWrite("")).Finding.Kind)
	t.Run("more", func(t *testing.T) {
		require.Equal(t, report.WrittenTwice, run(t, cfg, twice(debit(1))).Finding.Kind)
		cfg.Budget.Runs = 60
		r := run(t, cfg, readThenWrite(" for update"), readThenWrite(" for update"))
		require.Nil(t, r.Finding, "%v", r)
		require.Empty(t, r.Notes, "a wait for a lock is seen, and needs no patience")
		require.Greater(t, r.Orders, 3)
	})
	left, err := connected(func(ctx context.Context, conn *pgx.Conn) (names string, err error) {
		return names, conn.QueryRow(ctx, "select coalesce(string_agg(datname, ' '), '') from pg_database where datname like 'anywriter_explore%'").Scan(&names)
	})(t.Context(), explore.Copy{URL: server.DSN()})
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestNoVerdict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	var calls atomic.Int64
	one := func(p explore.Program) []explore.Program { return []explore.Program{p} }
	waits := func(ctx context.Context, _ explore.Copy) (string, error) { <-ctx.Done(); return "", ctx.Err() }
	const short = 200 * time.Millisecond
	for want, cfg := range map[string]explore.Config{
		"between 1 and 6, got 0":                       {},
		"sends no statement that reads or writes data": {Programs: one(script("select 1"))},
		"no fault was tried: the budget ran out":       {Programs: one(debit(1)), Budget: explore.Budget{Runs: 3}},
		"a program is nil":                             {Programs: one(nil)},
		"doesn't begin with v1":                        {Programs: one(debit(1)), Replay: "x"},
		`names "accounts.total"`:                       {Programs: one(debit(1)), Ignore: []string{"public.entries.at", "accounts.total"}},
		`without any fault: copy 2`:                    {Programs: []explore.Program{debit(1), script("select * from nothing")}},
		"nothing to explore":                           {Programs: one(func(context.Context, explore.Copy) (string, error) { return "", nil })},
		"never connects: it was":                       {Programs: one(waits), Timeout: short},
		"has called t.Fatal":                           {Programs: one(func(context.Context, explore.Copy) (string, error) { runtime.Goexit(); return "", nil })},
		"too loud":                                     {Programs: one(func(context.Context, explore.Copy) (string, error) { return "", explore.Abort(errors.New("too loud")) })},
		"repeated the same statements": {Timeout: 5 * short, Programs: one(connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			for {
				if _, err := conn.Exec(ctx, "select pg_sleep(0.01) from accounts"); err != nil {
					return "", err
				}
			}
		}))},
		"isn't repeatable: between two runs entries has 1 row too many": {Programs: one(func(ctx context.Context, c explore.Copy) (string, error) {
			return script(strings.Repeat("insert into entries default values;", int(calls.Add(1))))(ctx, c)
		})},
	} {
		cfg.Init = load
		_, err := explore.Run(t.Context(), cfg)
		require.ErrorContains(t, err, want)
	}
}

func TestEndOfContextEndsARun(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := explore.Run(ctx, explore.Config{Programs: []explore.Program{connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
		cancel()
		return "", conn.Ping(ctx)
	})}})
	require.ErrorIs(t, err, context.Canceled)
}

// BenchmarkRuns explores a transaction of five statements with a retry, each run with a connection of its own.
//
//	go test ./simnode/explore ./simnode/simtest -p 1 -run '^$' -bench 'Runs|Explore' -benchtime 1.5s
func BenchmarkRuns(b *testing.B) {
	idempotent := twice(script("begin", "select balance from accounts where id = 1", "update accounts set balance = 5 where id = 1",
		"insert into entries (id, account) values (1, 1) on conflict do nothing", "commit"))
	for name, programs := range map[string][]explore.Program{
		"faults": {idempotent},
		"orders": {readThenWrite(" for update"), readThenWrite(" for update")},
	} {
		b.Run(name, func(b *testing.B) {
			runs := 0
			for b.Loop() {
				r := run(b, explore.Config{}, programs...)
				require.Equal(b, report.Complete, r.End)
				runs += r.Runs
			}
			b.ReportMetric(float64(runs)/b.Elapsed().Seconds(), "runs/s")
		})
	}
}
