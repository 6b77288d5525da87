package explore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The statements of a transfer. debitUser and creditUser have one shape, as with an ORM.
const (
	debitUser    = "update users set points = points + '-10' where id = 1"
	creditUser   = "update users set points = points + '10' where id = 2"
	creditWallet = "update wallets set credit = credit + 10 where owner = 2"
	setUsed      = "update users set used = true where id = 1"
	insertNote   = "insert into notes values ('transfer')"
	insertMember = "insert into members (owner) values (1)"
)

// withSQL adds statements to the schema.
func withSQL(cfg explore.Config, sql string) explore.Config {
	first := cfg.Init
	cfg.Init = func(ctx context.Context, url string) error {
		return errors.Join(first(ctx, url), execSQL(ctx, url, sql))
	}
	return cfg
}

func transferAPI(steps ...string) explore.Config {
	cfg := api(route{pattern: "POST /transfer", steps: slices.Concat(steps, stepList{"say done"})})
	cfg.Budget.Runs = 90
	return withSQL(cfg, "insert into users (id) values (2); insert into wallets values (2)")
}

func TestABaselineAcceptsAFaultOnlyIfItDamagesNothingNew(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, test := range map[string]struct {
		before, after stepList
		// newDamage is "" if the baseline accepts all findings.
		newDamage string
	}{
		"the error of the main update is ignored too": {
			stepList{"try " + setUsed, debitUser}, stepList{"try " + setUsed, "try " + debitUser}, "users.points",
		},
		"the main update is retried too": {
			stepList{"retry update users set name = name || 'n'"}, stepList{"retry update users set name = name || 'n', points = points - 1"}, "users.points",
		},
		"a transaction between two writes is removed": {
			stepList{insertNote, "begin", debitUser, creditUser, "commit", insertMember}, stepList{insertNote, debitUser, creditUser, insertMember}, "commit#4",
		},
		"a transaction of two tables is removed": {
			stepList{"begin", debitUser, creditWallet, "commit", insertNote}, stepList{debitUser, creditWallet, insertNote}, "commit#3",
		},
		"an open transaction writes more": {
			stepList{insertNote, "begin", setUsed}, stepList{insertNote, "begin", creditWallet, setUsed}, "wallets",
		},
		"a transaction is added": {
			before: stepList{insertNote, debitUser, creditUser}, after: stepList{insertNote, "begin", debitUser, creditUser, "commit"},
		},
		"a loop is longer, and a log is added": {
			before: stepList{insertNote, insertNote}, after: stepList{insertNote, insertNote, insertNote, "insert into audit_log values ('transfer')"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			before, _ := sweep(t, transferAPI(test.before...))
			cfg := transferAPI(test.after...)
			cfg.BaselineReports = []*report.Report{before}
			r, findings := sweep(t, cfg)
			if test.newDamage == "" {
				require.Empty(t, findings, r.String())
				require.NotEmpty(t, r.Accepted)
				return
			}
			require.NotEmpty(t, findings, r.String())
			require.Contains(t, r.Finding.Title, "(damage that the baseline doesn't accept: "+test.newDamage+")")
		})
	}
}

func TestNoAcceptedFindingHidesARemovedTransaction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The writes are safe to repeat, so that no retry shows them as half done.
	const debit, credit = "update users set points = 90", "update wallets set credit = 10"
	for accepted, test := range map[string]struct {
		// firstStep begins each route. With otherRoutes, the accepted ID has no route.
		firstStep         string
		otherRoutes, runs int
		change            func(*explore.Config)
	}{
		"crash: after a lost connection": {"undo exit", 1, 40, func(*explore.Config) {}},
		"hang: POST /transfer":           {"undo hang", 0, 12, func(cfg *explore.Config) { cfg.Timeout = time.Second }},
		"half done: only in notes":       {insertNote, 7, 50, func(cfg *explore.Config) { cfg.AllOrNothing = true }},
		"invariant: POST /transfer": {setUsed, 0, 20, func(cfg *explore.Config) {
			cfg.Invariant = func(ctx context.Context, url string) error {
				return execSQL(ctx, url, "select 1 / (used = (credit > 0) and points + credit = 100)::int from users, wallets")
			}
		}},
	} {
		t.Run(accepted, func(t *testing.T) {
			t.Parallel()
			config := func(transfer ...string) explore.Config {
				routes := []route{{pattern: "POST /transfer", steps: slices.Concat(stepList{test.firstStep}, transfer)}}
				for _, name := range "abcdefg"[:test.otherRoutes] {
					rename := fmt.Sprintf("update users set name = '%c'", name)
					routes = append(routes, route{pattern: "POST /" + string(name), steps: stepList{test.firstStep, rename}})
				}
				cfg := withSQL(api(routes...), "insert into wallets values (2)")
				cfg.Budget.Runs = test.runs
				return with(cfg, test.change)
			}
			before, _ := sweep(t, config("begin", debit, credit, "commit"))
			require.Contains(t, fmt.Sprint(before.IDs()), "v10 "+accepted)
			cfg := config(debit, credit)
			cfg.BaselineReports = []*report.Report{before}
			r, findings := sweep(t, cfg)
			require.Len(t, findings, 1, r.String())
			require.Equal(t, []string{"POST /transfer"}, r.Finding.Routes())
			require.Contains(t, r.Finding.Title, "(damage that the baseline doesn't accept: commit#")
		})
	}
}

func TestDamageDependsNeitherOnTheClockNorOnTheServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, change := range map[string]func(*testing.T, *explore.Config){
		"with jobs": func(_ *testing.T, cfg *explore.Config) { cfg.Jobs = 2 },
		"on PostgreSQL": func(t *testing.T, cfg *explore.Config) {
			cfg.Postgres = pgtest.Start(t, pgtest.Options{}).DSN()
			cfg.Budget.Runs = 130 // a server reports no keys, so more orders come before the retries
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := transferAPI("insert into notes values ('{ms}')", "try "+debitUser, "update users set seen_at = date_trunc('second', now())", creditWallet)
			cfg = withSQL(cfg, "update users set seen_at = now() - interval '90 seconds'")
			change(t, &cfg)
			r, _ := sweep(t, cfg)
			require.ElementsMatch(t, []string{
				"v10 ignored error: POST /transfer: update users; damages users.points",
				"v10 half done: POST /transfer; damages commit#2, commit#3, notes, users, wallets",
			}, r.IDs(), r.String())
		})
	}
}

func TestANoteListsTheAcceptedBugsThatAreFixed(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	config := func(write string, others ...route) explore.Config {
		cfg := api(append(others, route{pattern: "POST /a", steps: stepList{write}}, route{pattern: "POST /b", steps: stepList{"try " + insertNote}})...)
		cfg.Budget = explore.Budget{}
		return cfg
	}
	before, _ := sweep(t, config("try "+debitUser))
	note := []string{"The search no longer finds these entries of the baseline. Write it again, so that they can't return: " +
		`"v10 ignored error: POST /a: update users; damages users.points".`}
	for name, test := range map[string]struct {
		cfg  explore.Config
		want []string
	}{
		"fixed":                        {config(debitUser), note},
		"another route isn't explored": {config(debitUser, route{pattern: "POST /c", steps: stepList{"need select false from users"}}), note},
		"the budget runs out":          {with(config(debitUser), func(cfg *explore.Config) { cfg.Budget.Runs = 12 }), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.cfg.BaselineReports = []*report.Report{before}
			r, findings := sweep(t, test.cfg)
			require.Empty(t, findings)
			require.Equal(t, test.want, r.Notes)
		})
	}
}

// notesAPI has a route with a bug. Only a fault after that finding, and after the first round, makes it add a note.
func notesAPI() explore.Config {
	cfg := api(route{pattern: "POST /a", steps: stepList{setUsed, debitUser, "try select name from users", "undo " + insertNote, "select id from jobs where done"}})
	cfg.Ignore = []string{"notes"}
	cfg.Budget.Runs = 40
	return cfg
}

const appendOnlyNotes = `
create function refuse() returns trigger language plpgsql as $$ begin raise exception 'notes are kept'; end $$;
create trigger append_only before delete on notes for each row execute function refuse();
alter table notes enable always trigger append_only`

func TestAFailedResetIsLostCoverage(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	before, _ := sweep(t, notesAPI())
	cfg := withSQL(notesAPI(), appendOnlyNotes)
	cfg.BaselineReports = []*report.Report{before}
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "the baseline has explored more")
	require.Regexp(t, "POST /a: resetting the database.*ENABLE ALWAYS.*append_only on notes", err.Error())
	require.ErrorContains(t, err, "\nTriggers with ENABLE ALWAYS", "a note names them, whether or not a reset fails")
}

// releasedAPIs has the APIs for which release cbc3b65e has written the reports in testdata.
func releasedAPIs() map[string]explore.Config {
	return map[string]explore.Config{
		"profile":  profileAPI(false, "name=bea", "name=cleo", "city=oslo"),
		"transfer": transferAPI(slices.Concat(stepList{"try " + setUsed, insertNote}, losesName)...),
		"notes":    notesAPI(),
	}
}

func releasedBaseline(t *testing.T, name string) *report.Report {
	t.Helper()
	text, err := os.ReadFile("testdata/baseline-v4-" + name + ".json")
	require.NoError(t, err)
	r, err := report.Parse(text)
	require.NoError(t, err)
	return r
}

// baselineOfVersion7 reads a report that release 63eddffb has written.
func baselineOfVersion7(t *testing.T, name string) *report.Report {
	text, err := os.ReadFile("testdata/baseline-v7-" + name + ".json")
	require.NoError(t, err)
	old, err := report.Parse(text)
	require.NoError(t, err)
	return old
}

func TestABaselineOfVersion4KeepsItsStatus(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	apis := releasedAPIs()
	for name, test := range map[string]struct {
		baseline                     string
		cfg                          explore.Config
		findings, accepted, advisory int
		note                         string
	}{
		"its findings":          {baseline: "transfer", cfg: apis["transfer"], accepted: 3, note: "makes it stricter"},
		"a race damages more":   {baseline: "transfer", cfg: transferAPI(losesPoints...), findings: 1},
		"a pair that is new":    {baseline: "profile", cfg: apis["profile"], advisory: 1},
		"a pair that isn't new": {baseline: "profile", cfg: profileAPI(false, "city=oslo", "name=bea"), findings: 1},
		"a failed reset":        {baseline: "notes", cfg: withSQL(apis["notes"], appendOnlyNotes), accepted: 1, note: "POST /a: resetting the database"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test.cfg.BaselineReports = []*report.Report{releasedBaseline(t, test.baseline)}
			r, findings := sweep(t, test.cfg)
			require.Len(t, findings, test.findings, r.String())
			require.Len(t, r.Accepted, test.accepted, r.String())
			require.Len(t, r.Advisory, test.advisory, r.String())
			require.Contains(t, fmt.Sprint(r.Notes), test.note)
			require.False(t, r.KeyOrder)
		})
	}
}

func TestTheTokensOfABaselineOfVersion4Replay(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := releasedAPIs()["transfer"]
	for _, e := range releasedBaseline(t, "transfer").Effects() {
		cfg.Replay = e.Token
		r, _ := sweep(t, cfg)
		require.NotNil(t, r.Finding, e.Token)
		require.Equal(t, e.Title, r.Finding.Title)
	}
}
