package explore_test

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// loopStep is round i of a program's loop.
type loopStep func(ctx context.Context, c explore.Copy, conn *pgx.Conn, i int) error

func sqlStep(sql string) loopStep {
	return func(ctx context.Context, _ explore.Copy, conn *pgx.Conn, i int) error {
		_, err := conn.Exec(ctx, sql, i)
		return err
	}
}

func callStep(_ context.Context, c explore.Copy, _ *pgx.Conn, i int) error {
	response, err := http.Post(c.StubURL("MAIL")+"/send", "application/json", strings.NewReader(fmt.Sprintf(`{"to": %d}`, i)))
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// loopConfig explores a loop and a last write. If that write fails, the program takes the steps of onError.
func loopConfig(rounds int, step loopStep, onError ...loopStep) explore.Config {
	program := func(ctx context.Context, c explore.Copy) (string, error) {
		conn, err := pgx.Connect(ctx, c.URL)
		if err != nil {
			return "", err
		}
		defer conn.Close(ctx)
		for i := range rounds {
			if err := step(ctx, c, conn, i); err != nil {
				return "", err
			}
		}
		if _, err = conn.Exec(ctx, "update accounts set balance = 1 where id = 2"); err != nil {
			for _, step := range onError {
				_ = step(ctx, c, conn, rounds)
			}
		}
		return "", err
	}
	return explore.Config{Init: load, Stubs: []explore.Stub{{Name: "MAIL"}}, Programs: []explore.Program{program}, Budget: explore.Budget{Runs: 9}}
}

var insertStep = sqlStep("insert into entries (account) values ($1 % 2 + 1)")

var loopSteps = map[string]loopStep{
	"inserts": insertStep, "updates": sqlStep("update accounts set balance = balance + $1 + 1 where id = 1"), "calls": callStep,
}

// The allocated bytes stand for the work, so no other test runs beside this one. BenchmarkLoop has the times.
func TestCostOfALoopIsLinear(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	// maxCostOfTenTimes allows for slices and maps that grow in steps. A quadratic cost would be 100.
	const maxCostOfTenTimes = 13
	for name, step := range loopSteps {
		t.Run(name, func(t *testing.T) {
			costOfARun := func(rounds int) float64 {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				r, _ := sweep(t, loopConfig(rounds, step))
				runtime.ReadMemStats(&after)
				require.Nil(t, r.Finding, r.String())
				require.Positive(t, r.Faults)
				return float64(after.TotalAlloc-before.TotalAlloc) / float64(r.Runs)
			}
			costOfARun(1) // loads the catalogs
			small, large := costOfARun(20), costOfARun(200)
			require.Less(t, large/small, float64(maxCostOfTenTimes))
		})
	}
}

func BenchmarkLoop(b *testing.B) {
	for name, step := range loopSteps {
		for _, rounds := range []int{100, 1000} {
			b.Run(fmt.Sprint(name, "/", rounds), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					sweep(b, loopConfig(rounds, step))
				}
			})
		}
	}
}

func TestAFailureAfterALongLoopIsJudged(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		step, onError loopStep
		kind          report.Kind
	}{
		"half is undone": {step: insertStep, onError: sqlStep("delete from entries where id >= (select min(id) from entries) + $1 / 2")},
		"an alert":       {step: callStep, onError: callStep},
		"a wrong write":  {insertStep, sqlStep("update accounts set balance = $1 where id = 1"), report.WrongAfterError},
	} {
		cfg := loopConfig(40, test.step, test.onError)
		cfg.Budget.Runs = 25
		r, _ := sweep(t, cfg)
		if test.kind == "" {
			require.Nil(t, r.Finding, "%s: %s", name, r)
		} else {
			require.NotNil(t, r.Finding, "%s: %s", name, r)
			require.Equal(t, test.kind, r.Finding.Kind, name)
		}
	}
}
