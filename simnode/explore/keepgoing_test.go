package explore_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sequentially runs programs until one fails.
func sequentially(programs ...explore.Program) explore.Program {
	return func(ctx context.Context, c explore.Copy) (result string, err error) {
		for i := 0; i < len(programs) && err == nil; i++ {
			result, err = programs[i](ctx, c)
		}
		return result, err
	}
}

// mapError replaces the error of a program.
func mapError(p explore.Program, f func(error) error) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		result, err := p(ctx, c)
		if err != nil {
			err = f(err)
		}
		return result, err
	}
}

const logEntry = "insert into entries (account) values (1)"

var bestEffortLog = connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
	_ = pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "select from accounts"); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, logEntry)
		return err
	})
	return "", nil
})

func kindsOf(r *report.Report) (kinds []report.Kind) {
	for _, f := range r.Findings {
		kinds = append(kinds, f.Kind)
	}
	return kinds
}

func TestKeepGoingReportsEachFindingOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	notOverdrawn := func(ctx context.Context, url string) error {
		_, err := connected(func(ctx context.Context, conn *pgx.Conn) (string, error) {
			var balance int
			if err := conn.QueryRow(ctx, "select min(balance) from accounts").Scan(&balance); err != nil || balance >= 90 {
				return "", err
			}
			return "", fmt.Errorf("the balance is %d", balance)
		})(ctx, explore.Copy{URL: url})
		return err
	}
	for name, c := range map[string]struct {
		programs  []explore.Program
		invariant func(context.Context, string) error
		want      []report.Kind
	}{
		"a harmless write and a retry": {
			programs: []explore.Program{sequentially(bestEffortLog, twice(script(withdraw)))},
			want:     []report.Kind{report.LostWrite, report.WrittenTwice},
		},
		"two retries on one column": {
			programs: []explore.Program{sequentially(twice(script(withdraw)), twice(script("update accounts set balance = balance * 2 where id = 1")))},
			want:     []report.Kind{report.WrittenTwice, report.WrittenTwice},
		},
		"a harmless write and a race": {
			programs: []explore.Program{sequentially(bestEffortLog, readThenWrite("")), readThenWrite("")},
			want:     []report.Kind{report.LostUpdate, report.LostWrite},
		},
		"a crash at each statement": {
			programs: []explore.Program{mapError(debit(1), explore.Crash)},
			want:     []report.Kind{report.Crash},
		},
		"two panics": {
			programs: []explore.Program{sequentially(
				mapError(debit(1), func(err error) error { panic(err) }),
				mapError(debit(2), func(err error) error { panic(err) }),
			)},
			want: []report.Kind{report.Panic, report.Panic},
		},
		"a difference behind a crash": {
			programs: []explore.Program{func(ctx context.Context, c explore.Copy) (string, error) {
				_, err := script(withdraw)(ctx, c)
				if err != nil {
					_, _ = script(withdraw)(ctx, c)
					err = explore.Crash(err)
				}
				return "", err
			}},
			want: []report.Kind{report.Crash, report.WrittenTwice},
		},
		"an invariant behind a difference": {
			programs: []explore.Program{twice(script(withdraw))}, invariant: notOverdrawn,
			want: []report.Kind{report.WrittenTwice, report.Invariant},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := run(t, explore.Config{KeepGoing: true, Invariant: c.invariant, Budget: explore.Budget{Runs: 80}}, c.programs...)
			require.ElementsMatch(t, c.want, kindsOf(r), "%v", r)
			require.Same(t, r.Findings[0], r.Finding)
			require.NotEqual(t, report.Found, r.End)
			require.Regexp(t, fmt.Sprintf("^%d findings? in", len(c.want)), r.Summary())
		})
	}
}

func TestKeepGoingFindsANewColumnBesideAKnownOne(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	retriesAndSkipsTheLog := func(ctx context.Context, c explore.Copy) (string, error) {
		_, err := script(withdraw)(ctx, c)
		if _, ok := errors.AsType[*pgconn.PgError](err); ok {
			return script(withdraw)(ctx, c)
		}
		if err != nil {
			return "", err
		}
		return bestEffortLog(ctx, c)
	}
	r := run(t, explore.Config{KeepGoing: true}, retriesAndSkipsTheLog)
	require.Len(t, r.Findings, 2, "%v", r)
	require.Equal(t, []string{"entries"}, r.Findings[0].Ignore)
	require.Equal(t, []string{"accounts.balance", "entries"}, r.Findings[1].Ignore)
}

func TestKeepGoingConfirmsAFindingOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	confirming := 0
	r := run(t, explore.Config{KeepGoing: true, Progress: func(p explore.Progress) {
		if p.Phase == "confirming" || p.Phase == "shrinking" {
			confirming++
		}
	}}, bestEffortLog)
	require.Len(t, r.Findings, 1)
	require.Equal(t, report.Complete, r.End)
	require.Equal(t, 8, confirming, "the suspect and the clean run, four times each")
}

func TestKeepGoingKeepsFindingsAfterAnError(t *testing.T) {
	confirmed, abort := false, false
	r := run(t, explore.Config{KeepGoing: true, Progress: func(p explore.Progress) {
		abort, confirmed = confirmed && p.Phase != "confirming", confirmed || p.Phase == "confirming"
	}}, sequentially(bestEffortLog, func(context.Context, explore.Copy) (string, error) {
		if abort {
			return "", explore.Abort(errors.New("too loud"))
		}
		return "", nil
	}))
	require.Equal(t, []report.Kind{report.LostWrite}, kindsOf(r))
	require.Equal(t, report.Incomplete, r.End)
	require.Contains(t, fmt.Sprint(r.Notes), "too loud")
}

func TestKeepGoingNamesAnAmountThatCannotBeCompared(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	r := run(t, explore.Config{KeepGoing: true}, sequentially(bestEffortLog, script("update accounts set balance = balance + random() * 1e6")))
	require.Equal(t, []report.Kind{report.LostWrite}, kindsOf(r))
	require.Equal(t, report.Incomplete, r.End)
	require.Contains(t, fmt.Sprint(r.Notes), `Ignore: []string{"accounts.balance"}`)
}

func TestKeepGoingKeepsFindingsWhenAServiceShowsState(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var confirmed, changed atomic.Bool
	cfg := serviceConfig(1, new(atomic.Int32), func(ctx context.Context, s *testService) (string, error) {
		_, err := s.Exec(ctx, "update accounts set balance = balance - 10")
		if err != nil {
			_, err = s.Exec(ctx, "update accounts set balance = balance - 10")
		}
		if changed.Load() {
			return "one\nmore", nil
		}
		return "one", err
	})
	cfg.KeepGoing, cfg.Progress = true, func(p explore.Progress) {
		if p.Phase == "confirming" {
			confirmed.Store(true)
		} else if confirmed.Load() && p.Phase != "shrinking" {
			changed.Store(true)
		}
	}
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(r.Notes), "stopped early", "%v", r)
	require.Equal(t, []report.Kind{report.WrittenTwice}, kindsOf(r))
}
