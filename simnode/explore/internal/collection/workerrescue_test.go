package collection_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// maintainedWorker takes no expired claim back itself, but has tasks of maintenance for that. Like a timer
// that fires at about the time of its exit, they run only in every nth start. A start makes one step.
func maintainedWorker(nth int32, tasks ...string) explore.Program {
	var starts atomic.Int32
	return func(ctx context.Context, c explore.Copy) (string, error) {
		w := queueWorker{handle: creditsInside, claim: strings.Replace(claimJob, "or state = 'running' and until < now()", "", 1)}
		if starts.Add(1)%nth == 0 {
			w.start = strings.Join(tasks, "\n")
		}
		return w.program(ctx, c)
	}
}

func TestJobThatStillAdvancesIsNotLost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const (
		rescue   = "update jobs set state = 'retryable', run_at = now() + interval '1 minute' where state = 'running' and until < now()"
		schedule = "update jobs set state = 'queued' where state = 'retryable' and run_at <= now()"
		discard  = "update jobs set state = 'discarded' where state = 'running' and until < now()"
	)
	manySteps := []string{"update jobs set state = 'queued' where state = 'stage 9'"}
	for n := 8; n > 0; n-- {
		manySteps = append(manySteps, fmt.Sprintf("update jobs set state = 'stage %d' where state = 'stage %d'", n+1, n))
	}
	manySteps = append(manySteps, strings.Replace(rescue, "retryable", "stage 1", 1))
	for name, c := range map[string]struct {
		worker explore.Program
		lostIn string // the state of a job that is lost
	}{
		"maintenance in some starts":  {worker: maintainedWorker(7, schedule, rescue)},
		"a rescue of many steps":      {worker: maintainedWorker(1, manySteps...)},
		"a rescue without a schedule": {worker: maintainedWorker(3, rescue), lostIn: "retryable"},
		"a rescue that gives up":      {worker: maintainedWorker(3, schedule, discard), lostIn: "discarded"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := workerBug{seed: oneJob}.config(c.worker)
			cfg.Budget.Runs = 12
			r := exploreWorker(t, cfg)
			if c.lostIn == "" {
				require.Nil(t, r.Finding, "a false alarm")
				require.Positive(t, r.Faults)
				require.NotContains(t, strings.Join(r.Notes, " "), "looked wrong")
				return
			}
			require.NotNil(t, r.Finding, "a miss")
			require.Equal(t, report.LostWrite, r.Finding.Kind)
			require.Contains(t, r.String(), "state="+c.lostIn)
		})
	}
}
