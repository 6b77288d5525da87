package browser

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// simPage is a simulator with the table t, and a tab that shows its page.
type simPage struct {
	*tab
	sim process
	// mayHang is set while a failing insert needn't get an error.
	mayHang bool
}

func openSimPage(t *testing.T) simPage {
	p := simPage{tab: openTab(t), sim: start(t, "sim", "--port", "0", "--http")}
	p.visit(p.sim.printed("page"))
	p.shows("#summary", "^3 of 3")
	p.exec("create table t (n int)")
	return p
}

// psql starts to run SQL on a node. The result waits until that has ended.
func (p simPage) psql(limit time.Duration, node int, sql string) (wait func() error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), limit)
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "psql", "-X", "-c", sql, p.sim.printed(fmt.Sprint("URL ", node)))
	cmd.Stderr = &stderr
	require.NoError(p.t, cmd.Start(), "install psql")
	return func() error {
		defer cancel()
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%w: %s", err, &stderr)
		}
		return nil
	}
}

func (p simPage) exec(sql string) {
	p.t.Helper()
	require.NoError(p.t, p.psql(patience, 1, sql)())
}

// awaitFrames lets the time of some frames pass, for a test of what must not happen. A busy machine can't fail such a test.
func (p simPage) awaitFrames(count int) {
	p.until("new Promise((resolve) => setTimeout(resolve, %d * 500, true))", count)
}

// hangingInsert is the time after which an insert counts as failed, if a fault lets it hang. It exceeds the
// time for which the page waits for a commit.
const hangingInsert = 2500 * time.Millisecond

// agreesWithInserts checks that an insert commits on just some nodes, such as "13", and that the headline says so.
func (p simPage) agreesWithInserts(writers string, faults int) {
	p.t.Helper()
	headline := fmt.Sprintf("^%d of 3 nodes take writes", len(writers))
	if writers == "" {
		headline = "^No write commits: ."
	}
	p.shows("#summary", headline)
	p.until(`$("#faults ul").children.length == %d && new RegExp(%q).test($("#summary").textContent)`, faults, headline)
	const insert = "insert into t values (1)"
	for node := 1; node <= 3; node++ { // the inserts run side by side
		switch {
		case strings.Contains(writers, strconv.Itoa(node)):
			wait := p.psql(patience, node, insert)
			defer func() { assert.NoError(p.t, wait(), "node %d", node) }()
		case p.mayHang:
			wait := p.psql(hangingInsert, node, insert)
			defer func() { assert.Error(p.t, wait(), "node %d", node) }()
		default:
			wait := p.psql(patience, node, insert)
			defer func() { assert.ErrorContains(p.t, wait(), "exit status", "node %d", node) }()
		}
	}
}

// offeredFault is a button that a test presses on one part after the other.
type offeredFault struct {
	button, part string
	// writers has the nodes that take writes after each click.
	writers []string
	// cause is a part of the headline after the last click.
	cause string
}

var offeredFaults = [][]offeredFault{{
	{"Kill", "node", []string{"23", ""}, "node 1, node 2: its process is killed"},
	{"Freeze", "node", []string{"23", ""}, "its process is frozen"},
	{"Isolate", "node", []string{"23", ""}, "it is isolated"},
	{"Partition", "node", []string{"23", ""}, "majority"},
}, {
	{"Slow", "node", []string{"123"}, ""},
	{"Read-only", "node", []string{"23", "3", ""}, "read_only"},
	{"Lag", "node", []string{"123"}, ""},
	{"Kill", "head", []string{"123", "123", ""}, "every head"},
	{"Freeze", "head", []string{"123", "123", ""}, "every head"},
	{"Isolate", "head", []string{"123", "123", ""}, "every head"},
	{"Stop", "storage", []string{"123", "123", ""}, "3 of 6 storage nodes"},
	{"Slow", "storage", []string{"123", "123", "123"}, ""},
	{"Lossy", "storage", []string{"123", "123", "123"}, ""},
}}

func TestHeadlineAgreesWithAnInsertUnderEachFault(t *testing.T) {
	tried := []any{"Remove node 1", "Replace storage 1"} // these are no faults that last
	for _, f := range slices.Concat(offeredFaults...) {
		tried = append(tried, f.button+" "+f.part+" 1")
	}
	for _, group := range offeredFaults {
		t.Run("from "+group[0].button, func(t *testing.T) {
			t.Parallel()
			p := openSimPage(t)
			require.ElementsMatch(t, tried, p.eval(`[...document.querySelectorAll('[data-key$=" 1"] button')].map((b) => b.ariaLabel)`))
			for _, f := range group {
				p.mayHang = f.part == "node" && (f.button == "Freeze" || f.button == "Isolate")
				for i, writers := range f.writers {
					label := fmt.Sprint(f.button, " ", f.part, " ", i+1)
					t.Log(label)
					p.click(button(label))
					p.agreesWithInserts(writers, i+1)
				}
				p.shows("#summary", f.cause)
				p.click("#heal")
				p.agreesWithInserts("123", 0)
			}
		})
	}
}

func TestAnOutageShowsEverywhere(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.click(button("Send traffic"))
	p.shows(field("node 1", "proposals"), "[1-9]")
	for storage := 1; storage <= 3; storage++ {
		p.click(button(fmt.Sprint("Stop storage ", storage)))
	}
	p.shows(field("node 2", "state"), "Can't commit")
	p.shows(field("node 2", "note"), "3 of 6 storage nodes")
	p.shows("#events", "no write commits: 3 of 6 storage nodes")
	p.picture("outage")
	p.click(button("Start storage 3"))
	p.shows("#events li", "writes commit again")
	require.Empty(t, p.errors)
}

func TestChartsShowFailedStatements(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.exec("select simnode.stop_az(1), simnode.stop_storage(3), simnode.stop_storage(4), simnode.stop_storage(5)")
	p.click(button("Send traffic"))
	p.shows("#traffic h2", "failed: [1-9]")
	p.until(`$("#traffic .failures").getBBox().height > 0`)
}

func TestFaultsBySQLAreShownAndHealed(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.exec("select simnode.partition(2)")
	p.exec("select simnode.fail('insert into t%', '53100', times => 0)")
	p.shows("#summary", "^2 of 3")
	p.click("#heal")
	p.agreesWithInserts("123", 0)

	p.exec("select simnode.fail('insert into t%', '53100', times => 0)")
	p.shows("#summary", "1 fault is active")
	require.ErrorContains(t, p.psql(patience, 1, "insert into t values (1)")(), "exit status")
	p.shows("#summary.bad", "^A fault fails statements")
	p.shows("#faults li", "53100")
	p.click("#faults button")
	p.agreesWithInserts("123", 0)

	// No state of a part shows this outage.
	for storage := 1; storage <= 3; storage++ {
		p.exec(fmt.Sprintf("select simnode.fail_storage(%d, 1)", storage))
	}
	p.agreesWithInserts("", 3)
}

func TestButtonsAndCardsNameTheState(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	for _, f := range []struct{ begin, end, state string }{{"Kill", "Restart", "killed"}, {"Freeze", "Thaw", "frozen"}, {"Isolate", "Reconnect", "isolated"}} {
		p.click(button(f.begin + " node 2"))
		p.shows(field("node 2", "state"), "Down")
		p.shows(field("node 2", "note"), f.state)
		p.shows(field("node 2", "about"), f.state)
		p.shows(button(f.end+" node 2"), "^"+f.end+"$")
		p.click(button(f.end + " node 2"))
		p.shows("#summary", "^3 of 3 nodes take writes$")
	}
}

func TestPermanentStepsNeedCare(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	progress := p.eval(`{
		const b = $('[aria-label="Add node"]');
		for (const detail of [1, 2]) b.dispatchEvent(new MouseEvent("click", {detail}));
		return b.textContent;
	}`)
	assert.Equal(t, "Adding…", progress)
	p.shows("#summary", "^4 of 4")
	p.until(`{
		$('[aria-label="Add node"]').dispatchEvent(new MouseEvent("click", {detail: 2})); // a slow double-click
		return true;
	}`)

	p.click(button("Remove node 1"))
	p.shows("dialog", "Remove node 1\\?")
	p.click("#cancel")
	p.click(button("Remove node 2"))
	p.click("#confirm")
	p.shows("#events", "node 2 has left")
	require.Equal(t, []any{"node 1", "node 3", "node 4"}, p.eval(`[...$("#nodes").children].map((card) => card.dataset.key)`))
}

func TestNothingIsOutOfSightInANarrowWindow(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	require.Error(t, p.psql(patience, 1, "select n, n + 1, n + 2 from a_table_that_does_not_exist where n > 0")())
	p.shows("#statements tbody", "42P01")
	p.click(button("Isolate head 2"))
	p.click(button("Slow storage 1"))
	for _, width := range []int{400, 700, 1000} {
		p.resize(width, 2400)
		p.until("innerWidth == %d", width)
		p.picture(fmt.Sprint("width", width))
		assert.Empty(t, p.eval(`[...document.querySelectorAll("main button, main td")]
			.filter((e) => e.getBoundingClientRect().right > e.closest(".card").getBoundingClientRect().right)
			.map((e) => e.ariaLabel ?? e.textContent)`), "%d pixels", width)
	}
}

func TestAPausedViewSaysSo(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.click("#pause")
	require.Regexp(t, "^The view is paused", p.eval(`$("#summary").textContent`))
	p.click(button("Kill node 1"))
	p.click(button("Kill node 2"))
	p.awaitFrames(4)
	p.shows("#summary", "^The view is paused")
	p.shows(field("node 1", "state"), "Up")
	p.click("#pause")
	p.shows("#summary", "^No write commits")
}

func TestControlsWithoutAMajority(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.click(button("Kill node 1"))
	p.click(button("Kill node 2"))
	p.shows("#summary", "^No write commits")
	p.click(button("Add node"))
	p.shows("#alert", "majority")
	p.resize(400, 800)
	p.picture("refusal")
	p.click("#close-alert")
	p.until(`$("#alert").textContent == "" && !$("#close-alert").checkVisibility()`)
	p.click(button("Remove node 3"))
	p.click("#confirm")
	p.until(`$("#nodes").children.length == 2`)
}

func TestACardShowsAFaultBySQL(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.exec("select simnode.set_max_connections(2, 1), simnode.partition(3)")
	p.shows(field("node 2", "note"), "takes 1 connection")
	p.shows("#statements tbody", "set_max_connections")
	p.shows(field("node 2", "state"), "Fault|Unusable")
	p.picture("sqlfaults")
	p.click(button("Rejoin node 3"))
	p.shows("#summary", "1 fault is active: node 2 takes 1 connection")
}

func TestTheBannerDoesNotHideTheFocus(t *testing.T) {
	t.Parallel()
	p := openSimPage(t)
	p.resize(400, 500)
	const focusIsBelowBanner = `document.activeElement.getBoundingClientRect().top >= $("#banner").getBoundingClientRect().bottom`
	p.until(`{
		$('[aria-label="Slow node 3"]').focus();
		document.activeElement.scrollIntoView({block: "start"});
		return innerWidth == 400;
	}`)
	p.exec("select simnode.isolate(2), simnode.partition(3), simnode.partition(1)")
	p.shows("#summary", "^No write commits")
	p.until(`Boolean($("#alert").textContent = "A long error. ".repeat(12))`)
	p.until(focusIsBelowBanner) // the banner has grown

	for _, label := range []string{"Slow node 2", "Slow node 1"} {
		p.eval(fmt.Sprintf(`{
			const b = $(%q);
			scrollBy(0, b.getBoundingClientRect().bottom - $("#banner").offsetHeight + 5);
			b.focus();
		}`, button(label)))
		p.until(focusIsBelowBanner)
	}
}
