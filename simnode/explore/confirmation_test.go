package explore_test

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestACrashIsRepeatedAlthoughItsCauseIsKnown(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var diedOnce atomic.Bool
	cfg := routedConfig(func(s routedService) {
		dieOnError := func(sql string, dies func() bool) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if _, err := s.pool.Exec(r.Context(), sql); err != nil {
					if w.WriteHeader(http.StatusInternalServerError); dies() {
						_ = r.Context().Value(http.ServerContextKey).(*http.Server).Close()
					}
				}
			}
		}
		s.Handle("POST /always", dieOnError("insert into lists default values", func() bool { return true }))
		s.Handle("POST /once", dieOnError("insert into audit values ('x')", func() bool { return !diedOnce.Swap(true) }))
	}, send("POST /always", "POST /once"))
	cfg.Jobs, cfg.Budget.Runs = 1, 30
	r, _ := sweep(t, cfg)
	require.True(t, diedOnce.Load())
	require.Equal(t, []string{"POST /always"}, routesByFinding(r), r.String())
}

func TestAFindingStandsOnlyIfItWasConfirmedBeforeTheTokenExpired(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const confirmedAfter = 5 // the first sight, and four repetitions
	for validForErrors, want := range map[int32]int{confirmedAfter: 0, confirmedAfter + 1: 1} {
		t.Run(fmt.Sprint(validForErrors, " errors"), func(t *testing.T) {
			t.Parallel()
			var errs atomic.Int32
			cfg := routedConfig(func(s routedService) {
				s.HandleFunc("POST /lists", func(w http.ResponseWriter, r *http.Request) {
					if errs.Load() >= validForErrors {
						unauthorized(w, r)
						return
					}
					var id string
					if err := s.pool.QueryRow(context.Background(), "insert into lists default values returning 'done'").Scan(&id); err != nil {
						errs.Add(1)
					}
					fmt.Fprint(w, id)
				})
			}, func(c *apiClient) { c.send("POST /lists", "abcdefgh12345678") })
			cfg.Timeout = time.Second // shorter than the wait for a late write, which is no hang
			r, err := explore.Run(t.Context(), cfg)
			if want == 0 {
				require.ErrorContains(t, err, "credentials have probably expired")
				return
			}
			require.NoError(t, err)
			require.Len(t, r.Findings, want)
			require.Equal(t, report.WrongResult, r.Finding.Kind)
			require.Contains(t, routeOf(t, r, "POST /lists").NotExplored[0], "credentials have probably expired")
		})
	}
}
