package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func button(label string) string   { return fmt.Sprintf("button[aria-label=%q]", label) }
func field(of, name string) string { return fmt.Sprintf("[data-key=%q] [data-field=%q]", of, name) }

// leastContrast is the lowest contrast ratio of any text, as WCAG 2 defines it.
const leastContrast = `{
	const luminance = (color) => color.match(/[\d.]+/g).slice(0, 3).map((c) => c / 255)
		.map((c) => c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4)
		.reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0.05);
	const behind = (e, color = getComputedStyle(e).backgroundColor) => color.startsWith("rgba") ? behind(e.parentElement) : color;
	return Math.min(...[...document.querySelectorAll("body *")].map((e) => {
		const ratio = luminance(getComputedStyle(e).color) / luminance(behind(e));
		return Math.max(ratio, 1 / ratio);
	}));
}`

func TestSimulator(t *testing.T) {
	sim, b := start(t, "sim", "--port", "0", "--http"), openTab(t)
	url := sim.printed("page")
	b.visit(url)
	b.shows("#summary", "^3 of 3")
	b.click(button("Send traffic"))
	for _, name := range []string{"rate", "latency", "proposals", "for"} {
		b.shows(field("node 2", name), "[1-9]")
	}
	b.until(`$("#traffic path").getTotalLength() > 0 && $("#latency path").getTotalLength() > 0`)
	b.picture("well")

	b.click(button("Freeze node 2"))
	b.click(button("Stop storage 5"))
	b.shows(field("node 2", "state"), "Down")
	b.shows(field("node 2", "lag"), "[1-9]")
	b.shows(field("node 2", "connections"), `^\D+$`)
	b.shows(field("storage 5", "behind"), "[1-9]")
	b.shows("#events", "node 2 is Down and gets nothing")
	var backgrounds []any
	for _, scheme := range []string{"light", "dark"} {
		b.prefer(scheme)
		require.GreaterOrEqual(t, b.eval(leastContrast), 4.5, scheme)
		backgrounds = append(backgrounds, b.eval("getComputedStyle(document.body).backgroundColor"))
		b.picture(scheme)
	}
	require.NotEqual(t, backgrounds[0], backgrounds[1])
	b.click("#dark")
	b.until("getComputedStyle(document.body).backgroundColor == %q", backgrounds[0])
	b.click("#heal")
	b.shows("#summary", "^3 of 3")
	b.shows(field("storage 5", "state"), "running")

	b.click(button("Kill head 1"))
	b.shows(field("head 2", "role"), "leads")
	b.click(button("Replace storage 3"))
	b.click("#confirm")
	b.shows("#events", "refilled")
	b.click(button("Add node"))
	b.shows("#summary", "^4 of 4")
	b.click(button("Remove node 1"))
	b.click("#confirm")
	b.shows("#events", "node 1 has left")
	b.shows(field("node 4", "proposals"), "[1-9]")
	b.picture("changed")

	b.resize(320, 900)
	b.until("innerWidth == 320 && document.documentElement.scrollWidth <= 320")
	b.picture("narrow")
	origin, _, _ := strings.Cut(url, "#")
	require.NotEmpty(t, b.requests)
	for _, request := range b.requests {
		require.True(t, strings.HasPrefix(request, origin), request)
	}
	require.Empty(t, b.errors)
	require.NoError(t, sim.interrupt())
	b.shows("#summary", "Not connected")
}

func TestKeyboardAndScreenReader(t *testing.T) {
	b := openTab(t)
	b.visit(start(t, "sim", "--port", "0", "--http").printed("page"))
	b.shows("[role=status]", "^3 of 3")
	names := b.names()
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(names["button"]))), 5+3*8+3*3+6*4, "each has its own name")
	require.Len(t, names["region"], 7)
	require.Len(t, names["rowheader"], 3+6)
	require.Contains(t, strings.Join(names["image"], "\n"), "statements per second: node 1:")

	var reached []string
	for range names["button"] {
		b.press("Tab")
		if b.eval(`document.activeElement.matches("#statements div")`) == true { // it scrolls by keyboard
			b.press("Tab")
		}
		name := fmt.Sprint(b.eval(`$(":focus-visible").ariaLabel ?? document.activeElement.textContent`))
		if reached = append(reached, name); name == "Freeze node 3" {
			b.press("Enter")
			b.shows(field("node 3", "about"), "frozen")
			b.shows("[role=status]", "node 3 is Down")
			b.until(`document.activeElement.ariaLabel == "Thaw node 3"`) // the focus survives updates
			b.press("Enter")
			b.shows(field("node 3", "about"), "running")
			b.shows("#faults", "none is active")
		}
	}
	require.ElementsMatch(t, names["button"], reached)
}

func TestForeignPageCannotAct(t *testing.T) {
	url, b := start(t, "sim", "--port", "0", "--http").printed("page"), openTab(t)
	origin, token, _ := strings.Cut(url, "#")
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<p>foreign") }))
	defer foreign.Close()
	b.visit(foreign.URL)
	b.shows("p", "foreign")
	stop := func(storage int) {
		b.until(`fetch("%sswitch?of=storage+%d&name=Stop&on=true&token=%s", {method: "POST", mode: "no-cors"}).then(() => true)`, origin, storage, token)
	}
	stop(1)
	b.visit(origin)
	b.shows("#alert", "token is missing")
	stop(2) // the same request from the page's own origin
	b.visit(url)
	b.shows(field("storage 2", "state"), "stopped")
	b.shows(field("storage 1", "state"), "running")
}

func TestStatusAndDemo(t *testing.T) {
	sim, b := start(t, "sim", "--port", "0"), openTab(t)
	status := start(t, "status", "--http", sim.printed("DSN"))
	b.visit(status.printed("page"))
	b.shows("#summary", "^3 of 3")
	b.shows("[data-field=connections]", "of 100")
	require.ElementsMatch(t, []string{"Pause view", "Dark"}, b.names()["button"])
	b.picture("status")

	b.visit(start(t, "status", "--http", sim.printed("DSN")+"&user=%3Ci%3Emarkup").printed("page"))
	b.shows(".note", "<i>markup") // the server's error quotes it
	require.NoError(t, status.interrupt())

	b.visit(start(t, "demo", "--duration", "10m", "--http").printed("page"))
	b.shows(field("node 1", "rate"), "[1-9]")
	b.click(button("Stop storage 1")) // a fault that the demo's schedule neither starts nor ends
	b.shows(field("storage 1", "state"), "stopped")
}
