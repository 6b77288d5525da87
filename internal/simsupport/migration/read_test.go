package migration_test

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

type files map[string]string

func (f files) fs() fs.FS {
	fsys := fstest.MapFS{}
	for name, text := range f {
		fsys[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return fsys
}

// describe returns the statements of a plan, with brackets around each transaction.
func describe(plan *migration.Plan) string {
	var steps []string
	for _, step := range plan.Steps {
		var statements []string
		for _, st := range step.Statements {
			statements = append(statements, strings.Trim(st.SQL, "; \r\n"))
		}
		text := strings.Join(statements, ",")
		if step.Transaction {
			text = "[" + text + "]"
		}
		steps = append(steps, text)
	}
	return strings.Join(steps, " ")
}

const (
	gooseUp      = "-- +goose Up\n"
	gooseDown    = "-- +goose Down\nno;\n"
	atlasArchive = "-- atlas:txtar\n\n-- checks/a.sql --\nno;\n-- migration.sql --\na;\n-- note --\nb\n-- down.sql --\n-- atlas:txmode none\nno;\n"
	liquibase    = "--liquibase formatted sql\n"
	ternDown     = "---- create above / drop below ----\nno;\n"
)

// layouts has folders that are read without options. The plan doesn't parse SQL, so a letter stands for a statement.
var layouts = []struct {
	tool  string
	files files
	want  string
}{
	{"plain SQL", files{"10_c.sql": "c;d", "2_b.sql": "b", "a.sql": "e", "3.down.sql": "no", "sub/x.sql": "no"}, "b c,d e"},
	{"plain SQL", files{"20250101120000_a.sql": "a;b", "20250101120001_b.sql": "c"}, "a,b c"},
	{"plain SQL", files{"1.sql": "a", "V1.sql": "b", "tools/up.sql": "no"}, "a b"},
	{"plain SQL", files{"1_a.up.sql": "a;b", "1_b.up.sql": "c"}, "[a,b] c"},
	{"plain SQL and goose", files{"a.sql": "a", "b.sql": gooseUp + "b;c;\n" + gooseDown}, "a [b,c]"},
	{"goose", files{
		"10_c.sql": "-- +goose NO TRANSACTION\n" + gooseUp + "c;d;\n", "2_b.sql": gooseUp + "-- +goose StatementBegin\na\n-- +goose StatementEnd\nb;\n" + gooseDown,
		"seed.sql": "no", "embed.go": "", "2_b_test.go": "",
	}, "[a,b] c,d"},
	{"goose", files{"1_a.sql": gooseUp + "-- +goose ENVSUB ON\n${A:-a};\n-- +goose ENVSUB OFF\n'${b}';\n-- +goose Down\n-- +goose ENVSUB ON\n${C}"}, "[a,'${b}']"},
	{"goose", files{"1_a.sql": gooseUp + "a;create index concurrently on t (v);\n", "atlas.sum": ""}, "a,create index concurrently on t (v)"},
	{"goose", files{"1_a.sql": gooseUp + "a;create index concurrently_used on t (v);\n"}, "[a,create index concurrently_used on t (v)]"},
	{"golang-migrate", files{"10_c.up.sql": "c", "2_a.up.sql": "a;b", "2_a.down.sql": "no", "schema.sql": "no"}, "[a,b] c"},
	{"golang-migrate", files{"1_a.up.pgsql": "-- Up Migration\na;\n"}, "a"},
	{"tern", files{"001_a.sql": "a;b;\n" + ternDown, "002_b.sql": "---- tern: disable-tx ----\nc;d", "x.sql": "no"}, "[a,b] c,d"},
	{"tern", files{
		"001_a.sql": `{{ template "shared/v.sql" . }};` + "\n" + ternDown + "{{ .absent }}", "shared/v.sql": "{{.prefix}}_v",
		"tern.conf": "[database]\npassword = {{env \"P\"}}\n[data]\nprefix = app\n",
	}, "app_v"},
	{"dbmate", files{
		"2_b.sql":  "-- migrate:up\na;b;\n-- migrate:down transaction:false\nno;\n-- migrate:up transaction:false\nc;d\n-- migrate:down\n",
		"10_a.sql": "-- migrate:up\nfirst", "schema.sql": "no",
	}, "first [a,b] c,d"},
	{"sql-migrate", files{
		"10-b.sql": "-- +migrate Up notransaction\nc;d;", "2-a.sql": "no;\n-- +migrate Down notransaction\nno;\n-- +migrate Up\na;b;", "+z.sql": "-- +migrate Up\ne;",
	}, "[a,b] c,d e"},
	{"Atlas", files{"atlas.sum": "", "2_b.sql": "-- atlas:txmode none\n\nc;d", "10_a.sql": "a;b"}, "[a,b] c,d"},
	{"Atlas", files{"1_a.sql": "no", "2_b.sql": "-- atlas:checkpoint\n\na", "3_c.sql": "b"}, "a b"},
	{"Atlas", files{"1_a.sql": "-- atlas:delimiter \\n\\n\n\na '\n\n'\n\nb\n"}, "[a '\n\n',b]"},
	{"Atlas", files{"1_a.sql": atlasArchive}, "[a,b]"},
	{"plain SQL", files{"a.sql": "--liquibase formatted sql\n--changeset me:1 dbms:h2,postgresql runOnChange:true\na;\n--rollback no;\n--changeset me:2 dbms:!mysql\nb"}, "a,b"},
	{"Flyway", files{"V10__d.sql": "d", "V2_1__c.sql": "c", "V2__a.sql": "a;b", "U2__a.sql": "no", "x.sql": "no", "sub/V3__x.sql": "x"}, "[a,b] c x d"},
	{"Flyway", files{"V1__a.sql": "a", "R__b_c.sql": "c", "R__b.sql": "b", "R__bA.sql": "d"}, "a b c d"},
	{"Flyway", files{"V1__a.sql": "no", "V2__b.sql": "no", "B2__all.sql": "a", "B1__old.sql": "no", "V3__c.sql": "b"}, "a b"},
	{"Flyway", files{"r/R__v.sql": "v", "v/V1__a.sql": "a", "c/afterMigrate__x.sql": "z", "c/beforeEachMigrate.sql": "e", "c/afterClean.sql": "no"}, "e a e v z"},
	{"Flyway", files{"V1__a.sql": "a;b", "V1__a.sql.conf": "executeInTransaction=false"}, "a,b"},
	{"Flyway", files{"flyway.conf": "flyway.placeholders.x=a", "sql/V1__a.sql": "-- ${y}\n${x}.${flyway:defaultSchema}"}, "a.public"},
	{"Flyway", files{"application.properties": "spring.flyway.placeholder-replacement=false", "db/migration/V1__a.sql": "'${x}'"}, "'${x}'"},
	{"Flyway", files{"flyway.toml": "[flyway]\nschemas = [\"s\"]", "V1__a.sql": "a"}, "a"},
	{"Prisma", files{"20250625_b/migration.sql": "set local x = 1;c", "20250101120000_a/migration.sql": "a;b", "20250625_b/down.sql": "no"}, "a,b [set local x = 1,c]"},
	{"Drizzle", files{
		"z.sql": "a--> statement-breakpoint\nb;--> statement-breakpoint\n", "y.sql": "c", "x.sql": "no",
		"meta/_journal.json": "\ufeff" + `{"entries": [{"tag": "z"}, {"tag": "y"}]}`,
	}, "[a,b] [c]"},
	{"Drizzle", files{"20250101120000_a/migration.sql": "a\n--> statement-breakpoint\nb", "20250101120000_a/snapshot.json": "{}"}, "[a,b]"},
	{"Diesel", files{
		"2025-01-01-120000_a/up.sql": "a;b", "20250625_b/up.sql": "c;d", "20250625_b/metadata.toml": "run_in_transaction = false",
		"2025-07-01-120000_c/up.sql": "e", "20250625_b/down.sql": "no", "seed.sql": "no",
	}, "[a,b] c,d e"},
	{"numbered folders", files{"9_a/up.sql": "a", "10_b/up.sql": "b", "seed.sql": "no"}, "a b"},
	{"sqlx", files{"Cargo.toml": "[dependencies.sqlx]", "migrations/10_b.up.sql": "c", "migrations/10_b.down.sql": "no", "migrations/2_a.sql": "a;b"}, "[a,b] c"},
	{"sqlx", files{"1_a.sql": "a;b", "2_b.sql": "-- no-transaction\nc;d"}, "[a,b] c,d"},
	{"Supabase", files{"supabase/migrations/20250625_b.sql": "c", "supabase/migrations/20250101120000_a.sql": "a;b", "supabase/migrations/x.sql": "no"}, "[a,b] c"},
	{"Supabase", files{"config.toml": `project_id = "p"`, "seed.sql": "s", "roles.sql": "r", "migrations/1_a.sql": "a", "tests/t.sql": "no"}, "r a s"},
	{"Supabase", files{"20250101120000_a.sql": "a;auth.uid()"}, "[a,auth.uid()]"},
	{"sqlx or Supabase", files{"20250101120000_a.sql": "SET LOCAL x = 1;a"}, "[SET LOCAL x = 1,a]"},
	{"node-pg-migrate", files{
		"20200101000000000_a.sql": "no;\n-- Up Migration\na;b;\n-- Down Migration\nno", "1735732800000_b.sql": "c;\n---- down migration\nno",
	}, "[a,b] c"},
	{"node-pg-migrate", files{"1_a.sql": "a;\n-- Up Migration\nb;\n-- Down Migration\nno"}, "[a,b]"},
	{"Postgrator", files{"10.do.sql": "c", "2.do.a.sql": "a;b", "2.undo.a.sql": "no", "x.sql": "no"}, "[a,b] c"},
	{"Sqitch", files{
		"sqitch.plan":  "%project=p\n\n# note\nz 2025-01-01T00:00:00Z A <a@b> # z\ns/y [z] 2025\n@v1 2025\n@v2 2025\nz [z@v1] 2025\n",
		"deploy/z.sql": "c", "deploy/z@v1.sql": "a", "deploy/s/y.sql": "b", "deploy/x.sql": "no", "revert/z.sql": "no", "verify/z.sql": "no",
	}, "a b c"},
	{"Sqitch", files{"sqitch.conf": "[engine \"pg\"]\n\ttop_dir = pg\n", "pg/sqitch.plan": "a", "pg/deploy/a.sql": "a", "mysql/deploy/a.sql": "no"}, "a"},
	{"Sqitch without sqitch.plan", files{"deploy/a.sql": "a", "revert/a.sql": "no", "verify/a.sql": "no"}, "a"},
	{"MyBatis", files{
		"scripts/2_a.sql": "-- // A\n${changelog};${x};\n-- //@UNDO\n${no}", "scripts/10_b.sql": "-- //@DELIMITER ~\nc~\nd\n~\n--//@UNDO\nno",
		"scripts/bootstrap.sql": "boot", "scripts/onabort.sql": "no", "environments/development.properties": "x=b",
	}, "boot [CHANGELOG,b] [c,d]"},
	{"Play", files{"1.sql": "# Users\n# --- !Ups\na ';;';b;\n# --- !Downs\nno", "02.sql": "-- !Ups\nc", "3.sql": "no"}, "a ';',b c"},
}

func TestLayouts(t *testing.T) {
	for _, test := range layouts {
		t.Run(test.tool, func(t *testing.T) {
			for _, lineEnd := range []string{"\n", "\r\n", "\r"} {
				fsys := files{}
				for name, text := range test.files {
					if strings.Contains(text, "atlas:delimiter") && lineEnd != "\n" {
						return // the delimiter names the line end
					}
					fsys["root/"+name] = "\ufeff" + strings.ReplaceAll(strings.TrimPrefix(text, "\ufeff"), "\n", lineEnd)
				}
				plan, err := migration.Read(fsys.fs(), "")
				require.NoError(t, err, "%q", lineEnd)
				require.Equal(t, test.want, describe(plan), "%q", lineEnd)
				require.Equal(t, test.tool, strings.Join(plan.Tools, " and "), "%q", lineEnd)
			}
		})
	}
}

func TestEachToolCanBeNamed(t *testing.T) {
	untested := slices.DeleteFunc(migration.ToolNames(), func(name string) bool { return name == "plain" })
	require.Len(t, untested, 17)
	for _, test := range layouts {
		if name := strings.ToLower(test.tool); slices.Contains(migration.ToolNames(), name) {
			plan, err := migration.Read(test.files.fs(), test.tool)
			require.NoError(t, err, test.tool)
			require.Equal(t, test.want, describe(plan), test.tool)
			untested = slices.DeleteFunc(untested, func(other string) bool { return other == name })
		}
	}
	require.Empty(t, untested)
}

func TestPatternsAndNamedTools(t *testing.T) {
	fsys := files{
		"f/V2__a.sql": "a", "f/V2.1__b.sql": "b", "f/V3__c.sql": "c", "f/U2__a.sql": "u",
		"p/20250101120000_a/migration.sql": "a", "p/20250625_b/migration.sql": "b",
		"m/1_a.sql": "a;b", "m/x.sql": "x", "seeds/s.sql": "s;t",
		"g/1_a.sql": gooseUp + "a;\n" + gooseDown, "g/2_b.go": "", "g/seed.sql": "s",
		"n/1_a.sql":    "a;\n-- Down migration\nb",
		"db/roles.sql": "r", "db/migrations/1_a.sql": "a", "x/1_a.sql": atlasArchive, "l/a.sql": liquibase + "--changeset me:1 dbms:mysql\na",
		"s/sqitch.plan": "z\ny", "s/deploy/z.sql": "a", "s/deploy/y.sql": "b",
	}.fs()
	for _, test := range []struct{ tool, patterns, want string }{
		{"", "f/*.sql", "a b c"},
		{"", "f/V2*", "a b"},
		{"", "f/V3__c.sql f", "c a b"},
		{"", "p/*/migration.sql", "a b"},
		{"", "p/*", "a b"},
		{"", "s/deploy", "a b"},
		{"", "s/deploy/*.sql", "a b"},
		{"", "g/1* g/seed.sql", "a s"},
		{"", "g/s*", "s"},
		{"", "m", "a,b x"},
		{"sqlx", "m seeds m/x.sql", "[a,b] s,t x"},
		{"SQLX", "m/1_a.sql", "[a,b]"},
		{"", "db db/migrations", "r a"},
		{"plain", "db", "r"},
		{"plain", "x", "a,b"},
		{"plain", "l", "a"},
		{"plain", "g", "a s"},
		{"plain", "n", "a,b"},
	} {
		plan, err := migration.Read(fsys, test.tool, strings.Fields(test.patterns)...)
		require.NoError(t, err, test)
		require.Equal(t, test.want, describe(plan), test)
	}
}

func TestRefusals(t *testing.T) {
	const migrate = ".*simtest.Migrate"
	for _, test := range []struct {
		files         files
		tool, pattern string
		want          string
	}{
		{files{"1_a.sql": gooseUp, "2_b.go": ""}, "", ".", "^2_b.go: .*goose" + migrate},
		{files{"1_a.sql": gooseUp, "2_b.go": ""}, "", "*.sql", "^2_b.go: .*goose" + migrate},
		{files{"m/1_a.go": `import "github.com/pressly/goose/v3"`}, "", ".", "^m/1_a.go: .*goose" + migrate},
		{files{"1_a.sql": gooseUp + "-- +goose ENVSUB ON\n\ngrant all to $OWNER;"}, "", ".", `^1_a.sql:4: \$OWNER needs a value` + migrate},
		{files{"1_a.sql": gooseUp, "01_b.sql": gooseUp}, "", ".", "^01_b.sql and 1_a.sql have the same version"},
		{files{"1_a.sql": gooseUp, "2_b.sql": "-- migrate:up\n"}, "", ".", "^2_b.sql has a marker of dbmate.*goose.*--migration-tool"},
		{files{"1_a.sql": gooseUp + "a;\n-- +goose Dwon\nno"}, "", ".", `^1_a.sql:3: "-- \+goose Dwon" isn't a marker of goose`},
		{files{"1_a.sql": "-- +goose Upp\na"}, "", ".", "^1_a.sql:1: .* isn't a marker of goose"},
		{files{"1_a.sql": "-- migrate:up\n-- migrate:dwon"}, "", ".", "^1_a.sql:2: .* isn't a marker of dbmate"},
		{files{"1_a.sql": "-- migrate:up\n-- migrate: down"}, "", ".", "^1_a.sql:2: .* isn't a marker of dbmate"},
		{files{"1_a.sql": "-- +migrate Up\n-- +migrate Dwon"}, "", ".", "^1_a.sql:2: .* isn't a marker of sql-migrate"},
		{files{"1_a.sql": "-- atlas:txtar\n-- down.sql --\nno"}, "", ".", "^1_a.sql: .*migration.sql"},
		{files{"a.sql": liquibase + "--changeset me:1 dbms:mysql\nno"}, "", ".", "^a.sql:2: .*Liquibase.*dbms:mysql" + migrate},
		{files{"a.sql": liquibase + "--changeset me:1 dbms:!postgresql\nno"}, "", ".", "^a.sql:2: .*Liquibase" + migrate},
		{files{"a.sql": liquibase + "--changeset me:1 ignore:true\nno"}, "", ".", "^a.sql:2: .*ignore:true" + migrate},
		{files{"a.sql": liquibase + "--changeset me:1\n--precondition-sql-check expectedResult:0 select 1"}, "", ".", "^a.sql:3: .*precondition" + migrate},
		{files{"prisma/seed.sql": "s", "prisma/migrations/1_a/migration.sql": "a"}, "", "prisma", "^prisma: .*subfolder prisma/migrations"},
		{files{"db/seeds.sql": "create table s ()", "db/pg/1_a.up.sql": "a"}, "", ".", "^db: .*subfolder db/pg"},
		{files{"db/roles.sql": "r", "db/migrations/1_a.sql": "a"}, "sqlx", "db", "^db: .*subfolder db/migrations"},
		{files{"V1__a.sql": "", "V2__B.java": ""}, "", ".", "^V2__B.java: .*Flyway" + migrate},
		{files{"main/resources/db/V1__a.sql": "", "main/java/db/V2__B.java": ""}, "", "main/resources/db", "^main/java/db/V2__B.java: " + migrate},
		{files{"V1__a.sql": "a;\ngrant all\nto ${owner}"}, "", ".", `^V1__a.sql:3: \$\{owner\} needs a value` + migrate},
		{files{"mysql/V1__a.sql": "", "pg/V1.0__a.sql": ""}, "", ".", "^mysql/V1__a.sql and pg/V1.0__a.sql have the same version"},
		{files{"1_a.sql": "{{ .owner }}\n" + ternDown}, "", ".", `^1_a.sql: .*"owner"` + migrate},
		{files{"1_a.sql": `{{ env "X" }}`, "tern.conf": ""}, "", ".", `^1_a.sql: .*"env"` + migrate},
		{files{"1_a.sql": `{{ template "s/a.sql" }}`}, "", ".", `^1_a.sql: .*"s/a.sql"`},
		{files{"1_a.sql": "{{.a}}", "tern.conf": "[data]\n{{if env \"X\"}}\na = b\n{{end}}"}, "", ".", `^1_a.sql: .*"a"`},
		{files{"1.sql": "-- !Ups\n'$evolutions{{{x}}}'"}, "", ".", `^1.sql:2: \$evolutions.* needs a value`},
		{files{"1_a.sql": "${x}\n-- //@UNDO"}, "", ".", `^1_a.sql:1: \$\{x\} needs a value`},
		{files{"1_a.sql": "", "2_b.js": "exports.up = pgm => {}"}, "", ".", "^2_b.js: .*node-pg-migrate" + migrate},
		{files{"1.do.sql": "", "2.do.mjs": ""}, "", ".", "^2.do.mjs: .*Postgrator" + migrate},
		{files{"meta/_journal.json": `{"entries": [{"tag": "a"}]}`}, "", ".", "^meta/_journal.json lists a.sql, which doesn't exist"},
		{files{"meta/_journal.json": `{`}, "", ".", "^meta/_journal.json: unexpected end"},
		{files{"sqitch.plan": "%project=p\na"}, "", ".", "^sqitch.plan:2: .*deploy/a.sql"},
		{files{"sqitch.plan": "a", "deploy/a.sql": `\ir a.sql`}, "", ".", "^deploy/a.sql:1: includes are nested"},
		{files{"sqitch.plan": "a", "deploy/a.sql": `\i b.sql`}, "", ".", "^deploy/a.sql:1: .*b.sql"},
		{files{"a.sql": `\ir b.sql`, "b.sql": ""}, "", ".", `^a.sql:1: \\ir is a command of psql`},
		{files{"a.sql": ""}, "flywai", ".", `^unknown migration tool "flywai"; the tools are atlas, `},
		{files{"m/a.sql": ""}, "flyway", "m", "^m: no file .* Flyway, such as V1__init.sql"},
		{files{"a.sql": "copy t from stdin;\na\n\x80\n\\.\n"}, "", ".", "^a.sql:3: the byte 0x80 .*Windows-1252"},
		{files{"m/.keep": ""}, "", "m", `^no SQL file matches "m": the folder is empty$`},
		{files{"m/README": ""}, "", "m", "only other files, such as m/README;" + migrate},
		{files{"m/1.down.sql": ""}, "", "m", "only down migrations$"},
		{files{"m/0001_initial.py": ""}, "", "m", "m/0001_initial.py" + migrate},
		{files{"db/migrations/a.sql": ""}, "", "db/migratons", `no such file or folder; did you mean "db/migrations"\?$`},
		{files{"data/m/a.sql": ""}, "", "dta/m/*.sql", `"dta" doesn't exist; did you mean "data"\?$`},
		{files{"m/a.sql": ""}, "", "m/*.psql", `the glob matches no up migration in the folder "m"$`},
		{files{"m/a.sql": ""}, "", "../m", `relative to its root`},
	} {
		_, err := migration.Read(test.files.fs(), test.tool, test.pattern)
		require.Error(t, err, test.want)
		require.Regexp(t, test.want, err.Error())
		if !errors.Is(err, fs.ErrNotExist) && test.tool != "flywai" {
			require.Regexp(t, `anywriter sim -- sh -c '.+ && TESTS'.*--setup.*simtest.Migrate`, err.Error())
		}
	}
}

func TestARefusalNamesTheToolsCommand(t *testing.T) {
	_, err := migration.Read(files{"1_a.sql": gooseUp, "2_b.go": ""}.fs(), "")
	require.ErrorContains(t, err, "sh -c 'goose up && TESTS'")
}

func TestOtherEncodingsLoadWhereTheServerAcceptsThem(t *testing.T) {
	for _, text := range []string{"-- caf\xe9\na", "SET client_encoding = 'WIN1252';\nselect 'caf\xe9'"} {
		_, err := migration.Read(files{"a.sql": text}.fs(), "")
		require.NoError(t, err)
	}
}

func TestCommandsBeforeTheFirstMigration(t *testing.T) {
	for want, fsys := range map[string]files{
		`^create schema if not exists "s";set search_path = "s", "\$user", public$`: {"flyway.conf": "flyway.schemas=s", "V1__a.sql": "a"},
		`^create table if not exists "schema_migrations" `:                          {"1_a.up.sql": "a", "2_b.up.sql": "GRANT ALL ON schema_migrations TO r"},
		`^$`:   {"1_a.up.sql": "create table schema_migrations (); table schema_migrations"},
		`^()$`: {"1_a.sql": "alter table t add schema_version text;\n" + ternDown},
	} {
		plan, err := migration.Read(fsys.fs(), "")
		require.NoError(t, err)
		require.Regexp(t, want, strings.Join(plan.Steps[0].Prepare, ";"))
	}
}

func TestSummary(t *testing.T) {
	for want, fsys := range map[string]files{
		"plain SQL, 1 file applied, 0 skipped":                     {"a.sql": "begin; set local x = 1; commit"},
		"plain SQL, 1 file applied, 2 skipped (2_b.py, sub/x.sql)": {"1_a.sql": "", "2_b.py": "", "sub/x.sql": ""},
		"Flyway, 1 file applied, 5 skipped (a.sql, b.sql, c.sql, 1 other file, 1 down migration)": {
			"flyway.conf": "flyway.url=u", "V1__a.sql": "", "U1__a.sql": "", "a.sql": "", "b.sql": "", "c.sql": "", "d.sql": "",
		},
		"plain SQL, 2 files applied, 0 skipped; 1_down.sql was applied, although its name suggests a down migration: select the files with a glob": {
			"1_up.sql": "a", "1_down.sql": "b",
		},
		"plain SQL, 1 file applied, 1 skipped (migrations/1_a/up.sql); the subfolder migrations has migrations, which were skipped": {
			"schema.sql": "CREATE TABLE t ()", "migrations/1_a/up.sql": "",
		},
		"tern, 1 file applied, 0 skipped": {"1_a.sql": `{{ template "s/a.sql" }}`, "s/a.sql": ""},
		"golang-migrate, 3 files applied, 4 skipped (seed.sql, 3 down migrations)": {
			"1_a.up.sql": "", "1_a.down.sql": "", "2_b.up.sql": "", "2_b.down.sql": "", "3_c.up.sql": "", "3_c.down.sql": "", "seed.sql": "",
		},
		"plain SQL, 1 file applied, 0 skipped; SET LOCAL at 1_a.sql:2 has no effect outside a transaction: name the tool with --migration-tool or simtest.Migrations": {
			"1_a.sql": "a;\nset local x = 1",
		},
		"plain SQL, 1 file applied, 0 skipped; SET TRANSACTION at 1_a.sql:1 has no effect outside a transaction: name the tool with --migration-tool or simtest.Migrations": {
			"1_a.sql": "set transaction read only;\na",
		},
		"plain SQL, 2 files applied, 0 skipped; sqlx applies numbered files beside *.up.sql, and golang-migrate skips them: name the tool with --migration-tool or simtest.Migrations": {
			"1_a.up.sql": "", "2_b.sql": "",
		},
	} {
		plan, err := migration.Read(fsys.fs(), "")
		require.NoError(t, err)
		require.Equal(t, want, plan.Summary())
	}
}

func FuzzRead(f *testing.F) {
	for _, test := range layouts {
		for name, text := range test.files {
			f.Add(name, text)
		}
	}
	f.Fuzz(func(t *testing.T, name, text string) {
		if !fs.ValidPath(name) || name == "." {
			t.Skip()
		}
		for _, tool := range append(migration.ToolNames(), "") {
			if plan, err := migration.Read(files{name: text}.fs(), tool); err == nil {
				for _, step := range plan.Steps {
					require.NotEmpty(t, step.Statements)
				}
			}
		}
	})
}

func TestAFileThatItsToolWouldRefuseLoadsWithAWarning(t *testing.T) {
	const index = "create index concurrently on t (v);\n"
	for _, test := range []struct {
		files files
		want  string // "" for no warning
	}{
		{
			files{"1_a.sql": gooseUp + "a;\n" + index},
			"1_a.sql:3 can't run in a transaction, so goose would refuse the file: add the line -- +goose NO TRANSACTION",
		},
		{files{"1_a.sql": gooseUp + index}, "1_a.sql:2 can't run in a transaction, so goose would refuse"},
		{files{"1_a.sql": gooseUp + "-- a note\nDROP INDEX\nCONCURRENTLY i;"}, "1_a.sql:3 can't"},
		{files{"1_a.sql": gooseUp + "vacuum t;"}, "goose would refuse"},
		{files{"a.sql": gooseUp + index, "b.sql": "b"}, "goose would refuse"},
		{files{"1_a.sql": "-- +goose NO TRANSACTION\n" + gooseUp + index}, ""},
		{files{"1_a.sql": gooseUp + "commit;\n" + index}, ""},
		{files{"1_a.sql": gooseUp + "a;\n-- +goose Down\n" + index}, ""},
		{files{"1_a.sql": "-- migrate:up\n" + index}, "dbmate would refuse the file: write -- migrate:up transaction:false"},
		{files{"1_a.sql": "-- migrate:up transaction:false\n" + index}, ""},
		{files{"1_a.sql": "-- +migrate Up\n" + index}, "sql-migrate would refuse"},
		{files{"1_a.sql": index + ternDown}, "tern would refuse"},
		{files{"1_a.sql": index, "atlas.sum": ""}, "Atlas would refuse"},
		{files{"migrations/1_a.sql": index, "Cargo.toml": "[dependencies.sqlx]"}, "sqlx would refuse the file: begin it with the line -- no-transaction"},
		{files{"2025-01-01-120000_a/up.sql": index}, "Diesel would refuse"},
		{files{"2025-01-01-120000_a/up.sql": index, "2025-01-01-120000_a/metadata.toml": "run_in_transaction = false"}, ""},
		{files{"1_a.up.sql": "a;" + index}, "golang-migrate would refuse the file: give the statement a file of its own"},
		{files{"1_a.up.sql": index}, ""},
		{files{"V1__a.sql": index}, ""},
		{files{"a.sql": "a;" + index}, ""},
		{files{"1_a.sql": gooseUp + "reindex (concurrently) index i;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "REINDEX(VERBOSE,CONCURRENTLY true)TABLE t;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "reindex (verbose) table concurrently t;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "reindex (verbose) schema s;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "create index -- a note\nconcurrently on t (v);"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "cluster;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "alter database d set tablespace s;"}, "goose would refuse"},
		{files{"1_a.sql": gooseUp + "cluster t;"}, ""},
		{files{"1_a.sql": gooseUp + "reindex (verbose, concurrently false) index i;"}, ""},
		{files{"1_a.sql": gooseUp + "reindex index i /* not concurrently */;"}, ""},
	} {
		plan, err := migration.Read(test.files.fs(), "")
		require.NoError(t, err)
		if test.want == "" {
			assert.Empty(t, plan.Warnings, test.files)
			continue
		}
		assert.False(t, plan.Steps[0].Transaction, test.files)
		assert.Len(t, plan.Warnings, 1, test.files)
		assert.Contains(t, plan.Summary(), test.want)
	}
}

// PostgreSQL runs a query of several statements in a transaction, even after a COMMIT in it.
func TestTheWarningFollowsWhatTheToolSendsAsOneQuery(t *testing.T) {
	const (
		index      = "create index concurrently on t (v);\n"
		alter      = "alter table t add v int;\n"
		ownFile    = " would refuse the file: give the statement a file of its own"
		goose      = "-- +goose NO TRANSACTION\n" + gooseUp
		begin, end = "-- +goose StatementBegin\n", "-- +goose StatementEnd\n"
		dbmate     = "-- migrate:up transaction:false\n"
		journal    = `{"entries": [{"tag": "0000_a"}]}`
	)
	for name, test := range map[string]struct {
		files files
		want  string // "" for no warning
	}{
		"dbmate": {
			files{"1_a.sql": "-- migrate:up\n" + alter + index},
			"1_a.sql:3 can't run in a transaction or in one query with other statements, so dbmate" + ownFile + ", and there write -- migrate:up transaction:false",
		},
		"dbmate without a transaction": {files{"1_a.sql": dbmate + alter + index}, "dbmate" + ownFile},
		"dbmate after its advice":      {files{"1_a.sql": "-- migrate:up\n" + alter, "2_b.sql": dbmate + index + "-- a note\n-- migrate:down\na;b;"}, ""},
		"dbmate's sections":            {files{"1_a.sql": dbmate + index + "-- migrate:down\n" + dbmate + index + "-- migrate:down\n"}, ""},
		"dbmate after COMMIT":          {files{"1_a.sql": "-- migrate:up\ncommit;\n" + index}, "dbmate" + ownFile},
		"a block of goose":             {files{"1_a.sql": goose + begin + index + index + end}, "goose" + ownFile},
		"a block in a transaction":     {files{"1_a.sql": gooseUp + begin + index + index + end}, "goose" + ownFile + ", and there add the line -- +goose NO TRANSACTION"},
		"a line of goose":              {files{"1_a.sql": goose + "a\nb; " + index}, "goose" + ownFile},
		"two blocks":                   {files{"1_a.sql": goose + begin + index + end + begin + index + end}, ""},
		"lines after a block":          {files{"1_a.sql": goose + begin + alter + alter + end + index + index}, ""},
		"a later statement":            {files{"1_a.sql": goose + index + begin + alter + index + end}, "1_a.sql:6 can't"},
		"a block of sql-migrate":       {files{"1_a.sql": "-- +migrate Up notransaction\n-- +migrate StatementBegin\n" + index + index + "-- +migrate StatementEnd\n"}, "sql-migrate" + ownFile},
		"lines of sql-migrate":         {files{"1_a.sql": "-- +migrate Up notransaction\n" + index + index}, ""},
		"golang-migrate after COMMIT":  {files{"1_a.up.sql": "begin;\n" + alter + "commit;\n" + index}, "golang-migrate" + ownFile},
		"Postgrator after COMMIT":      {files{"1.do.a.sql": "commit;\n" + index}, "Postgrator" + ownFile},
		"sqlx":                         {files{"1_a.sql": "-- no-transaction\n" + index + index}, "sqlx" + ownFile},
		"Diesel":                       {files{"2025-01-01-120000_a/up.sql": index + index, "2025-01-01-120000_a/metadata.toml": "run_in_transaction = false"}, "Diesel" + ownFile},
		"tern after COMMIT":            {files{"1_a.sql": "commit;\n" + index + ternDown}, "tern would refuse the file: add the line ---- tern: disable-tx ----"},
		"tern without a transaction":   {files{"1_a.sql": "---- tern: disable-tx ----\n" + alter + index}, ""},
		"Atlas":                        {files{"1_a.sql": "-- atlas:txmode none\n\n" + alter + index, "atlas.sum": ""}, ""},
		"Drizzle after COMMIT":         {files{"0000_a.sql": "commit;\n" + index, "meta/_journal.json": journal}, "Drizzle would refuse the file: use a runner"},
		"Drizzle after a breakpoint":   {files{"0000_a.sql": "commit;--> statement-breakpoint\n" + index, "meta/_journal.json": journal}, ""},
	} {
		plan, err := migration.Read(test.files.fs(), "")
		require.NoError(t, err, name)
		if test.want == "" {
			assert.Empty(t, plan.Warnings, name)
		} else {
			assert.Contains(t, plan.Summary(), test.want, name)
		}
	}
}

// dbmate 2.36 and sql-migrate fail with "unexpected transaction status idle" if they find no transaction to commit.
func TestAWarningSaysThatAFileEndsItsToolsTransaction(t *testing.T) {
	const dbmate, block = "-- migrate:up\n", "BEGIN;\na;\nCOMMIT;\n"
	for text, want := range map[string]string{
		dbmate + block: "1_a.sql:4 ends the transaction around the file, so dbmate would refuse the file: " +
			"remove the file's own BEGIN and COMMIT, or write -- migrate:up transaction:false",
		dbmate + "commit;":                                                       "1_a.sql:2 ends",
		dbmate + "commit;\na;":                                                   "1_a.sql:2 ends",
		dbmate + "a;\nrollback;":                                                 "1_a.sql:3 ends",
		dbmate + "start transaction;\nend; -- a":                                 "1_a.sql:3 ends",
		dbmate + "a;\ncommit and no chain;":                                      "1_a.sql:3 ends",
		dbmate + block + block:                                                   "1_a.sql:7 ends",
		dbmate + "commit;\nvacuum;":                                              "1_a.sql:3 can't run in a transaction",
		"-- +migrate Up\n" + block:                                               "so sql-migrate would refuse the file: remove the file's own BEGIN and COMMIT, or write -- +migrate Up notransaction",
		"-- +migrate Up notransaction\n" + block:                                 "",
		"-- migrate:up transaction:false\n" + block:                              "",
		gooseUp + block:                                                          "",
		dbmate + "begin;\na;":                                                    "",
		dbmate + "a;\ncommit;\nbegin;\nb;":                                       "",
		dbmate + "a;\ncommit /* b */ AND\nCHAIN;":                                "",
		dbmate + "savepoint s;\nrollback to s;":                                  "",
		dbmate + "a;\n-- migrate:down\n" + block:                                 "",
		dbmate + "do $$ begin\na;\nend; $$;":                                     "",
		dbmate + "create function f() returns int begin atomic\nselect 1;\nend;": "",
	} {
		plan, err := migration.Read(files{"1_a.sql": text}.fs(), "")
		require.NoError(t, err, text)
		if want == "" {
			assert.Empty(t, plan.Warnings, text)
		} else if assert.Len(t, plan.Warnings, 1, text) {
			assert.Contains(t, plan.Warnings[0], want, text)
		}
	}
}
