package dedup

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestWhatAnOlderIDAccepts(t *testing.T) {
	raceOf := func(table string, routes ...string) *Anomaly {
		return &Anomaly{kind: race, blame: blame{routes: routes, place: table, causeTable: table, tables: []string{table}}}
	}
	causedBy := func(kind report.Kind, key string) *Anomaly {
		return &Anomaly{kind: kind, blame: blame{routes: []string{"POST /a"}, cause: cause{key: key}}}
	}
	for _, test := range []struct {
		id      string
		anomaly *Anomaly
		want    bool
	}{
		{"race: POST /graphql: users", raceOf("users", "POST /graphql rename"), true},
		{"race: POST /graphql: users", raceOf("orders", "POST /graphql order"), false},
		{"v2 race: POST /graphql rename", raceOf("users", "POST /graphql other"), false},
		{"race: PUT /api/{id}/x/{id}: users", raceOf("users", "PUT /api/2.0/x/{id}"), true},
		{"race: PUT /api/{id}/x: users", raceOf("users", "PUT /api/all/x"), false},
		{"race: POST /a: users", raceOf("users", "POST /a", "POST /b"), true},
		{"race: POST /a and POST /b: users", raceOf("users", "POST /a"), false},
		{"half done: POST /a: users", raceOf("users", "POST /a"), false},
		{"race: only in log", causedBy(race, "race: only in log"), true},
		{"ignored error: insert into public.Log", causedBy(ignoredError, "ignored error: insert into log"), true},
		{"ignored error: insert into log", causedBy(ignoredError, "ignored error: insert into log2"), false},
		{"crash: after an error", causedBy(report.Crash, "crash: after an error"), true},
		{"panic: stack 0123abcd", causedBy(report.Panic, "crash: stack 0123abcd"), true},
		{"written twice: resent by the driver", causedBy(report.WrittenTwice, "written twice: "+driverResends), true},
		{"v2 race: POST /a: users", raceOf("users", "POST /a"), true},
		{"v2 race: POST /a and POST /b: users in POST /b", raceOf("users", "POST /a", "POST /b"), true},
		{"v2 race: POST /a: orders", raceOf("users", "POST /a"), false},
		{"v2 race: POST /a: orders", &Anomaly{kind: race, blame: blame{routes: []string{"POST /a"}, causeTable: "orders"}}, true},
		{"v2 half done: POST /a", causedBy(report.HalfDone, "half done: writes 0123abcd"), true},
		{"v4 half done: POST /a", faultOf("POST /a", "users").Anomaly, true},
		{"v5 half done: POST /a", faultOf("POST /a", "users").Anomaly, false},
		{"v5 half done: POST /a; damages users", faultOf("POST /a").Anomaly, true},
		{"race", raceOf("users", "POST /a"), false},
	} {
		b := NewBaseline([]string{test.id}, nil, Recording{Hide: func(text string) string { return text }})
		require.Equal(t, test.want, b.accepts(Effect{Anomaly: test.anomaly, Finding: &report.Finding{}}, test.anomaly.blame.cause), "%s for %v", test.id, test.anomaly.blame)
	}
}

func TestTheVersionOfABaseline(t *testing.T) {
	empty := func(version int) *report.Report {
		if version > report.IDVersion {
			return &report.Report{IDVersion: report.IDVersion, BaselineVersion: version, Routes: make([]report.Route, 1)}
		}
		return &report.Report{IDVersion: version, Routes: make([]report.Route, 1)}
	}
	require.Equal(t, report.RulesVersion(), VersionOf(nil, nil))
	require.Equal(t, 1, VersionOf([]string{"v4 hang: POST /a", "race: POST /a: users"}, nil))
	for stated, want := range map[int]int{0: 2, 3: 3, 4: 4} {
		require.Equal(t, want, VersionOf(nil, []*report.Report{empty(4), empty(stated)}))
		require.Equal(t, want, VersionOf(empty(stated).IDs(), nil))
	}
}

func TestTheOrderOfKeysDoesNotAgeABaseline(t *testing.T) {
	r := report.Report{BaselineVersion: report.BaselineVersion, RulesVersion: 5, KeyOrder: true, Routes: make([]report.Route, 1)}
	require.Equal(t, 5, VersionOf(r.IDs(), nil))
	require.Equal(t, 4, VersionOf([]string{report.KeyOrderID}, nil), "the IDs of such a report of version 4")
}

// faultOf returns half-done work.
func faultOf(route string, damage ...string) Effect {
	return Effect{Anomaly: &Anomaly{kind: report.HalfDone, damage: damage, blame: blame{routes: []string{route}}}, Finding: &report.Finding{}}
}

func TestTheDamageOfAFaultIsNotThatOfARace(t *testing.T) {
	effects := []Effect{orderOf("POST /a", "a.x"), faultOf("POST /a", "b")}
	require.Same(t, &effects[0], RaceWorsenedBy(orderOf("POST /a", "b").Anomaly, effects))
	require.Nil(t, RaceWorsenedBy(faultOf("POST /a", "c").Anomaly, effects))
}

// orderOf returns an order of a race. Its title is its damage, and most routes add to the table log.
func orderOf(route string, damage ...string) Effect {
	a := &Anomaly{kind: race, damage: damage, blame: blame{routes: []string{route}, place: damage[0], cause: cause{key: route, route: route}}}
	if !slices.ContainsFunc(damage, func(name string) bool { return !strings.HasPrefix(name, "log") }) {
		a.blame.logs, a.blame.cause = []string{"log"}, cause{key: "race: only in log", route: route, isShared: true}
	}
	return Effect{Anomaly: a, Finding: &report.Finding{Title: strings.Join(damage, " ")}}
}

func TestTheOrdersOfARace(t *testing.T) {
	effects := []Effect{orderOf("POST /a", "log.m", "log.n")}
	for _, step := range []struct{ order, shown, other string }{
		{"a.x", "a.x", "log.m log.n"},
		{"a.y", "a.x", "a.y log.m log.n"},
		{"a.x a.y", "a.x a.y", "log.m log.n"},
	} {
		order := orderOf("POST /a", strings.Fields(step.order)...)
		RaceWorsenedBy(order.Anomaly, effects).AddOrder(order)
		require.Nil(t, RaceWorsenedBy(order.Anomaly, effects))
		require.Equal(t, report.Finding{Title: step.shown, OtherDamage: strings.Fields(step.other)}, *effects[0].Finding)
	}
	require.Equal(t, "v10 race: POST /a; damages a.x, a.y, log.m, log.n", effects[0].id())
}

func TestARaceInTheLogOfMostRoutesAcceptsNoOtherDamage(t *testing.T) {
	baselineOf := func(ids ...string) *Baseline { return NewBaseline(ids, nil, Recording{Hide: strings.Clone}) }
	var r report.Report
	Group(&r, []Effect{orderOf("POST /a", "log.n"), orderOf("POST /b", "log.n")}, baselineOf())
	b := baselineOf(r.IDs()...)
	require.True(t, b.Accepts(orderOf("POST /new", "log.n")))
	require.False(t, b.Accepts(orderOf("POST /a", "log")))

	worse := orderOf("POST /a", "log.n")
	worse.AddOrder(orderOf("POST /a", "users"))
	require.False(t, b.Accepts(worse))
	for _, id := range []string{"v3 race: only in log", "v3 race: POST /a: log.n", "v2 race: only in log"} {
		require.True(t, baselineOf(id).Accepts(worse), id)
	}
}

func TestARaceWithoutDamageIsAcceptedOnlyAtItsTable(t *testing.T) {
	raceAt := func(table string, laterDamage ...string) Effect {
		e := orderOf("POST /a", table)
		e.damage = nil
		if laterDamage != nil {
			e.AddOrder(orderOf("POST /a", laterDamage...))
		}
		return e
	}
	recording := Recording{Hide: strings.Clone}
	for _, accepted := range []Effect{raceAt("notes"), raceAt("notes", "history.n"), orderOf("POST /a", "notes", "history.n")} {
		var r report.Report
		Group(&r, []Effect{accepted}, NewBaseline(nil, nil, recording))
		byReport := NewBaseline(nil, []*report.Report{&r}, recording)
		for _, b := range []*Baseline{byReport, NewBaseline(r.IDs(), nil, recording)} {
			require.True(t, b.Accepts(accepted), r.IDs())
			require.True(t, b.Accepts(raceAt("notes")), r.IDs())
			require.False(t, b.Accepts(raceAt("users")), r.IDs())
			require.False(t, b.Accepts(raceAt("")), r.IDs())
			require.False(t, b.Accepts(raceAt("notes", "notes.new")), r.IDs())
		}
		require.False(t, byReport.Accepts(raceAt("users", "history.n")), r.IDs())
		require.True(t, NewBaseline([]string{r.Findings[0].ID}, nil, recording).Accepts(accepted), r.IDs())
	}
}

func TestATitleNamesTheDamageThatTheBaselineLacks(t *testing.T) {
	e := orderOf("POST /a", "a.x")
	e.AddOrder(orderOf("POST /a", "b.y"))
	for id, want := range map[string]string{
		"v4 race: POST /a; damages a.x": "a.x (damage that the baseline doesn't accept: b.y)",
		"v4 race: POST /b; damages a.x": "a.x",
	} {
		var r report.Report
		Group(&r, []Effect{e}, NewBaseline([]string{id}, nil, Recording{Hide: strings.Clone}))
		require.Equal(t, want, r.Findings[0].Title)
		require.Equal(t, want, r.Findings[0].Effects[0].Title)
	}
}

func TestTheUnusedEntriesOfABaseline(t *testing.T) {
	effects := []Effect{orderOf("POST /a", "users"), orderOf("POST /b", "log.n"), faultOf("POST /a", "orders")}
	b := NewBaseline([]string{
		"v5 race: POST /a; damages users", "v5 race: POST /a: users", "v5 race: only in log; damages log.n", "v4 race: POST /a; damages users",
		"v4 half done: POST /a", "v3 race: only in log", "v2 race: POST /a: users in POST /a", "half done: POST /a", "v4 no finding", report.KeyOrderID,
		"half done: POST /c", "v4 half done: POST /b", "v5 half done: POST /a; damages items, orders",
	}, nil, Recording{Hide: strings.Clone})
	want := []string{`"half done: POST /c"`, `"v4 half done: POST /b"`, `"v5 half done: POST /a; damages items, orders" (its damage to items)`}
	require.Equal(t, want, b.Unused(effects, func([]string) bool { return true }))
	require.Empty(t, b.Unused(effects, func([]string) bool { return false }))
}
