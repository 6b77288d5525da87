package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// inProcessSample is an application in testdata/inprocess whose tests call it in process. It has the routes
// POST /accounts, which is correct, and POST /deposits, which loses an update.
type inProcessSample struct {
	section string // of docs/guides/in-process-tests.md; in lower case it is the sample's directory
	probe   string // a command that succeeds if the framework is installed
	setup   string // a command that prepares the tests without Explore
	client  string // replaces the guide's client, if set
	passed  string // what the tests print if all of them have run and passed
}

const loadSchema = `psql "$DATABASE_URL" -Xq -f schema.sql`

func TestInProcessTestsOfGo(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	inProcessSample{section: "httptest", probe: "go version", setup: loadSchema, passed: "ok  "}.check(t)
}

func TestInProcessTestsOfSupertest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	probe := `node -e 'require("express"); require("pg"); require("supertest")'`
	inProcessSample{section: "supertest", probe: probe, setup: loadSchema, passed: "pass 2"}.check(t)
}

func TestInProcessTestsOfDjango(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	probe := `"$PYTHON" -c 'import django, psycopg2, rest_framework'`
	inProcessSample{section: "Django", probe: probe, setup: "true", passed: "Ran 5 tests"}.check(t)
}

func TestInProcessTestsOfRails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	sample := inProcessSample{
		section: "Rails", probe: `bundle --version && ruby -e '%w[railties activerecord pg puma rspec-rails].each { gem _1 }'`,
		setup: "RAILS_ENV=test bin/rails db:schema:load", passed: "2 runs, 8 assertions, 0 failures",
	}
	t.Run("Minitest", sample.check)
	sample.client, sample.passed = "bundle exec rspec spec/requests", "2 examples, 0 failures"
	t.Run("RSpec", sample.check)
}

// check runs the sample's tests with the guide's files: alone on PostgreSQL, and by the guide's command.
func (s inProcessSample) check(t *testing.T) {
	sh := sampleService{probe: s.probe}.shell(t)
	sh.dir = t.TempDir()
	require.NoError(t, os.CopyFS(sh.dir, os.DirFS(filepath.Join("testdata", "inprocess", strings.ToLower(s.section)))))
	run := func(script string) *exec.Cmd {
		return sh.command(t, `ln -sf "$(command -v "$PYTHON")" "$BIN/python"; `+script)
	}
	explore, client, found := strings.Cut(s.installRecipe(t, sh.dir), " --each-request -- ")
	require.True(t, found, "the guide has no command")
	if s.client != "" {
		client = s.client
	}

	alone := run(s.setup + " && " + client)
	alone.Env = append(alone.Environ(), postgresVariables(t)...)
	out, err := alone.CombinedOutput()
	require.NoError(t, err, "without Explore: %s", out)
	require.Contains(t, string(out), s.passed)

	out, err = run(explore + " --json --budget 100 --each-request -- " + client).Output()
	require.EqualError(t, err, "exit status 1", "%s", out)
	var r report.Report
	require.NoError(t, json.Unmarshal(out, &r), "%s", out)
	require.Equal(t, "success", r.Client, r.String())
	require.Len(t, r.Findings, 1, r.String())
	require.Equal(t, report.LostUpdate, r.Finding.Kind, r.String())
	require.Equal(t, []string{"POST /deposits"}, r.Finding.Requests)
	var explored []string
	for _, route := range r.Routes {
		if route.Explored > 0 {
			explored = append(explored, route.Route)
		}
	}
	require.Subset(t, explored, []string{"POST /accounts", "POST /deposits"}, r.String())

	out, err = run(r.Finding.Replay).CombinedOutput()
	require.EqualError(t, err, "exit status 1", "the replay: %s", out)
}

// installRecipe writes the files of the sample's section into dir, and returns the section's command.
// The first line of each file is a comment with its name.
func (s inProcessSample) installRecipe(t *testing.T, dir string) (command string) {
	page, err := os.ReadFile("../../docs/guides/in-process-tests.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+s.section+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(section, -1) {
		language, text := block[1], block[2]
		if language == "sh" {
			command = text
			continue
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, strings.Fields(text)[1]), []byte(text), 0o600))
	}
	for _, name := range []string{"go.mod", "go.sum"} { // the Go sample needs pgx
		text, err := os.ReadFile(filepath.Join("..", "..", name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	return command
}

// postgresVariables starts PostgreSQL, and returns the environment variables that name it.
func postgresVariables(t *testing.T) []string {
	dsn := pgtest.Start(t, pgtest.Options{}).DSN()
	server, err := pgconn.ParseConfig(dsn)
	require.NoError(t, err)
	return []string{
		"DATABASE_URL=" + dsn, "PGHOST=" + server.Host, fmt.Sprint("PGPORT=", server.Port),
		"PGUSER=" + server.User, "PGPASSWORD=" + server.Password, "PGDATABASE=" + server.Database,
	}
}
