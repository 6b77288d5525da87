package browser

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// connectionsPerHost is Chromium's limit for HTTP/1.1. All tabs share it.
const connectionsPerHost = 6

func TestAClickActsWithManyTabsOpen(t *testing.T) {
	p := openSimPage(t)
	for range connectionsPerHost - 1 {
		p.addTab()
		p.visit(p.sim.printed("page"))
		p.shows("#summary", "^3 of 3")
	}
	p.click(button("Kill node 2"))
	p.shows(field("node 2", "about"), "killed")
}

func TestAHiddenTabAsksForNothing(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	setHidden := func(hidden bool) {
		p.until(`{
			Object.defineProperty(document, "hidden", {value: %t, configurable: true});
			return document.dispatchEvent(new Event("visibilitychange"));
		}`, hidden)
	}
	setHidden(true)
	asked := len(p.requests)
	p.exec("select simnode.kill(2)")
	p.awaitFrames(4)
	require.LessOrEqual(t, len(p.requests), asked+1, "the browser may report the last request late")
	require.Regexp(t, "^3 of 3", p.eval(`$("#summary").textContent`))
	setHidden(false)
	p.shows("#summary", "^2 of 3")
	require.Empty(t, p.eval(`$("#alert").textContent`))
}
