package explore_test

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle/oracletest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// twins is a program whose difference a rule accepts, and the nearest program with a bug.
type twins struct {
	rule, name        string
	harmless, harmful explore.Config
	kind              report.Kind
}

const (
	addPoint  = "update users set points = points + 1"
	addNote   = "insert into notes values ('done')"
	addDays   = "update users set paid_until = paid_until + interval '30 days'"
	touch     = "update users set seen_at = now()"
	findTheme = "lack select theme from settings where owner = 1"
	takeJob   = "need select id from jobs where not done order by id limit 1 for update skip locked"
	finishJob = "update jobs set done = true where id = {v}"
	logOut    = "need delete from sessions where token = '0f8b2c6d41a97e35' returning 'ok'"

	takeFirstJob = "update jobs set done = true where id = 1 and not done returning id"
	invite       = "insert into invitations values ('{name}') on conflict do nothing"
)

// threeRoutes returns an API whose routes all begin with some steps.
func threeRoutes(steps ...string) explore.Config {
	return api(route{pattern: "POST /a", steps: steps}, route{pattern: "POST /b", steps: steps}, route{pattern: "POST /c", steps: steps})
}

func with(cfg explore.Config, change func(*explore.Config)) explore.Config {
	change(&cfg)
	return cfg
}

// inChangingOrder runs two steps, in the other order in the first run of an exploration.
func inChangingOrder(first, second string) explore.Config {
	var hasRun atomic.Bool
	cfg := programs(func(ctx context.Context, c explore.Copy) (string, error) {
		steps := stepList{first, second}
		if !hasRun.Swap(true) {
			slices.Reverse(steps)
		}
		_, a := steps[:1].program(false)(ctx, c)
		_, b := steps[1:].program(false)(ctx, c)
		return "", errors.Join(a, b)
	})
	load := cfg.Init
	cfg.Init = func(ctx context.Context, url string) error {
		hasRun.Store(false)
		return load(ctx, url)
	}
	return cfg
}

// besideFailure runs a script beside a copy that takes the first job.
func besideFailure(steps ...string) explore.Config {
	holder := stepList{"begin", takeJob, finishJob, "commit"}
	return with(programs(holder.program(false), stepList(steps).program(false)), func(cfg *explore.Config) { cfg.Budget.Runs = 200 })
}

// losingAfter returns an API whose requests check that a job is free, write, and then try to take the job.
func losingAfter(write, take string, queries ...string) explore.Config {
	return api(route{"POST /take", stepList{"need select id from jobs where id = 1 and not done", write, take}, queries})
}

// takeOrRespond returns a step whose result is a body if the first job is taken.
func takeOrRespond(body string) string {
	return "with taken as (" + takeFirstJob + `) select coalesce((select '{"data": {}}' from taken), '` + body + "')"
}

// onDSQL returns an API with one request, and only the table of users.
func onDSQL(steps ...string) explore.Config {
	cfg := api(route{pattern: "POST /a", steps: steps})
	cfg.DSQL, cfg.Init = true, func(ctx context.Context, url string) error {
		_, err := stepList{"create table users (id int primary key, points int)", "insert into users values (1, 100)"}.program(false)(ctx, explore.Copy{URL: url})
		return err
	}
	return cfg
}

func allTwins() []twins {
	signUp := func(insert string) explore.Config {
		ensure := stepList{findTheme, insert}
		return api(
			route{"POST /users", slices.Concat(stepList{"need insert into invitations values ('bob') on conflict do nothing returning name"}, ensure), []string{"name=dark"}},
			route{pattern: "GET /a", steps: ensure}, route{pattern: "GET /b", steps: ensure})
	}
	writer := route{pattern: "POST /notes", steps: stepList{addNote}}
	repeatable := route{pattern: "POST /a", steps: stepList{"update users set used = true", addNote}}
	keepOneJob := stepList{
		"need select count(*) > 1 from jobs where not done",
		"update jobs set done = true where id = {name} and (select count(*) from jobs where not done) > 1",
	}
	return []twins{
		{
			rule: "time of last use", name: "days that are added twice", kind: report.WrittenTwice,
			harmless: threeRoutes("try "+touch, addNote), harmful: threeRoutes("retry "+addDays, addNote),
		},
		{
			rule: "time of last use", name: "days that are lost", kind: report.LostWrite,
			harmless: api(writer, route{pattern: "GET /a", steps: stepList{"try update users set seen_at = now() + interval '30 days'"}}),
			harmful:  api(writer, route{pattern: "GET /a", steps: stepList{"try update users set seen_at = greatest(seen_at, now()) + interval '30 days'"}}),
		},
		{
			rule: "time of last use", name: "a time that the request gives", kind: report.LostWrite,
			harmless: api(writer, route{pattern: "GET /a", steps: stepList{"try update users set seen_at = date_trunc('second', now())"}}),
			harmful:  api(writer, route{pattern: "GET /a", steps: stepList{"try update users set seen_at = '2031-05-06 07:00'"}}),
		},
		{
			rule: "call after a failure", kind: report.WrittenTwice,
			harmless: alone("call /charges", "undo call /alerts", addPoint), harmful: alone("call /charges", "undo call /charges", addPoint),
		},
		{
			rule: "refund", kind: report.WrongAfterError,
			harmless: alone("call /charges", "undo call /refunds/{v}", "begin", addPoint, "rollback"),
			harmful:  alone("call /charges", "undo call /refunds/{v}", "undo call /refunds/{v}", "begin", addPoint, "rollback"),
		},
		{
			rule: "result of another moment", kind: report.NotSerial,
			harmless: twoCopies(addPoint, "select points from users"), harmful: twoCopies("select points from users", addPoint),
		},
		{
			rule: "same write twice", name: "a code for one use", kind: report.LostUpdate,
			harmless: twoCopies("need select id from users where not used", "update users set used = true", "say admitted"),
			harmful:  twoCopies("need select points from users where points >= 60", "update users set points = {v} - 60", "say admitted"),
		},
		{
			rule: "same write twice", name: "a soft delete with a Unix time", kind: report.LostUpdate,
			harmless: twoCopies("need select id from users where removed_millis = 0", "update users set removed_millis = {ms}"),
			harmful:  twoCopies("need select id from users where removed_millis = 0", "update users set removed_millis = {ms}", addPoint),
		},
		{
			rule: "same write twice", name: "a soft delete with a number as its flag", kind: report.LostUpdate,
			harmless: twoCopies("need select id from users where is_removed = 0", "update users set is_removed = 1"),
			harmful:  twoCopies("need select is_removed from users where is_removed < 1", "update users set is_removed = {v} + 1"),
		},
		{
			rule: "same write twice", name: "a soft delete that stores who has deleted", kind: report.NotSerial,
			harmless: api(route{"DELETE /user", stepList{"need select id from users where removed_at is null", "update users set removed_at = now(), name = '{name}'"}, []string{"name=bob", "name=eve"}}),
			harmful:  api(route{"POST /claim", stepList{"need select id from users where removed_at is null", "update users set removed_at = now(), name = '{name}'"}, []string{"name=bob", "name=eve"}}),
		},
		{
			rule: "same write twice", name: "a token for each", kind: report.NotSerial,
			harmless: twoCopies("need select id from users where not used", "update users set used = true"),
			harmful:  twoCopies("need select id from users where not used", "update users set used = true", "say {code}"),
		},
		{
			rule: "same write twice", name: "a deletion of another row that doesn't happen", kind: report.NotSerial,
			harmless: api(route{"DELETE /job", keepOneJob, []string{"name=1"}}), harmful: api(route{"DELETE /job", keepOneJob, []string{"name=1", "name=2"}}),
		},
		{
			rule: "open transaction that has only read", name: "a write", kind: report.OpenTransaction,
			harmless: programs(stepList{addPoint, "begin", "select points from users"}.program(true)),
			harmful:  programs(stepList{"begin", addPoint, "select points from users"}.program(true)),
		},
		{
			rule: "open transaction that has only read", name: "a leak after an error", kind: report.OpenTransaction,
			harmless: programs(stepList{"begin", "select points from users"}.program(true)),
			harmful:  programs(stepList{"begin", "select points from users", "commit"}.program(true)),
		},
		{
			rule: "open transaction that has only read", name: "a lock", kind: report.OpenTransaction,
			harmless: programs(stepList{"begin", "select points from users"}.program(true)),
			harmful:  programs(stepList{"begin", "select points from users for update"}.program(true)),
		},
		{
			rule: "stale read", kind: report.StaleRead,
			harmless: alone(addPoint, "select points from users"),
			harmful:  with(alone(addPoint, "select points from users"), func(cfg *explore.Config) { cfg.Lag = true }),
		},
		{
			rule: "commits in no fixed order", kind: report.WrittenTwice,
			harmless: inChangingOrder(addPoint, addNote), harmful: inChangingOrder("retry "+addPoint, addNote),
		},
		{
			rule: "skipped row", kind: report.LostUpdate,
			harmless: besideFailure("begin", takeJob, finishJob, "commit"),
			harmful:  twoCopies("begin", takeJob, finishJob, "select points from users", "update users set points = {v} + 1", "commit"),
		},
		{
			rule: "busy lock", kind: report.LostUpdate,
			harmless: twoCopies("need select pg_try_advisory_lock(1) as skip_it", "select points from users", "update users set points = {v} + 1"),
			harmful:  twoCopies("select points, pg_try_advisory_lock(1) as skip_it from users", "update users set points = {v} + 1"),
		},
		{
			rule: "refusal in other words", kind: report.FailedCheck,
			harmless: api(writer, route{pattern: "POST /a", steps: stepList{"try select name from users", "need select 1 from users where used"}}),
			harmful:  api(writer, route{pattern: "POST /a", steps: stepList{"say true", "try select used from users", "need select {v} from users"}}),
		},
		{
			rule: "row of defaults", name: "a chosen value", kind: report.LostWrite,
			harmless: alone(findTheme, "try insert into settings (owner) values (1)", addPoint),
			harmful:  alone(findTheme, "try insert into settings values (1, 'dark')", addPoint),
		},
		{
			rule: "row of defaults", name: "a row that isn't looked for", kind: report.LostWrite,
			harmless: alone("try insert into settings (owner) values (1) on conflict do nothing", addPoint),
			harmful:  alone("try insert into settings (owner) values (1)", addPoint),
		},
		{
			rule: "row of defaults", name: "a value from the request", kind: report.HalfDone,
			harmless: signUp("insert into settings values (1, 'blue')"), harmful: signUp("insert into settings values (1, '{name}')"),
		},
		{
			rule: "row of defaults", name: "a credit that three routes grant", kind: report.LostWrite,
			harmless: threeRoutes("try insert into settings (owner) values (1) on conflict do nothing", addNote),
			harmful:  threeRoutes("try insert into wallets values (1, 500) on conflict do nothing", addNote),
		},
		{
			rule: "row of defaults", name: "defaults that only the program has", kind: report.LostWrite,
			harmless: threeRoutes("lack select * from profiles where owner = 1", "try insert into profiles values (1, 'en', 20)", addNote, "say ok"),
			harmful:  threeRoutes("lack select * from wallets where owner = 1", "try insert into wallets values (1, 500)", addNote, "say ok"),
		},
		{
			rule: "row of defaults", name: "a ban", kind: report.LostWrite,
			harmless: threeRoutes("lack select * from hosts where owner = 1", "try insert into hosts values (1, false)", addNote, "say ok"),
			harmful:  threeRoutes("lack select * from hosts where owner = 1", "try insert into hosts values (1, true)", addNote, "say ok"),
		},
		{
			rule: "row of defaults", name: "a membership", kind: report.LostWrite,
			harmless: threeRoutes("try insert into profiles values (1, 'en', 20) on conflict do nothing", "select language from profiles", addNote, "say ok"),
			harmful:  threeRoutes("lack select * from members where owner = 7 and team = 8", "try insert into members (owner, team) values (7, 8)", addNote, "say ok"),
		},
		{
			rule: "response taken for a failure", kind: report.LostWrite,
			harmless: threeRoutes(`say {"ok": false}`, "try "+addNote+` returning '{"ok": true}'`),
			harmful:  threeRoutes(`say {"ok": true}`, "try "+addNote+` returning '{"ok": true}'`),
		},
		{
			rule: "lost session", kind: report.HalfDone,
			harmless: api(route{pattern: "POST /a", steps: stepList{logOut, "insert into sessions values ('another')"}}),
			harmful:  api(route{pattern: "POST /a", steps: stepList{logOut, addPoint}}),
		},
		{
			rule: "log of a failed request", kind: report.HalfDone,
			harmless: losingAfter("insert into audit_log values ('taken')", "need "+takeFirstJob, "name=bob"),
			harmful:  losingAfter(addNote, "need "+takeFirstJob, "name=bob"),
		},
		{
			rule: "part of a batch", kind: report.HalfDone,
			harmless: losingAfter(invite, takeOrRespond(`{"data": {"invite": true, "take": null}, "errors": [{"message": "taken"}]}`), "name=bob", "name=eve"),
			harmful:  losingAfter(invite, takeOrRespond(`{"data": null, "errors": [{"message": "taken"}]}`), "name=bob", "name=eve"),
		},
		{
			rule: "retry by the caller", kind: report.NotRetried,
			harmless: onDSQL("say false", "try "+addPoint+" returning true", "need select {v}"), harmful: onDSQL(addPoint),
		},
		{
			rule: "repeated request", name: "clients that retry", kind: report.WrittenTwice,
			harmless: api(repeatable), harmful: with(api(repeatable), func(cfg *explore.Config) { cfg.Retry = true }),
		},
		{
			rule: "repeated request", name: "a part of the work", kind: report.HalfDone,
			harmless: api(repeatable), harmful: api(route{pattern: "POST /a", steps: stepList{addNote, "update users set used = true"}}),
		},
	}
}

func explored(t *testing.T, cfg explore.Config) *report.Report {
	t.Helper()
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	return r
}

// listed returns the only line of a rule.
func listed(t *testing.T, r *report.Report, rule string) report.Harmless {
	t.Helper()
	lines := slices.DeleteFunc(slices.Clone(r.Harmless), func(h report.Harmless) bool { return h.Rule != rule })
	require.Len(t, lines, 1, "%v\n%+v", r, r.Harmless)
	return lines[0]
}

func TestEachExemptionHasTwins(t *testing.T) {
	for _, e := range oracle.Exemptions() {
		require.True(t, slices.ContainsFunc(allTwins(), func(pair twins) bool { return pair.rule == e.Name }), "%q has no harmless program with a harmful twin", e.Name)
	}
}

var update = flag.Bool("update", false, "store the runs of TestExemptions in the testdata of package oracle")

// path returns the file in which package oracle has the runs of the harmless or the harmful program.
func (pair twins) path(form string) string {
	name := strings.Join(strings.Fields(strings.ReplaceAll(pair.rule+" "+pair.name+" "+form, "'", "")), "-")
	return filepath.Join("internal", "oracle", "testdata", strings.ToLower(name)+".json")
}

// exploredAsStored explores a program. At depth long, its runs must get the verdicts of the stored runs.
// x has no searches yet.
func exploredAsStored(t *testing.T, cfg explore.Config, x *oracletest.Exploration, path string) *report.Report {
	t.Helper()
	if !*update && !longtest.AtLeast(t, longtest.Long) {
		return explored(t, cfg)
	}
	explore.RecordRuns(&cfg, x)
	r := explored(t, cfg)
	x.Compact()
	if cfg.DSQL { // all files share one schema
		x.DropSchema()
	}
	if *update {
		require.NoError(t, x.Write(path))
		return r
	}
	stored, err := oracletest.Read(path)
	require.NoError(t, err)
	require.Equal(t, stored.DecisiveVerdicts(), x.DecisiveVerdicts(), "%s is out of date: record it again with -update", path)
	return r
}

func TestEachTwinHasStoredRuns(t *testing.T) {
	var want []string
	for _, pair := range allTwins() {
		want = append(want, pair.path("harmless"), pair.path("harmful"))
	}
	stored, err := filepath.Glob(filepath.Join(filepath.Dir(want[0]), "*.json"))
	require.NoError(t, err)
	require.ElementsMatch(t, want, stored)
}

func TestExemptions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, pair := range allTwins() {
		t.Run(pair.rule+"/"+pair.name, func(t *testing.T) {
			if pair.harmless.EachRequest { // a sweep takes seconds, and package oracle judges its stored runs
				longtest.SkipBelow(t, longtest.Long)
			}
			t.Parallel()
			t.Run("harmless", func(t *testing.T) {
				r := exploredAsStored(t, pair.harmless, &oracletest.Exploration{Rule: pair.rule}, pair.path("harmless"))
				require.Nil(t, r.Finding, "%v", r)
				line := listed(t, r, pair.rule)
				t.Log(line.Line())

				replay := explored(t, with(pair.harmless, func(cfg *explore.Config) { cfg.Replay = line.Token }))
				require.Nil(t, replay.Finding, "%v", replay)
				require.NotEmpty(t, listed(t, replay, pair.rule).Steps)
			})
			t.Run("harmful", func(t *testing.T) {
				r := exploredAsStored(t, pair.harmful, &oracletest.Exploration{Rule: pair.rule, Kind: pair.kind}, pair.path("harmful"))
				require.NotNil(t, r.Finding, "%v", r)
				require.Equal(t, pair.kind, r.Finding.Kind, "%v", r)
			})
		})
	}
}

// One copy always fails at its last statement, so each run has a failure.
func TestAnAliasDoesNotExemptALostUpdate(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, alias := range []string{"ok", "skip_it"} {
		r := explored(t, twoCopies("select points, pg_try_advisory_xact_lock(1) as "+alias+" from users",
			"update users set points = {v} + 10 * {c}", "insert into sessions values ('first')"))
		require.NotNil(t, r.Finding, "%s: %v", alias, r)
		require.Equal(t, report.LostUpdate, r.Finding.Kind, "%v", r)
	}
}

func TestOpenReadsAreOneLineAndTheSearchGoesOn(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := api(
		route{pattern: "POST /a", steps: stepList{"begin", addNote, "commit", "begin", "select name from users"}},
		route{pattern: "POST /b", steps: stepList{"begin", addPoint, "try commit", "begin", "select id from jobs"}})
	cfg.Budget.Runs = 80
	r := explored(t, cfg)
	require.Equal(t, []string{"POST /a", "POST /b"}, listed(t, r, "open transaction that has only read").Routes, "%v", r)
	require.Len(t, r.Findings, 1, "%v", r)
	require.Equal(t, report.LostWrite, r.Finding.Kind, "%v", r)
}

// The clean run refuses the invitation, so only the other order shows that its code varies.
func TestARandomCodeOfAnotherOrderIsNoRace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	closing := stepList{"update users set used = true"}
	for name, code := range map[string]string{
		"letters":   "'{code}'",
		"digits":    "floor(100000 + random() * 900000)::text",
		"hex":       "substr(md5(random()::text), 1, 4)",
		"two parts": "upper(substr(md5(random()::text), 1, 3) || '-' || substr(md5(random()::text), 1, 3))",
	} {
		inviting := stepList{"begin", "need select not used from users for update", "insert into invitations values ('bob', " + code + ") returning code", "commit"}
		for kind, cfg := range map[string]explore.Config{
			"programs": programs(closing.program(false), inviting.program(false)),
			"requests": api(route{pattern: "POST /close", steps: closing}, route{pattern: "POST /invite", steps: inviting}),
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				r := explored(t, cfg)
				require.Nil(t, r.Finding, "%v", r)
				require.Greater(t, r.Orders, 1)
			})
		}
	}
}
