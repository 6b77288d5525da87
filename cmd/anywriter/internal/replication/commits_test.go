package replication

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

func TestNeededStandbys(t *testing.T) {
	for names, want := range map[string]int{"a": 1, "a, b": 1, "2, 3": 1, "*": 1, "2 (a, b)": 2, "FIRST 2 (a, b)": 2, " any 3(*)": 3, "any2": 1} {
		assert.Equal(t, want, sample{Names: names}.needed(), names)
	}
}

func TestListedStandbys(t *testing.T) {
	s := sample{Names: `FIRST 2 (node10, "A ""b", 7)`}
	for name, want := range map[string]bool{"NODE10": true, `a "b`: true, "7": true, "node1": false, "": false, "first": false, "2": false} {
		assert.Equal(t, want, s.lists(name), name)
	}
	assert.True(t, sample{Names: "any 1 (*)"}.lists(""))
}

// primary answers with a sample for the time since the first query. Its mark is 100.
func primary(at func(elapsed time.Duration) sample) Query {
	began := time.Now()
	return func(ctx context.Context, _, sql string, value any) error {
		switch s := at(time.Since(began)); sql {
		case isSynchronousSQL:
			*value.(*bool) = true
		case sampleSQL:
			*value.(*sample) = s
		default:
			*value.(*int64) = 100
		}
		return ctx.Err()
	}
}

var onePrimary = Cluster{Servers: []Server{{Addr: "p", GetsWrites: true}}}

func TestCommitsThatWait(t *testing.T) {
	seen := func(names string, flushed int64, standbys ...standby) sample {
		return sample{Names: names, Waits: true, SeesStandbys: true, Flushed: flushed, Standbys: standbys}
	}
	after := func(elapsed, d time.Duration) int64 { // a position that passes the mark after d
		if elapsed >= d {
			return 101
		}
		return 100
	}
	for name, c := range map[string]struct {
		at               func(time.Duration) sample
		problem, warning string
	}{
		"a slow standby": {at: func(e time.Duration) sample { return seen("a", 101, standby{"a", "sync", after(e, time.Second)}) }},
		"a primary that flushes late": {at: func(e time.Duration) sample {
			return seen("a", after(e, 5*time.Second), standby{"a", "sync", after(e, 6*time.Second)})
		}},
		"a quorum with a frozen member": {at: func(time.Duration) sample {
			return seen("any 1 (a, b)", 101, standby{"a", "quorum", 100}, standby{"b", "quorum", 101})
		}},
		"a spare that doesn't count yet": {problem: "a hasn't confirmed", at: func(time.Duration) sample {
			return seen("a, b", 101, standby{"a", "sync", 100}, standby{"b", "potential", 101})
		}},
		"always another commit that waits": {warning: "couldn't be checked", at: func(e time.Duration) sample {
			return sample{Names: "a", Waits: true, Standbys: []standby{{Name: "a"}}, Waiters: []string{e.String()}}
		}},
		"only a standby of another name": {problem: "needs 1, and has 0", at: func(time.Duration) sample {
			return sample{Names: "a", Waits: true, Standbys: []standby{{Name: "b"}}}
		}},
		"a primary that doesn't flush in time": {warning: "couldn't be checked", at: func(time.Duration) sample {
			return seen("a", 100, standby{"a", "sync", 100})
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			f := new(CommitWatcher).Await(ctx, primary(c.at), onePrimary)
			assertFinding(t, name, c.problem, f.Problems)
			assertFinding(t, name, c.warning, f.Warnings)
		})
	}
}

func assertFinding(t *testing.T, name, want string, got []Finding) {
	t.Helper()
	if want == "" {
		assert.Empty(t, got, name)
	} else if assert.Len(t, got, 1, name) {
		assert.Contains(t, got[0].What, want, name)
	}
}

// status --watch looks once for each report.
func TestSeriesOfLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		query := primary(func(e time.Duration) sample {
			if e >= 4*time.Second {
				return sample{Names: "a"}
			}
			return sample{Names: "a", Waiters: []string{"1"}}
		})
		var w CommitWatcher
		var problems []int
		for range 6 {
			f, _ := w.Look(t.Context(), query, onePrimary)
			problems = append(problems, len(f.Problems))
			virtualtime.Sleep(time.Second)
		}
		require.Equal(t, []int{0, 0, 1, 1, 0, 0}, problems)
	})
}
