package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// recipe is a shell block of the guide, with the report that the guide shows for it.
type recipe struct {
	section, script string
	report          string // "" if there is no finding
}

func readRecipes(t *testing.T) (recipes []recipe) {
	page, err := os.ReadFile("../../docs/guides/explore.md")
	require.NoError(t, err)
	section := ""
	for _, m := range regexp.MustCompile("(?s)\n## ([^\n]+)|```(sh|text)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		switch m[2] {
		case "sh":
			recipes = append(recipes, recipe{section: section, script: m[3]})
		case "text":
			recipes[len(recipes)-1].report = m[3]
		default:
			section = m[1]
		}
	}
	return recipes
}

// TestGuideRecipes runs the shell blocks of docs/guides/explore.md in order, in one directory.
func TestGuideRecipes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	dir := newWorkplace(t, nil).dir
	if status, _, _ := (workplace{t, dir}).run("psql --version && curl --version"); status != exitOK {
		pgtest.Missing(t, "the recipes need psql and curl")
	}
	recipes := readRecipes(t)
	require.Len(t, recipes, 7)
	for _, r := range recipes {
		t.Run(r.section, func(t *testing.T) {
			if strings.Contains(r.script, "--worker") {
				longtest.SkipBelow(t, longtest.Long)
			}
			if strings.Contains(r.script, "express") {
				expressService.shell(t) // skips the test if the libraries are missing
			}
			status, stdout, stderr := workplace{t, dir}.run("export no_proxy='*'\n" + r.script)
			if r.report == "" {
				require.Equal(t, exitOK, status, stdout+stderr)
				return
			}
			require.Equal(t, exitFailed, status, stdout+stderr)
			runs := regexp.MustCompile(`in \d+ runs`) // the number of clean runs can vary
			require.Contains(t, runs.ReplaceAllString(stdout, ""), runs.ReplaceAllString(r.report, ""))
		})
	}
}

// collectionRecipe returns the guide's command that has a text.
func collectionRecipe(t *testing.T, text string) string {
	page, err := os.ReadFile("../../docs/guides/explore.md")
	require.NoError(t, err)
	for _, command := range regexp.MustCompile(`(?m)^    sh -c '[^']*'$`).FindAllString(string(page), -1) {
		if strings.Contains(command, text) {
			return strings.TrimSpace(command)
		}
	}
	require.FailNow(t, "the guide has no command with "+text)
	return ""
}

const (
	// itemService is correct, and responds to each request with a new ID.
	itemService = `const pool = new (require("pg").Pool)();
		pool.on("error", console.error);
		require("express")().use(async (req, res) => res.json((await pool.query("insert into items default values returning id")).rows[0]))
			.listen(process.env.PORT, "127.0.0.1");`
	// guideHost stands for the server that a collection is written for.
	guideHost = "http://localhost:3000"
	// httpFile has two references in one line, and the host twice in another.
	httpFile = "# @name item\nPOST " + guideHost + "/items\n\n###\n" +
		"POST " + guideHost + "/links/{{item.response.body.$.id}}/{{item.response.body.$.id}}?back=" + guideHost + "\n"
)

func postmanCollection(host string) string {
	return `{"info": {"name": "api", "schema": "https://schema.getpostman.com/json/collection/v2.1.0/collection.json"}, "item": [
		{"request": {"method": "POST", "url": "` + host + `/items"}}, {"request": {"method": "POST", "url": "` + host + `/links/1/1"}}]}`
}

// TestGuideRecipesForCollections runs them with no_proxy=*, which the shell of a sampleService has.
func TestGuideRecipesForCollections(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, test := range []struct{ name, tool, inRecipe, file, collection string }{
		{"a variable", "newman", "--env-var", "api.json", postmanCollection("{{baseUrl}}")},
		{"a proxy", "newman", "HTTP_PROXY", "api.json", postmanCollection(guideHost)},
		{"a .http file", "httpyac", "httpyac", "api.http", httpFile},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			sh := sampleService{probe: expressService.probe + ` && test -x "$NODE_PATH/.bin/` + test.tool + `"`}.shell(t)
			ownServer := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				t.Errorf("%s has gone to the collection's own server", r.URL)
			}))
			defer ownServer.Close()
			withOwnServer := strings.NewReplacer(guideHost, ownServer.URL).Replace
			sh.dir = newWorkplace(t, map[string]string{
				"items.sql": "create table items (id serial primary key)", "items.js": itemService, test.file: withOwnServer(test.collection),
			}).dir
			require.NoError(t, os.Symlink(os.Getenv("NODE_PATH"), filepath.Join(sh.dir, "node_modules")))
			sh.env = append(sh.env, "npm_config_offline=true", "npm_config_update_notifier=false")
			r := sh.explore(t, "--init items.sql --serve 'node items.js' --each-request --budget 12 -- "+withOwnServer(collectionRecipe(t, test.inRecipe)))
			require.Equal(t, "success", r.Client, r.String())
			var routes []string
			for _, route := range r.Routes {
				routes = append(routes, route.Route)
			}
			require.Equal(t, []string{"POST /items", "POST /links/{id}/{id}"}, routes, r.String())
		})
	}
}
