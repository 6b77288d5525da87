package collection_test

import (
	"cmp"
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// A program that forgets a rollback never releases its connection, and pgx's pool waits for that for ever.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/jackc/pgx/v5/pgxpool.(*Pool).Close"),
		goleak.IgnoreAnyFunction("github.com/anywriter/anywriter/simnode/simtest.waitForPools.func1"))
}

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
		longtest.Skip(t)
	}
	b.with.Schema = shop
	t.Run("found", func(t *testing.T) {
		with := b.with
		with.Timeout = b.timeout
		found := finds(t, with, b.kind, b.form(false)...)
		require.Equal(t, [2]int{b.faults, b.switches}, [2]int{found.Faults, found.Switches}, "faults and switches")
	})
	t.Run("fixed", func(t *testing.T) {
		longtest.Skip(t) // a search that finds nothing has to run to its end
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

// finds requires an anomaly of the given kind, and that its token shows it again.
func finds(t *testing.T, e simtest.Explorer, kind report.Kind, fns ...simtest.Func) *report.Finding {
	t.Helper()
	first := e.Report(t, fns...)
	t.Log(first)
	require.NotNil(t, first.Finding, "a miss")
	require.Equal(t, kind, first.Finding.Kind)

	e.Replay = first.Finding.Token
	again := e.Report(t, fns...)
	require.NotNil(t, again.Finding, "the replay:\n%s", again)
	require.Equal(t, kind, again.Finding.Kind, "the replay:\n%s", again)
	require.Equal(t, report.Replayed, again.End)
	return first.Finding
}

// findsNothing requires a search without a finding, which is complete unless e has a budget.
func findsNothing(t *testing.T, e simtest.Explorer, fns ...simtest.Func) {
	t.Helper()
	r := e.Report(t, fns...)
	t.Log(r)
	require.Nil(t, r.Finding, "a false alarm")
	if e.Budget == (explore.Budget{}) {
		require.Equal(t, report.Complete, r.End)
	}
	require.Positive(t, r.Faults)
}
