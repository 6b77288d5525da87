package collection_test

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// A program that forgets a rollback never releases its connection, and pgx's pool waits for that for ever.
func TestMain(m *testing.M) {
	skipTutorial()
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/jackc/pgx/v5/pgxpool.(*Pool).Close"),
		goleak.IgnoreAnyFunction("github.com/anywriter/anywriter/simnode/simtest.waitForPools.func1"))
}

// sampleRuns is the budget for a correct program below depth long.
const sampleRuns = 12

// untimed is the default budget without its minute, which a busy machine could use up.
var untimed = explore.Budget{Runs: 2000}

var shop = simtest.Files(os.DirFS("testdata"), "shop.sql")

// bug is a program in two forms, and what the explorer must find in the wrong one.
type bug struct {
	name string
	run  func(ctx context.Context, c *simtest.Copy, fixed bool) (any, error)
	kind report.Kind
	// faults and switches are the fewest that show the bug.
	faults, switches int
	// copies is 1 if it is zero.
	copies int
	with   simtest.Explorer
	// needsOption is set if nothing may be found without the options of with.
	needsOption bool
	// timeout shortens the wait for a hang in the wrong form.
	timeout time.Duration
	long    bool
}

func (b bug) form(fixed bool) []simtest.Func {
	return copies(b.copies, func(ctx context.Context, c *simtest.Copy) (any, error) { return b.run(ctx, c, fixed) })
}

func (b bug) check(t *testing.T) {
	t.Parallel()
	if b.long {
		longtest.SkipBelow(t, longtest.Full)
	}
	b.with.Schema = cmp.Or(b.with.Schema, shop)
	t.Run("found", func(t *testing.T) {
		with := b.with
		with.Timeout = b.timeout
		found := shows(t, with, b.kind, b.form(false)...)
		require.Equal(t, [2]int{b.faults, b.switches}, [2]int{found.Faults, found.Switches}, "faults and switches")
	})
	t.Run("fixed", func(t *testing.T) {
		longtest.SkipBelow(t, longtest.Full)
		findsNothing(t, b.with, b.form(true)...)
	})
	if b.needsOption {
		t.Run("not requested", func(t *testing.T) { findsNothing(t, simtest.Explorer{Schema: shop}, b.form(false)...) })
	}
}

func checkBugs(t *testing.T, bugs []bug) {
	for _, b := range bugs {
		t.Run(b.name, b.check)
	}
}

func copies(n int, fn simtest.Func) []simtest.Func {
	return slices.Repeat([]simtest.Func{fn}, cmp.Or(n, 1))
}

// within returns the options for a search of at most so many runs; 0 means the default.
func within(runs int) simtest.Explorer {
	return simtest.Explorer{Schema: shop, Budget: explore.Budget{Runs: runs}}
}

// storedToken returns the test's token in testdata/tokens.txt. It is empty if there is none, and
// at depth long.
func storedToken(t *testing.T) string {
	t.Helper()
	if longtest.AtLeast(t, longtest.Long) {
		return ""
	}
	tokens, err := os.ReadFile("testdata/tokens.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(tokens)) {
		if token, found := strings.CutPrefix(line, t.Name()+" "); found {
			return strings.TrimSpace(token)
		}
	}
	return ""
}

// shows requires an anomaly of the given kind: in the run of the stored token, or else in a search.
func shows(t *testing.T, e simtest.Explorer, kind report.Kind, fns ...simtest.Func) *report.Finding {
	t.Helper()
	if token := storedToken(t); token != "" {
		return replays(t, e, token, kind, fns...)
	}
	found := finds(t, e, kind, fns...)
	logToken(t, found)
	return found
}

// logToken logs the line for testdata/tokens.txt.
func logToken(t *testing.T, found *report.Finding) { t.Logf("token: %s %s", t.Name(), found.Token) }

// finds requires an anomaly of the given kind, and that its token shows it again.
func finds(t *testing.T, e simtest.Explorer, kind report.Kind, fns ...simtest.Func) *report.Finding {
	t.Helper()
	e.Budget = cmp.Or(e.Budget, untimed)
	first := e.Report(t, fns...)
	t.Log(first)
	require.NotNil(t, first.Finding, "a miss")
	require.Equal(t, kind, first.Finding.Kind)
	replays(t, e, first.Finding.Token, kind, fns...)
	return first.Finding
}

// replays requires that the run of a token shows an anomaly of the given kind.
func replays(t *testing.T, e simtest.Explorer, token string, kind report.Kind, fns ...simtest.Func) *report.Finding {
	t.Helper()
	e.Replay = token
	r := e.Report(t, fns...)
	require.NotNil(t, r.Finding, "the replay of %s:\n%s", token, r)
	require.Equal(t, kind, r.Finding.Kind, "the replay of %s:\n%s", token, r)
	require.Equal(t, report.Replayed, r.End)
	return r.Finding
}

// gaps has the correct programs of which a search can't compare everything, by the names of their tests. Each
// value is the beginning of the note that says so.
var gaps = map[string]string{
	"TestWorkerWithoutAJobTableGetsANote/no_job":                     "No statement was recognised",
	"TestCorrectPrograms/whole_seconds_and_a_sleep_before_the_retry": "Numbers that differ",
	"TestCorrectPrograms/durations":                                  "Numbers that differ",
	"TestCorrectEffects/multipart,_gzip_and_binary_bodies":           "Binary bodies",
}

// requireEndAfterAllRuns checks the End of a search that has made all its runs.
func requireEndAfterAllRuns(t *testing.T, r *report.Report) {
	t.Helper()
	gap, hasGap := gaps[t.Name()]
	if !hasGap {
		require.Equal(t, report.Complete, r.End, "%q", r.Notes)
		return
	}
	require.Equal(t, report.Incomplete, r.End)
	require.True(t, slices.ContainsFunc(r.Notes, func(note string) bool { return strings.HasPrefix(note, gap) }), "%q", r.Notes)
}

// findsNothing requires a search without a finding, which makes all its runs unless e has a budget.
// Below depth long it makes only the first runs.
func findsNothing(t *testing.T, e simtest.Explorer, fns ...simtest.Func) {
	t.Helper()
	if !longtest.AtLeast(t, longtest.Long) {
		e.Budget = explore.Budget{Runs: sampleRuns}
	}
	e.Budget = cmp.Or(e.Budget, untimed)
	r := e.Report(t, fns...)
	t.Log(r)
	require.Nil(t, r.Finding, "a false alarm")
	if e.Budget == untimed {
		requireEndAfterAllRuns(t, r)
	}
	require.Positive(t, r.Faults)
}
