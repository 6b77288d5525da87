package explore_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The parts of a handler. Each has a race with itself.
var (
	losesPoints   = stepList{"select points from users", "update users set points = {v} + 1"}
	losesName     = stepList{"select name from users", "update users set name = '{v}n'"}
	losesDays     = stepList{"select paid_until::text from users", "update users set paid_until = '{v}'::timestamptz + interval '30 days'"}
	losesSeconds  = stepList{"select paid_until::text from users", "update users set paid_until = '{v}'::timestamptz + interval '100 seconds'"}
	addsMember    = stepList{"lack select id from members", "insert into members (owner) values (1)"}
	takesSnapshot = stepList{"select count(*) from notes", "insert into notes values ('version {v}')"}
)

// inOneTransaction returns an API with one request, whose only bugs are the races of its parts.
func inOneTransaction(parts ...stepList) explore.Config {
	steps := slices.Concat(stepList{"begin"}, slices.Concat(parts...), stepList{"commit", "say done"})
	cfg := api(route{pattern: "POST /a", steps: steps})
	cfg.Budget.Runs = 90
	return cfg
}

// snapshotAfter returns an API whose request stores a snapshot after a write. The order that is tried first
// damages only the snapshot, and each order that breaks the write damages the snapshot too.
func snapshotAfter(write stepList) explore.Config {
	steps := slices.Concat(write, stepList{
		"select points || ' ' || (select count(*) from members) || ' ' || (select count(*) from notes) from users",
		"insert into notes values ('{v}')", "say done",
	})
	cfg := api(route{pattern: "POST /a", steps: slices.Concat(stepList{"select count(*) from notes"}, steps)})
	cfg.Budget.Runs = 170
	return cfg
}

func racesOf(findings []*report.Finding) []*report.Finding {
	return slices.DeleteFunc(slices.Clone(findings), func(f *report.Finding) bool { return f.Faults > 0 })
}

func TestARaceShowsTheOrderThatDamagesMost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := snapshotAfter(losesPoints)
	r, _ := sweep(t, cfg)
	races := racesOf(r.Findings)
	require.Len(t, races, 1, r.String())
	require.Equal(t, []string{"notes.text", "users.points"}, races[0].Columns, r.String())
	require.Equal(t, "v10 race: POST /a; damages notes.text, users.points", races[0].ID)

	cfg.Replay = races[0].Token
	replayed, _ := sweep(t, cfg)
	require.Equal(t, races[0].Title, replayed.Finding.Title)
	require.Equal(t, races[0].ID, replayed.Finding.ID)
}

func TestARaceShowsAnOrderWithAllOfItsDamage(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := twoCopies(slices.Concat(losesPoints, losesName, stepList{"say done"})...)
	cfg.KeepGoing = true
	r, _ := sweep(t, cfg)
	require.Len(t, r.Findings, 1, r.String())
	require.Equal(t, []string{"users.name", "users.points"}, r.Finding.Columns, r.String())
}

func TestARaceKeepsTheDamageOfEachOrder(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The copies write the columns in opposite orders, so no order loses both updates.
	cfg := twoCopies(slices.Concat(losesPoints, losesName, stepList{"say done"})...)
	cfg.Programs[1] = slices.Concat(losesName, losesPoints, stepList{"say done"}).program(false)
	cfg.KeepGoing = true
	r, _ := sweep(t, cfg)
	require.Len(t, r.Findings, 1, r.String())
	require.Len(t, r.Finding.OtherDamage, 1, r.String())
	require.ElementsMatch(t, []string{"users.name", "users.points"}, slices.Concat(r.Finding.Columns, r.Finding.OtherDamage))
	require.Contains(t, r.String(), "In other orders, this race also damages: "+r.Finding.OtherDamage[0])
}

func TestATickOfTheClockInTheLastRunIsNoDamage(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The program writes an expiry in whole seconds. Its clock ticks once, after a number of starts.
	search := func(tick int64) (columns []string, starts int64) {
		var started atomic.Int64
		cfg := twoCopies(slices.Concat(losesPoints, stepList{"say done"})...)
		cfg.Programs[0] = func(ctx context.Context, c explore.Copy) (string, error) {
			expires := fmt.Sprintf("update users set paid_until = '2090-01-01 00:00:1%d'", min(started.Add(1)/tick, 1))
			return slices.Concat(losesPoints, stepList{expires, "say done"}).program(false)(ctx, c)
		}
		cfg.Replay, cfg.Jobs = "v6.a1b1", 1
		r, _ := sweep(t, cfg)
		require.NotNil(t, r.Finding)
		return r.Finding.Columns, started.Load()
	}
	_, last := search(math.MaxInt64)
	columns, _ := search(last)
	require.Equal(t, []string{"users.points"}, columns)
}

func TestABaselineAcceptsARaceOnlyIfItDamagesNothingNew(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		before, after []stepList
		// newDamage is "" if the baseline accepts the race.
		newDamage string
	}{
		"unchanged":           {[]stepList{takesSnapshot, addsMember}, []stepList{takesSnapshot, addsMember}, ""},
		"a part is fixed":     {[]stepList{takesSnapshot, addsMember}, []stepList{takesSnapshot}, ""},
		"a check-then-insert": {[]stepList{takesSnapshot}, []stepList{addsMember, takesSnapshot}, "members"},
		"lost seconds":        {[]stepList{takesSnapshot}, []stepList{takesSnapshot, losesSeconds}, "users.paid_until"},
		"days that are lost":  {[]stepList{takesSnapshot}, []stepList{takesSnapshot, losesDays}, "users.paid_until"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before, _ := sweep(t, inOneTransaction(test.before...))
			byReport, byIDs := inOneTransaction(test.after...), inOneTransaction(test.after...)
			byReport.BaselineReports, byIDs.Baseline = []*report.Report{before}, baselineOf(t, before)
			for _, cfg := range []explore.Config{byReport, byIDs} {
				r, findings := sweep(t, cfg)
				require.NotContains(t, fmt.Sprint(r.Notes), "stricter")
				if test.newDamage == "" {
					require.Empty(t, findings, r.String())
					require.NotEmpty(t, r.Accepted)
					continue
				}
				require.NotEmpty(t, findings, r.String())
				require.Regexp(t, " "+test.newDamage+"(,|$)", r.Finding.ID)
			}
		})
	}
}

func TestABaselineOfVersion3AcceptsARaceWhateverItDamages(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := snapshotAfter(losesPoints)
	cfg.Baseline = []string{"v3 race: POST /a: notes"}
	r, _ := sweep(t, cfg)
	require.Empty(t, racesOf(r.Findings), r.String())
	require.Len(t, r.Accepted, 1)
	require.Empty(t, r.Advisory)
	require.Contains(t, fmt.Sprint(r.Notes), "Writing it again makes it stricter")
}
