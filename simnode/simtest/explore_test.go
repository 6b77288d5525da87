package simtest_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var counter = simtest.Files(fstest.MapFS{"schema.sql": {Data: []byte(
	"create table counter (id int primary key, n int); insert into counter values (1, 0); create table log (id serial, n int)",
)}})

func countOnce(ctx context.Context, c *simtest.Copy) (any, error) {
	_, err := c.Pool().Exec(ctx, "update counter set n = n + 1")
	return nil, err
}

func countAgain(ctx context.Context, c *simtest.Copy) (any, error) {
	if _, err := countOnce(ctx, c); err != nil {
		return countOnce(ctx, c)
	}
	return nil, nil
}

func TestTheReplayLineNamesTestAndCall(t *testing.T) {
	t.Run("it's (a) test", func(t *testing.T) {
		both := func(t testing.TB) {
			simtest.Explore(t, counter, countOnce)
			simtest.Explore(t, counter, countAgain)
		}
		first := runInner(t, both)
		require.True(t, first.failed)
		line := regexp.MustCompile(`Replay: ANYWRITER_REPLAY=(2:\S+) (.*)\n`).FindStringSubmatch(first.log.String())
		require.NotNil(t, line, first.log.String())
		require.Contains(t, first.log.String(), "simtest: schema: plain SQL, 1 file applied")
		require.Equal(t, `go test -run '^TestTheReplayLineNamesTestAndCall$/^it'\''s_\(a\)_test$' github.com/anywriter/anywriter/simnode/simtest`, line[2])

		t.Setenv("ANYWRITER_REPLAY", line[1])
		again := runInner(t, both)
		require.True(t, again.failed)
		require.Regexp(t, `(?s)the search is complete.*written twice.*Replayed in`, again.log.String())
	})
}

func TestResultsAreComparedByValue(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	type hidden struct {
		tries int
		where *int
	}
	for name, result := range map[string]func(int) any{
		"a pointer":                             func(tries int) any { return &tries },
		"behind a pointer, beside an empty map": func(tries int) any { return []*[]any{{tries, map[string]int{}}} },
		"unexported fields":                     func(tries int) any { return hidden{tries, new(int)} },
	} {
		tries := func(counts bool) simtest.Func {
			return func(ctx context.Context, c *simtest.Copy) (any, error) {
				if _, err := c.Pool().Exec(ctx, "update counter set n = 1"); err != nil && counts {
					_, err = c.Pool().Exec(ctx, "update counter set n = 1")
					return result(2), err
				} else if err != nil {
					return nil, err
				}
				return result(1), nil
			}
		}
		explorer := simtest.Explorer{Schema: counter}
		require.Nil(t, explorer.Report(t, tries(false)).Finding, name)
		require.Equal(t, report.WrongResult, explorer.Report(t, tries(true)).Finding.Kind, name)
	}
}

// The driver usually begins a plain transaction again if its first statement loses the connection.
// Under Explore the program sees that fault, however it has opened the driver.
func TestTheProgramSeesALostFirstStatement(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ignoresError := func(ctx context.Context, db *sql.DB) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		if _, err = tx.ExecContext(ctx, "update counter set n = 1"); err == nil {
			return tx.Commit()
		}
		_ = tx.Rollback()
		if _, ok := errors.AsType[*pgconn.PgError](err); ok {
			return err
		}
		return nil
	}
	for name, run := range map[string]simtest.Func{
		"SQL": func(ctx context.Context, c *simtest.Copy) (any, error) { return nil, ignoresError(ctx, c.SQL()) },
		"DSN": func(ctx context.Context, c *simtest.Copy) (any, error) {
			db, err := sql.Open("anywriter", c.DSN())
			if err != nil {
				return nil, err
			}
			defer db.Close()
			return nil, ignoresError(ctx, db)
		},
	} {
		finding := simtest.Explorer{Schema: counter}.Report(t, run).Finding
		require.NotNil(t, finding, name)
		require.Equal(t, report.LostWrite, finding.Kind, name)
	}
}

// BenchmarkExplore explores a transaction of five statements on the driver, which each run opens anew.
func BenchmarkExplore(b *testing.B) {
	transaction := func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, driver.RunTx(ctx, c.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
			var n int
			if err := tx.QueryRowContext(ctx, "select n from counter where id = 1").Scan(&n); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, "update counter set n = $1 where id = 1", n+1); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, "insert into log (n) values ($1)", n)
			return err
		})
	}
	runs := 0
	for b.Loop() {
		runs += simtest.Explorer{Schema: counter}.Report(b, transaction).Runs
	}
	b.ReportMetric(float64(runs)/b.Elapsed().Seconds(), "runs/s")
}
