package explore_test

import (
	"fmt"
	"slices"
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
	require.Equal(t, "v4 race: POST /a; damages notes.text, users.points", races[0].ID)

	cfg.Replay = races[0].Token
	replayed, _ := sweep(t, cfg)
	require.Equal(t, races[0].Title, replayed.Finding.Title)
	require.Equal(t, races[0].ID, replayed.Finding.ID)
}

func TestARaceKeepsTheDamageOfEachOrder(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := twoCopies(slices.Concat(losesPoints, losesName, stepList{"say done"})...)
	cfg.KeepGoing = true
	r, _ := sweep(t, cfg)
	require.Len(t, r.Findings, 1, r.String())
	require.Equal(t, []string{"users.name", "users.points"}, r.Finding.Columns, r.String())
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
