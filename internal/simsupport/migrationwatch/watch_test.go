package migrationwatch_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
)

func schemaOf(text string) *migrationwatch.Schema {
	var tables []migrationwatch.VersionTable
	if strings.HasPrefix(text, goose) {
		tables = append(tables, migrationwatch.VersionTable{Name: "goose_db_version", Tool: "goose", Command: "goose up"})
	}
	return migrationwatch.NewSchema([]string{text}, tables)
}

const (
	plain = "create type mood as enum ('ok');\nCREATE TABLE public.orders (id int);\n"
	goose = "-- +goose Up\n" + plain
)

func TestFindings(t *testing.T) {
	const (
		versions = "create table if not exists goose_db_version (id int)|"
		ownTable = `create table "Applied" (id int)|select id from "Applied"|`
		again    = "create table if not exists orders (id int)|"
		ofGoose  = "goose_db_version, the table of versions of goose"
	)
	// Bars separate the statements, and a SQLSTATE follows an exclamation mark.
	for name, c := range map[string]struct{ files, setup, clients, want string }{
		"the tool's table":             {goose, "", versions + again, ofGoose},
		"in another spelling":          {goose, "", "begin; /* a */ CREATE  TABLE\n\"public\".\"goose_db_version\"(id int)", ofGoose},
		"after another setup":          {goose, ownTable, versions, ofGoose},
		"made by the setup":            {goose, versions + "select 1 from goose_db_version", versions + "select 1 from goose_db_version|" + again, ""},
		"made by the files":            {goose + "create table goose_db_version (id int);", "", versions, ""},
		"a refused command":            {goose, "", "create table goose_db_version (id int)!42501", ""},
		"a quoted command":             {goose, "", "select 'a; create table goose_db_version (id int)' -- create table goose_db_version", ""},
		"in the client's own schema":   {goose, "", "create schema test_1|" + versions, ""},
		"in a schema that exists":      {goose, "", "create schema if not exists public|" + versions, ofGoose},
		"after another schema":         {goose, "", "create schema if not exists river|create table river.jobs (id int)|" + versions, ofGoose},
		"on the client's search path":  {goose, "", "create schema if not exists t1|set search_path = t1|" + versions, ""},
		"in a schema that it names":    {goose, "", "create schema if not exists t1|create table t1.goose_db_version (id int)", ""},
		"made by the loader":           {goose, "", "select max(id) from goose_db_version|" + again, `table "orders"`},
		"the setup migrates again":     {goose, versions + "select 1 from goose_db_version|" + again, "", `table "orders"`},
		"another tool":                 {goose, "", ownTable + again, `table "orders"`},
		"an unknown tool":              {plain, "", ownTable + "-- first\nselect 1; " + again, `table "orders"`},
		"a table exists":               {plain, "", "create table orders (id int)!42P07", `table "orders", which the loaded files have already created. If the client runs a migration tool`},
		"a type exists":                {plain, "", "create type mood as enum ('ok')!42710", `type "mood"`},
		"other migrations":             {plain, "", versions + "select 1 from goose_db_version|create table items (id int)", ""},
		"the client's own duplicate":   {plain, "", ownTable + `create table "Applied" (id int)!42P07`, ""},
		"no table of versions is read": {plain, "", "create table if not exists items (id int)|create index on items (id)|" + again, ""},
		"dropped and created":          {plain, "", ownTable + "drop table orders|create table orders (id int)", ""},
	} {
		var found []migrationwatch.Finding
		w := migrationwatch.Watch{Found: func(f migrationwatch.Finding) { found = append(found, f) }}
		observer, schema := w.NewObserver(), schemaOf(c.files)
		send := func(statements string) {
			for statement := range strings.SplitSeq(statements, "|") {
				sql, code, _ := strings.Cut(statement, "!")
				observer.Observe(sql, strings.ToUpper(sql), code) // a tag begins as its statement does
			}
		}
		send(versions) // while the files are loaded
		w.BeginSetup(schema)
		send(c.setup)
		w.Begin(schema)
		send(c.clients)
		if c.want == "" {
			require.Empty(t, found, name)
			continue
		}
		send(c.clients)
		require.Len(t, found, 1, name)
		require.Contains(t, found[0].Cause, c.want, name)
		require.Equal(t, strings.HasPrefix(c.files, goose), found[0].Command == "goose up", name)
		require.Equal(t, &found[0], w.Finding(), name)
	}
}

func BenchmarkObserve(b *testing.B) {
	var w migrationwatch.Watch
	w.Begin(schemaOf(goose))
	observer := w.NewObserver()
	b.ReportAllocs()
	for b.Loop() {
		observer.Observe("select id, customer, created_at from orders where customer = $1 order by created_at desc limit 10", "SELECT 10", "")
	}
}
