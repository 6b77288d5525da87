package explore_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// shop is a webApp whose cookie has the path of the request.
func shop(careless ...string) webApp { return webApp{returnTo: strings.Clone, careless: careless} }

// notesOfSharedIDs returns the notes about a hidden ID that accepts findings of several routes.
func notesOfSharedIDs(r *report.Report) []string {
	return slices.DeleteFunc(slices.Clone(r.Notes), func(note string) bool { return !strings.Contains(note, "accepts findings of") })
}

func TestAPathInACookieHidesNoNewBug(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	before, _ := sweep(t, shop("/checkout").config("/checkout"))
	cfg := shop("/checkout", "/preorder").config("/checkout", "/preorder")
	cfg.BaselineReports = []*report.Report{before}
	r, _ := sweep(t, cfg)
	require.Equal(t, []string{"POST /preorder"}, markedRoutes(t, r), r.String())
	require.NotNil(t, r.Finding)
	require.NotEmpty(t, r.Accepted)
	require.Regexp(t, "^v10 .*: POST /checkout", before.Finding.ID)
	require.NotContains(t, r.String(), "(hidden)")
	require.Empty(t, notesOfSharedIDs(r))
}

func TestATokenInACookiesPathHidesOnlyItself(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const token = "qZxWvKpTm"
	r, _ := sweep(t, shop("/confirm/"+token).config("/confirm/"+token))
	require.Contains(t, r.Finding.ID, "POST /confirm/(hidden)")
	require.NotContains(t, r.String(), token)
}

// A cookie of one word may be a token, so today's IDs hide it too.
func TestANoteSaysThatAHiddenIDAcceptsSeveralRoutes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	app := webApp{returnTo: func(path string) string { return path[1:] }, careless: []string{"/checkout", "/preorder"}}
	before, _ := sweep(t, app.config("/checkout"))
	cfg := app.config("/checkout", "/preorder")
	cfg.Baseline = before.IDs()
	r, findings := sweep(t, cfg)
	require.Empty(t, findings)
	require.Regexp(t, `POST /\(hidden\).* accepts findings of 2 routes`, fmt.Sprint(notesOfSharedIDs(r)))
	require.NotContains(t, r.String(), "preorder")
}

// checkoutBaseline returns the report that release c8ebdc04 has written for shop("/checkout") with the paths
// /checkout and /cart.
func checkoutBaseline(t *testing.T) *report.Report {
	text, err := os.ReadFile("testdata/baseline-v6-checkout.json")
	require.NoError(t, err)
	old, err := report.Parse(text)
	require.NoError(t, err)
	require.Regexp(t, `^v6 .*: POST \(hidden\)`, old.Finding.ID)
	return old
}

func TestABaselineOfVersion6AcceptsItsHiddenRoute(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := checkoutBaseline(t)
	for name, test := range map[string]struct {
		careless []string
		onlyIDs  bool
		shared   string
	}{
		"a report":                {careless: []string{"/checkout"}},
		"its IDs":                 {careless: []string{"/checkout"}, onlyIDs: true},
		"a copied bug":            {careless: []string{"/checkout", "/preorder"}, shared: "2 routes: POST /checkout, POST /preorder"},
		"a copy in a short route": {careless: []string{"/checkout", "/cart"}, onlyIDs: true, shared: "2 routes: POST /cart, POST /checkout"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := shop(test.careless...).config("/checkout", "/cart", "/preorder")
			if cfg.BaselineReports = []*report.Report{old}; test.onlyIDs {
				cfg.Baseline, cfg.BaselineReports = old.IDs(), nil
			}
			r, findings := sweep(t, cfg)
			require.Empty(t, findings, r.String())
			require.NotEmpty(t, r.Accepted, r.String())
			require.NotContains(t, fmt.Sprint(r.Notes), "no longer", "no route or finding has gone")
			if test.shared == "" {
				require.Empty(t, notesOfSharedIDs(r))
				return
			}
			require.Len(t, notesOfSharedIDs(r), 1, r.String())
			require.Contains(t, r.String(), test.shared)
		})
	}
	t.Run("its token", func(t *testing.T) {
		t.Parallel()
		cfg := shop("/checkout").config("/checkout", "/cart")
		cfg.Replay = old.Finding.Token
		r, _ := sweep(t, cfg)
		require.Equal(t, old.Finding.Kind, r.Finding.Kind)
	})
}

func TestAnOddSegmentOfACookiesPathHidesNoNewBug(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for prefix, shown := range map[string]string{"/en-US": "/en-US", "/QZXWVK": "/(hidden)", "/shop/123": "/shop/123"} {
		t.Run(prefix[1:], func(t *testing.T) {
			t.Parallel()
			checkout, preorder := prefix+"/checkout", prefix+"/preorder"
			before, _ := sweep(t, shop(checkout).config(checkout))
			require.Contains(t, before.String(), "POST "+shown+"/checkout")
			cfg := shop(checkout, preorder).config(checkout, preorder)
			cfg.BaselineReports = []*report.Report{before}
			r, _ := sweep(t, cfg)
			require.NotNil(t, r.Finding, r.String())
			require.Contains(t, r.Finding.ID, "/preorder")
			require.NotEmpty(t, r.Accepted)
			require.NotContains(t, r.String(), "POST (hidden)")
			require.NotContains(t, r.String(), "QZXWVK")
		})
	}
}

// Version 6 hid the path of a cookie as a whole, and its segments in no other path.
func TestABaselineOfVersion6TellsOddSegmentsApart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const accepted, copied = "/i18n/preorder", "/l10n/preorder"
	toCheckout := func(path string) string { return strings.Replace(path, "preorder", "checkout", 1) }
	cfg := webApp{returnTo: toCheckout, careless: []string{accepted, copied}}.config(accepted, copied)
	for _, id := range checkoutBaseline(t).IDs() {
		cfg.Baseline = append(cfg.Baseline, strings.ReplaceAll(id, "(hidden)", accepted))
	}
	r, _ := sweep(t, cfg)
	require.NotEmpty(t, r.Accepted, r.String())
	require.NotNil(t, r.Finding, r.String())
}

const unlockPath = "/unlock/a7Kp2Qx9"

// shopWithURLs is a webApp whose cookie has the URL of the request.
func shopWithURLs(careless ...string) webApp {
	return webApp{returnTo: func(path string) string { return "https://shop.test" + path }, careless: careless}
}

func TestATokenInACookiesURLIsHidden(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, _ := sweep(t, shopWithURLs(unlockPath).config(unlockPath))
	require.Contains(t, r.Finding.ID, "POST /unlock/(hidden)")
	require.NotContains(t, r.String(), "a7Kp2Qx9")
}

// Release 63eddffb has written the report for shopWithURLs(unlockPath) with that path.
func TestABaselineOfVersion7AcceptsOnlyTheRouteWhoseTokenItPrints(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const other = "/unlock/z3Wm8Rt5"
	old := baselineOfVersion7(t, "unlock")
	require.Regexp(t, "^v7 .*: POST "+unlockPath, old.Finding.ID)
	for name, test := range map[string]struct {
		careless, paths []string
		accepted, found int
	}{
		"the same bug": {careless: []string{unlockPath}, paths: []string{unlockPath}, accepted: 1},
		"a copied bug": {careless: []string{unlockPath, other}, paths: []string{unlockPath, other}, accepted: 1, found: 1},
		"a fixed bug":  {paths: []string{unlockPath}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := shopWithURLs(test.careless...).config(test.paths...)
			cfg.BaselineReports, cfg.Budget.Runs = []*report.Report{old}, 0
			r, findings := sweep(t, cfg)
			require.Len(t, findings, test.found, r.String())
			require.Len(t, r.Accepted, test.accepted, r.String())
			require.Equal(t, test.accepted == 0, strings.Contains(fmt.Sprint(r.Notes), "no longer"), r.String())
			require.NotContains(t, r.String(), "a7Kp2Qx9")
		})
	}
}
