package explore_test

import (
	"context"
	"fmt"
	"net/http"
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

func TestCostOfALoopIsLinear(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	// maxCostOfTenTimes leaves room for the noise of a measurement. A quadratic cost would be 100.
	const maxCostOfTenTimes = 25
	for name, step := range map[string]loopStep{
		"inserts": insertStep, "updates": sqlStep("update accounts set balance = balance + $1 + 1 where id = 1"), "calls": callStep,
	} {
		t.Run(name, func(t *testing.T) {
			costOfARun := func(rounds int) float64 {
				began := longtest.CPUTime()
				r, _ := sweep(t, loopConfig(rounds, step))
				require.Nil(t, r.Finding, r.String())
				require.Positive(t, r.Faults)
				return float64(longtest.CPUTime()-began) / float64(r.Runs)
			}
			small, large := costOfARun(50), costOfARun(500)
			t.Logf("%.0f and %.0f ms for each run", small/1e6, large/1e6)
			require.Less(t, large/small, float64(maxCostOfTenTimes))
		})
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
