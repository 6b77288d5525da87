package collection_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

const numbersSchema = `create table accounts (id int primary key, balance int not null default 1000 + random() * 1e6, profile jsonb);
	insert into accounts values (1, 100);
	create table logins (id int primary key, at timestamptz);
	insert into logins values (1);
	create table ledger (owner text, worth numeric, at timestamptz default now());
	create table workers (id int primary key, pid int, seen bigint, took_ms int, checksum int, lucky int, last_number int);
	insert into workers values (1, 0, 0, 0, 0, 0, 0)`

type poolFunc func(context.Context, *pgxpool.Pool) error

// exploreNumbers calls explore.Run, because simtest fails a test that gets no verdict.
func exploreNumbers(t *testing.T, f poolFunc, ignore ...string) (*report.Report, error) {
	t.Helper()
	withPool := func(ctx context.Context, url string, f poolFunc) error {
		pool, err := pgxpool.New(ctx, url)
		if err != nil {
			return err
		}
		defer pool.Close()
		return f(ctx, pool)
	}
	return explore.Run(t.Context(), explore.Config{
		Ignore: ignore,
		Init: func(ctx context.Context, url string) error {
			return withPool(ctx, url, inTurn(conflict, numbersSchema))
		},
		Programs: []explore.Program{func(ctx context.Context, c explore.Copy) (string, error) {
			return "", withPool(ctx, c.URL, f)
		}},
	})
}

// inTurn runs some statements, and retries each after the errors that again accepts.
func inTurn(again func(error) bool, statements ...string) poolFunc {
	return func(ctx context.Context, pool *pgxpool.Pool) error {
		for _, sql := range statements {
			if err := retryIf(again, func() error { return exec(ctx, pool, sql) }); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestRandomAmountHidesNoDoubleCharge(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const open, charge = "insert into accounts (id) values (2) on conflict do nothing", "update accounts set balance = balance - 10 where id = 2"
	for name, statements := range map[string][]string{
		"a random default":   {open, charge},
		"in one transaction": {open + "; " + charge},
		"a transfer":         {open, "update accounts set balance = balance + case id when 1 then 10 else -10 end"},
		"in JSON": {
			"update accounts set profile = jsonb_build_object('credits', (1000 + random() * 1e6)::int) where profile is null",
			"update accounts set profile = jsonb_build_object('credits', (profile->>'credits')::int - 10)",
		},
		"without a key": {
			"insert into ledger (owner, worth) select o, round((100 + random() * 1e4)::numeric, 2) from unnest(array['a', 'b']) o where not exists (select from ledger)",
			"update ledger set worth = worth - 0.1, at = now()",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, err := exploreNumbers(t, inTurn(anyError, statements...))
			require.NoError(t, err)
			require.NotNil(t, r.Finding, "a miss:\n%s", r)
			require.Equal(t, report.WrittenTwice, r.Finding.Kind)
			require.Contains(t, r.String(), "initial-")

			r, err = exploreNumbers(t, inTurn(conflict, statements...))
			require.NoError(t, err)
			require.Nil(t, r.Finding, "a false alarm:\n%s", r)
		})
	}
}

// depositTwice adds 10 in each of two goroutines. In the runs that races picks, both read before
// either writes.
func depositTwice(races func(run int64) bool) poolFunc {
	var runs atomic.Int64
	return func(ctx context.Context, pool *pgxpool.Pool) error {
		racy := races(runs.Add(1))
		var turn sync.Mutex
		var read, done sync.WaitGroup
		errs := make([]error, 2)
		read.Add(len(errs))
		for i := range errs {
			done.Go(func() { // ends with its statements
				if !racy {
					turn.Lock()
					defer turn.Unlock()
				}
				var balance int
				errs[i] = pool.QueryRow(ctx, "select balance from accounts where id = 1").Scan(&balance)
				if read.Done(); racy {
					read.Wait()
				}
				if errs[i] == nil {
					errs[i] = exec(ctx, pool, "update accounts set balance = $1 where id = 1", balance+10)
				}
			})
		}
		done.Wait()
		return errors.Join(errs...)
	}
}

func TestUnstableAmountGivesNoVerdict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var counter atomic.Int64
	for _, c := range []struct {
		name, column string
		run          poolFunc
	}{
		{"a race in every other run", "accounts.balance", depositTwice(func(run int64) bool { return run%2 == 0 })},
		{"a race that the first clean runs don't show", "accounts.balance", depositTwice(func(run int64) bool { return run%9 == 0 })},
		{"a random charge", "accounts.balance", inTurn(anyError, "update accounts set balance = balance + (random() * 1e6)::int")},
		{"a name that says nothing", "workers.lucky", inTurn(anyError, "update workers set lucky = lucky + (random() * 1e6)::int")},
		{"a name that sounds harmless", "workers.checksum", inTurn(anyError, "update workers set checksum = checksum + (random() * 1e6)::int")},
		{"a running number", "workers.last_number", inTurn(anyError, "update workers set last_number = last_number + (random() * 1e6)::int")},
		{"a counter in memory", "ledger.worth", func(ctx context.Context, pool *pgxpool.Pool) error {
			return exec(ctx, pool, "insert into ledger (worth) values ($1)", counter.Add(1))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r, err := exploreNumbers(t, c.run)
			require.ErrorContains(t, err, fmt.Sprintf("Ignore: []string{%q}", c.column), "%v", r)

			r, err = exploreNumbers(t, c.run, c.column)
			require.NoError(t, err)
			require.Nil(t, r.Finding, "%s", r)
		})
	}
}

func TestOtherNumbersKeepTheVerdict(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, f := range map[string]poolFunc{
		"a heartbeat": func(ctx context.Context, pool *pgxpool.Pool) error {
			return retryIf(anyError, func() error {
				return exec(ctx, pool, "update workers set pid = $1, seen = $2, took_ms = $3, checksum = $4",
					rand.IntN(1<<15), time.Now().UnixMicro(), rand.IntN(1e4), int32(rand.Uint32()))
			})
		},
		"a random amount that is written once": inTurn(conflict, "insert into accounts (id) values (2)"),
		"a random number that a retry replaces": inTurn(anyError,
			"insert into workers (id, lucky) values (2, random() * 1e6) on conflict (id) do update set lucky = excluded.lucky"),
		"numbers in JSON": inTurn(anyError, "update accounts set profile = jsonb_build_object('draw', random(), 'total', random())::jsonb where profile is null"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, err := exploreNumbers(t, f)
			require.NoError(t, err)
			require.Nil(t, r.Finding, "a false alarm:\n%s", r)
		})
	}
}
