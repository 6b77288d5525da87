package sql_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// simulatedURL starts one node of a version on TCP.
func simulatedURL(t *testing.T, version int) string {
	return "postgres://postgres@" + simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: version}).Node(1).Addr() + "/postgres?sslmode=disable"
}

// realURL starts a later version of PostgreSQL, or skips the test.
func realURL(t *testing.T, version int) string { return refereeOf(t, version).DSN() }

// tool runs a client program of PostgreSQL and returns its output.
type tool func(input, program string, args ...string) string

// toolsOf returns the programs of a version, or skips the test.
func toolsOf(t *testing.T, version int) tool {
	variable := fmt.Sprintf("ANYWRITER_PG%d_BIN", version)
	dir := os.Getenv(variable)
	if dir == "" {
		t.Skipf("%s doesn't name a folder with psql and pg_dump", variable)
	}
	return func(input, program string, args ...string) string {
		return output(t, input, filepath.Join(dir, program), args...)
	}
}

func TestServerVersionFollowsTheData(t *testing.T) {
	const columnsOf16 = "select count(daticurules) from pg_database"
	sim := simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 16})
	simbed.Exec(t, simbed.Connect(t, sim, 1), "create database other template template0")
	other, err := pgx.Connect(t.Context(), "postgres://postgres@"+sim.Node(1).Addr()+"/other?sslmode=disable")
	require.NoError(t, err)
	simbed.Exec(t, other, columnsOf16)
	require.NoError(t, other.Close(t.Context()))
	image, err := sim.Image(t.Context())
	require.NoError(t, err)
	for _, cfg := range []simnode.Config{{Image: image}, {DSQL: true}, {Aurora: true, ServerVersion: 16}} {
		cfg.InMemory = true
		conn := simbed.Connect(t, simbed.Start(t, cfg), 2)
		assert.Regexp(t, `^16\.`, conn.PgConn().ParameterStatus("server_version"))
		assert.Regexp(t, `^PostgreSQL 16`, simbed.Value(t, conn, "select version()"))
		simbed.Exec(t, conn, columnsOf16)
		if cfg.Aurora {
			assert.Equal(t, "16.0.0", simbed.Value(t, conn, "select aurora_version()"))
		}
	}
	simbed.Fails(t, simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 15}), 1), "42703", columnsOf16)
	for want, cfg := range map[string]simnode.Config{
		"must be 15, 16, 17 or 18, got 19": {ServerVersion: 19}, "DSQL has version 16": {ServerVersion: 15, DSQL: true},
		"a cluster of version 16": {ServerVersion: 15, Image: image}, "has its own": {ServerVersion: 16, Postgres: "host=" + t.TempDir()},
	} {
		_, err := simnode.Start(t.Context(), cfg)
		assert.ErrorContains(t, err, want)
	}
}

func TestDefaultVersionIs18(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
	assert.Equal(t, "180006", simbed.Value(t, conn, "show server_version_num"))
	simbed.Exec(t, conn, `create role r1; create role r2; grant r1 to r2 with inherit false;
		create table t (a text storage external, b int); grant select on t to r1;
		alter table t alter a set statistics 5; alter table t alter a set statistics default, set access method default`)
	assert.Equal(t, "(e,,f)", simbed.Value(t, conn, `select (attstorage, attstattarget, has_table_privilege('r2', 't', 'select'))
		from pg_attribute where attrelid = 't'::regclass and attnum = 1`))
}

func TestEachServerVersionStarts(t *testing.T) {
	for _, v := range pgdata.Versions() {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: int(v)}), 1)
		assert.Equal(t, fmt.Sprint(v), simbed.Value(t, conn, "select current_setting('server_version_num')::int / 10000"))
		simbed.Exec(t, conn, "create table t (id int primary key); table pg_class")
	}
}

// Each catalog that version 15 can read has the columns of a later version, with values of their types.
func TestEveryCatalogHasTheColumnsOfItsVersion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, v := range pgdata.Versions()[1:] {
		readEveryCatalog(t, v)
	}
}

func readEveryCatalog(t *testing.T, v pgdata.Version) {
	older := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 15}), 1)
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: int(v)}), 1)
	simbed.Exec(t, conn, "create table t (id int primary key check (id > 0)); create role r in role pg_monitor")
	for _, r := range v.Relations() {
		name := r.Schema + "." + r.Name
		result := conn.PgConn().ExecParams(t.Context(), "table "+name, nil, nil, nil, nil).Read()
		if simbed.CodeOf(result.Err) == "0A000" {
			_, err := older.Exec(t.Context(), "table "+name)
			assert.Contains(t, []string{"0A000", "42P01"}, simbed.CodeOf(err), name)
		} else if assert.NoError(t, result.Err, r.Name) && len(result.Rows) > 0 {
			assert.Len(t, result.Rows[0], len(r.Columns), r.Name)
		}
	}
}

func TestLaterClausesAreFollowedOrRefused(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: 15}), 1)
	simbed.Exec(t, conn, `set transaction_timeout = 0; set local transaction_timeout = '0s'; reset transaction_timeout;
		create role r1; create role r2; create domain d int; create table t (a text, b int)`)
	for _, c := range []struct{ sql, code, advice string }{
		{"set transaction_timeout = '1s'", "42704", "--server-version 17"},
		{"reindex database", "42601", "--server-version 16"},
		{"reindex system", "42601", "--server-version 16"},
		{"cluster (verbose)", "42601", "--server-version 17"},
		{"set debug_parallel_query = on", "42704", "--server-version 16"},
		{"set createrole_self_grant = 'set,inherit'", "42704", "16.*--postgres"},
		{"grant pg_maintain to r1", "42704", "--server-version 17"},
		{"grant pg_create_subscription to r1", "42704", "--server-version 16"},
		{"create database x locale_provider builtin", "0A000", `17 and isn't simulated\.$`},
		{"set event_triggers = off", "42704", "--server-version 17"},
		{"alter table t set (autovacuum_vacuum_max_threshold = 1)", "22023", "18.*--postgres"},
		{"create sequence s unlogged", "42601", "^$"},
		{"vacuum (skip_database_stats)", "42601", "--server-version 16"},
		{"vacuum (process_main false)", "42601", "16.*--postgres"},
		{"analyze (buffer_usage_limit '1MB')", "42601", "16.*--postgres"},
		{"copy t from stdin (default 'x')", "42601", "16.*--postgres"},
		{"copy t from stdin (on_error ignore)", "42601", "17.*--postgres"},
		{"copy t from stdin (format csv, force_null *)", "22023", "17.*--postgres"},
		{"copy t from stdin (colour)", "42601", "^$"},
		{"explain (memory) table t", "42601", "17.*--postgres"},
		{"grant maintain on t to r1", "42601", "--server-version 17"},
		{"create statistics on a, b from t", "0A000", `16 and isn't simulated\.$`},
		{"alter domain d add not null", "0A000", `17 and isn't simulated\.$`},
		{"create database x icu_rules 'a'", "42601", "16.*--postgres"},
		{"create collation c (provider = icu, locale = 'und', rules = '&a < b')", "42601", "16.*--postgres"},
		{"create publication p with (publish_generated_columns = stored)", "42601", "18.*--postgres"},
		{"create event trigger e on login execute function f()", "42601", "17.*--postgres"},
		{"select a collate pg_c_utf8 from t", "42704", "17.*--postgres"},
	} {
		e := simbed.Fails(t, conn, c.code, c.sql)
		_, advice, _ := strings.Cut(e.Message, ". ")
		assert.Regexp(t, c.advice, advice+e.Hint, c.sql)
	}
}

// The scripts get the responses of PostgreSQL 16. Each line is one step.
func TestVersion16CatalogsAndClauses(t *testing.T) {
	server := realURL(t, 16)
	for name, versions := range map[string][]int{"catalogs.sql": {16}, "keywords.sql": {16}, "clauses.sql": {16}} {
		script, err := os.ReadFile(filepath.Join("testdata", "serverversion", name))
		require.NoError(t, err)
		steps := []pgdiff.Step{{SQL: "drop schema public cascade; create schema public"}}
		for line := range strings.Lines(string(script)) {
			steps = append(steps, pgdiff.Step{SQL: line, Line: len(steps)})
		}
		run := func(url string) []pgdiff.Outcome {
			all, err := pgdiff.Run(t.Context(), func(ctx context.Context) (*pgconn.PgConn, error) { return pgconn.Connect(ctx, url) }, pgdiff.Simple, steps)
			require.NoError(t, err)
			return levelled(all[1:])
		}
		want := run(server)
		for _, version := range versions {
			for _, d := range pgdiff.Compare(steps[1:], want, run(simulatedURL(t, version)), pgdiff.Options{}) {
				t.Errorf("%s with version %d: %v", name, version, d)
			}
		}
	}
}

func TestVersion16ClientTools(t *testing.T) { compareTools(t, 16, toolsOf(t, 18)) }
func TestVersion17ClientTools(t *testing.T) { compareTools(t, 17, toolsOf(t, 17)) }
func TestVersion18ClientTools(t *testing.T) { compareTools(t, 18, toolsOf(t, 18)) }

// listsObjectsOf18 matches the commands that list built-in objects, or those of extensions, which 18 has changed.
var listsObjectsOf18 = regexp.MustCompile(`^\\(dAp|dC|dFd?|dx|dfn?)\+?$|^\\df ext\.`)

// compareTools checks that psql and pg_dump print the same for the simulator as for a real server of a
// version, and that the simulator's dump restores to an equal database on both.
func compareTools(t *testing.T, version int, run tool) {
	theirs, ours := realURL(t, version), simulatedURL(t, version)
	schema := toolLines(t, "schema.sql")
	if version == 16 { // conda-forge builds it without ICU
		schema = slices.DeleteFunc(schema, regexp.MustCompile(`caseless|handles`).MatchString)
	} else {
		schema = append(schema, toolLines(t, "versions.sql")...)
	}
	load := func(script, url string, args ...string) {
		run(script, "psql", slices.Concat([]string{"-Xq", "-v", "ON_ERROR_STOP=1", "-f", "-"}, args, []string{url})...)
	}
	for _, url := range []string{theirs, ours} {
		load(strings.Join(schema, "\n"), url, "-f", "testdata/tools/cluster.sql")
	}
	load(forgetText, theirs)
	same := func(input, program string, args ...string) {
		assert.Equal(t, run(input, program, append(args, theirs)...), run(input, program, append(args, ours)...), "%s %s", program, input)
	}
	for _, command := range append(toolLines(t, "commands"), `\drg`, `\drgS`, `\dfS date_add`, `\d pg_stat_all_tables`, `\d+ later.*`, `\dp later.*`, `\dD later.*`) {
		// The indexes of catalogs and the signatures of older functions stay as in 15.
		if command == `\diS` || command == `\dfS pg_get*` {
			continue
		}
		if version >= 18 && listsObjectsOf18.MatchString(command) {
			assert.NotContains(t, run(command, "psql", "-XA", ours), "ERROR", command)
			continue
		}
		same(command, "psql", "-XA")
	}
	same("", "pg_dump", "--schema-only", "--create")
	same("", "pg_dumpall", "--exclude-database=postgres", "--no-role-passwords", "-d")
	same("", "vacuumdb", "--analyze")
	if version == 16 {
		return
	}
	same("", "pg_dump", "--data-only", "--schema=later")
	dump := func(url string) string {
		return strings.ReplaceAll(run("", "pg_dump", "--no-comments", url), "…", "")
	}
	want := dump(ours)
	for _, url := range []string{theirs, ours} {
		load("create database restored template template0", url)
		restored := strings.Replace(url, "/postgres?", "/restored?", 1)
		load(want, restored)
		assert.Equal(t, want, dump(restored))
	}
}

// A dump of PostgreSQL 18 loads by both tools, and gives the database that its source gives.
func TestDumpOf18(t *testing.T) {
	run := toolsOf(t, 18)
	load := func(url string, args ...string) {
		run("", "psql", append([]string{"-Xq", "-v", "ON_ERROR_STOP=1", "-d", url}, args...)...)
	}
	source := []string{"-f", "testdata/tools/schema.sql", "-c", "create table filled (id serial primary key, v text not null); insert into filled (v) values ('a')"}
	server, script, archive := realURL(t, 18), filepath.Join(t.TempDir(), "script"), filepath.Join(t.TempDir(), "archive")
	load(server, source...)
	run("", "pg_dump", "-f", script, server)
	run("", "pg_dump", "-Fc", "-f", archive, server)
	for _, version := range []int{15, 16, 17, 18} {
		direct, byPsql, byRestore := simulatedURL(t, version), simulatedURL(t, version), simulatedURL(t, version)
		const roles = "create role clerk; create role staff"
		load(direct, source...)
		load(byPsql, "-c", roles, "-f", script)
		load(byRestore, "-c", roles)
		run("", "pg_restore", "--exit-on-error", "-d", byRestore, archive)
		want := run("", "pg_dump", "--no-comments", direct)
		assert.Equal(t, want, run("", "pg_dump", "--no-comments", byPsql), "psql, version %d", version)
		assert.Equal(t, want, run("", "pg_dump", "--no-comments", byRestore), "pg_restore, version %d", version)
	}
}

func TestOldAndNewNeedTheRightToRead(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1}), 1)
	simbed.Exec(t, conn, `create table t as select generate_series(1, 2) id, 'a' secret;
		create role clerk; grant update, select (id) on t to clerk; alter table t enable row level security;
		create policy writes on t for update using (true); create policy reads on t for select using (id = 2); set role clerk`)
	for _, hidden := range []string{"old.secret", "new.*", "old"} {
		simbed.Fails(t, conn, "42501", "update t set secret = 'b' returning "+hidden)
	}
	assert.Equal(t, "2", simbed.Value(t, conn, "with u as (update t set secret = 'b' returning old.id) select sum(id) from u"))
}
