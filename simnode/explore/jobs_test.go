package explore_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// outline is a report without the times in its rows.
func outline(r *report.Report) string {
	text := fmt.Sprintln(r.Summary(), r.Faults, r.Notes)
	for _, f := range r.Findings {
		text += fmt.Sprintln(f.Kind, f.Token)
	}
	return text
}

func TestJobsDoNotChangeTheReport(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	locked := readThenWrite(" for update")
	printURL := func(_ context.Context, c explore.Copy) (string, error) { return c.URL, nil }
	for _, c := range []struct {
		name     string
		cfg      explore.Config
		programs []explore.Program
		long     bool
	}{
		{name: "written twice", programs: []explore.Program{twice(debit(1))}},
		{name: "budget", cfg: explore.Config{Budget: explore.Budget{Runs: 17}}, programs: []explore.Program{locked, locked}},
		{name: "result with the job's own port", programs: []explore.Program{sequentially(twice(script("delete from accounts")), printURL)}},
		{name: "lost update", programs: []explore.Program{readThenWrite(""), readThenWrite("")}, long: true},
		{name: "lost write", programs: []explore.Program{sequentially(debit(2), bestEffortLog)}, long: true},
		{name: "crash", programs: []explore.Program{debit(1), mapError(debit(2), explore.Crash)}, long: true},
		{name: "half done", cfg: explore.Config{AllOrNothing: true}, programs: []explore.Program{script(withdraw, logEntry)}, long: true},
		{name: "complete", programs: []explore.Program{debit(1), debit(1)}, long: true},
		{name: "three copies", cfg: explore.Config{Budget: explore.Budget{Runs: 60}}, programs: []explore.Program{locked, debit(1), debit(2)}, long: true},
		{
			name: "keep going", cfg: explore.Config{KeepGoing: true, Budget: explore.Budget{Runs: 60}}, long: true,
			programs: []explore.Program{sequentially(bestEffortLog, twice(debit(1))), readThenWrite("")},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long {
				longtest.SkipBelow(t, longtest.Long)
			}
			want := outline(run(t, c.cfg, c.programs...))
			for _, c.cfg.Jobs = range []int{2, 5} {
				require.Equal(t, want, outline(run(t, c.cfg, c.programs...)), "%d jobs", c.cfg.Jobs)
			}
		})
	}
}

func TestJobsHaveTheirOwnServices(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	serve := func(ctx context.Context, c explore.Copy) error {
		server := &http.Server{Addr: strings.TrimPrefix(c.ServiceURL, "http://"), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if _, err := debit(1)(ctx, c); err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})}
		context.AfterFunc(ctx, func() { _ = server.Close() })
		return server.ListenAndServe()
	}
	request := func(ctx context.Context, c explore.Copy) (string, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.ServiceURL, nil)
		if err != nil {
			return "", err
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return "", err
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode == http.StatusOK {
			return "", err
		}
		return "", errors.New(resp.Status)
	}
	cfg := explore.Config{Service: serve, Retry: true, KeepGoing: true, Budget: explore.Budget{Runs: 20}}
	want := run(t, cfg, request)
	require.Equal(t, []report.Kind{report.WrittenTwice}, kindsOf(want), "%v", want)
	cfg.Jobs = 3
	require.Equal(t, outline(want), outline(run(t, cfg, request)))

	once := run(t, explore.Config{Service: serve, Replay: want.Finding.Token, Once: true}, request)
	require.Len(t, once.Steps, 4, "one request: %v", once)
}

func TestJobsRunInParallel(t *testing.T) {
	var mu sync.Mutex
	// The first group of three has the warm-ups, and the second has only plans of the search.
	searching, started, groups := false, 0, []chan struct{}{make(chan struct{}), make(chan struct{})}
	barrier := func(ctx context.Context, _ explore.Copy) (string, error) {
		mu.Lock()
		var allStarted chan struct{}
		if searching && started < 3*len(groups) {
			allStarted = groups[started/3]
			if started++; started%3 == 0 {
				close(allStarted)
			}
		}
		mu.Unlock()
		if allStarted != nil {
			select {
			case <-allStarted:
			case <-ctx.Done():
			}
		}
		return "", nil
	}
	cleanRuns := 0
	run(t, explore.Config{Progress: func(p explore.Progress) {
		if p.Phase == "the clean run" {
			cleanRuns = p.Runs
		}
	}}, script(withdraw))
	r := run(t, explore.Config{Jobs: 3, Progress: func(p explore.Progress) {
		mu.Lock()
		defer mu.Unlock()
		searching = p.Runs >= cleanRuns
	}}, sequentially(barrier, script(withdraw)))
	require.Equal(t, report.Complete, r.End, "%v", r)
	require.Empty(t, r.Notes)
}

func TestJobThatCannotRunIsLeftOut(t *testing.T) {
	var firstURL sync.Once
	var url string
	exclusive := func(_ context.Context, c explore.Copy) (string, error) {
		if firstURL.Do(func() { url = c.URL }); c.URL != url {
			return "", errors.New("address already in use")
		}
		return "", nil
	}
	r := run(t, explore.Config{Jobs: 2}, sequentially(exclusive, script(withdraw)))
	require.Equal(t, report.Complete, r.End)
	require.Contains(t, fmt.Sprint(r.Notes), "address already in use")
}
