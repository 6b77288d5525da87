package browser

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// markup is text that would act if it were taken for HTML, or mislead if it were shown raw.
const markup = `</pre></title><img src=x onerror=document.title=1><script>document.title=1</script>&lt;` + "\u202e"

// shownMarkup is how a page must show it.
const shownMarkup = `</pre></title><img src=x onerror=document.title=1><script>document.title=1</script>&lt;\u202e`

// explored returns the address of the report on the program in cmd/anywriter/testdata, and how explore has ended.
func explored(t *testing.T, flags ...string) (url string, err error) {
	schema, page := filepath.Join(t.TempDir(), "schema.sql"), filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, os.WriteFile(schema, []byte(`create table "<b>a" (id int primary key, n int, note text); insert into "<b>a" values (1, 100, '')`), 0o644))
	args := append([]string{"explore", "--init", schema, "--html", page}, flags...)
	return "file://" + page, program("anywriter", append(args, "--", filepath.Join(scratch, "charge"), markup)...).Run()
}

func TestReportKeepsTheProgramsTextAsText(t *testing.T) {
	b := openTab(t)
	contains := func(selector, text string) {
		t.Helper()
		require.Contains(t, b.eval("$('"+selector+"').innerText"), text)
	}
	visit := func(url string) {
		t.Helper()
		b.requests = nil
		b.visit(url)
		require.Equal(t, []string{url}, b.requests)
		require.EqualValues(t, 0, b.eval(`document.querySelectorAll("script, img, link, td > b").length`))
		require.Empty(t, b.errors)
		for _, scheme := range []string{"dark", "light"} {
			b.call("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
			require.GreaterOrEqual(t, b.eval(leastContrast), 4.5, scheme)
		}
	}

	url, err := explored(t, "--copies", "2")
	require.EqualError(t, err, "exit status 1")
	visit(url)
	contains("#steps", "$$"+shownMarkup)
	contains("#steps", "$2 = ")
	contains("#rows", "<b>a")
	b.eval(`$("#rows summary").click()`)
	contains("#rows", "<img src=x")
	contains("#copies", shownMarkup)
	contains("#replay", "--replay")
	require.Equal(t, true, b.eval(`[2, 3].every((column) => $("#steps td:nth-child(" + column + ") pre"))`), "a column for each copy")
	b.picture("report")
	b.resize(320, 900)
	b.until("innerWidth == 320 && document.documentElement.scrollWidth <= 320")
	b.resize(1280, 920)

	url, err = explored(t)
	require.NoError(t, err)
	visit(url)
	contains("h1", "No finding")
	contains("#search", "is complete")

	url, err = explored(t, "--invariant", markup)
	require.EqualError(t, err, "exit status 2")
	visit(url)
	contains("#reason", "<img src=x")
}

func TestPageShowsAClientsStatements(t *testing.T) {
	sim, b := start(t, "sim", "--port", "0", "--http"), openTab(t)
	b.visit(sim.printed("page"))
	b.shows("#statements", "none yet")
	client := program("charge", markup)
	client.Env = append(os.Environ(), "DATABASE_URL="+sim.printed("URL 2"))
	require.Error(t, client.Run(), "there is no table")
	b.shows("#statements .failed [data-field=outcome]", `"<b>a" does not exist \(42P01\)`)
	b.shows("#statements [data-field=node]", "^2$")
	b.shows("#statements [data-field=sql]", "<img src=x")
	require.EqualValues(t, 0, b.eval(`document.querySelectorAll("#statements :is(script, img, b)").length`))
	require.Empty(t, b.errors)
}
