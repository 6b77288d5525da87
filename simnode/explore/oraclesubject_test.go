package explore_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestOtherDifferencesOfOneRuleHaveTheirOwnLines(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	refusing := stepList{"try select name from users", "need select 1 from users where used"}
	cfg := api(
		route{pattern: "POST /note", steps: stepList{addNote, "insert into notes (text) values ('more')"}}, route{pattern: "POST /point", steps: stepList{addPoint, "update users set is_removed = is_removed + 1"}},
		route{pattern: "POST /a", steps: refusing}, route{pattern: "POST /b", steps: refusing})
	cfg.Budget.Runs = 500
	r := explored(t, cfg)
	subjects := map[string][]string{}
	for _, h := range r.Harmless {
		subjects[h.Rule] = append(subjects[h.Rule], h.Subject)
	}
	require.ElementsMatch(t, []string{"notes", "users"}, subjects["repeated request"], "%v", r)
	require.ElementsMatch(t, []string{"POST /a", "POST /b"}, subjects["refusal in other words"], "%v", r)
}

func TestALearnedFailureIsOneLineForAllRoutes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r := explored(t, threeRoutes(`say {"ok": false}`, "try "+addNote+` returning '{"ok": true}'`))
	line := listed(t, r, "response taken for a failure")
	require.Equal(t, []string{"POST /a", "POST /b", "POST /c"}, line.Routes)
	require.Contains(t, line.Text, `the response is HTTP 200 {"ok": false}`)
}

func TestAChangedFlagBesideASuccessIsNoFailure(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	order := stepList{`say {"ok": true, "status": "paid", "firstOrder": false}`, "try " + addNote + ` returning '{"ok": true, "status": "paid", "firstOrder": true}'`}
	r := explored(t, api(route{pattern: "POST /order", steps: order}, route{pattern: "POST /point", steps: stepList{addPoint}}))
	require.Contains(t, r.String(), "no verdict")
}

func TestAResponseThatStillReportsSuccessIsNoFailure(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	subscribe := stepList{`say {"ok": true, "status": "already subscribed"}`, "try " + addNote + ` returning '{"ok": true, "status": "subscribed"}'`}
	r := explored(t, api(route{pattern: "POST /subscribe", steps: subscribe}, route{pattern: "POST /point", steps: stepList{addPoint}}))
	require.Contains(t, r.String(), "no verdict")
	require.Contains(t, r.String(), "already subscribed")
}
