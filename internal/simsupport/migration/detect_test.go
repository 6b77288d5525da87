package migration_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

const (
	earlier  = "20200101000000_"
	later    = "20250101000000_"
	addValue = "alter type e add value 'x'"
)

func TestWeakSignsChangeNoPlainScript(t *testing.T) {
	const function = "create function f() as $$ create temp table t () on commit drop $$"
	for name, test := range map[string]struct {
		files      files
		tool, want string
	}{
		"part of a word":      {files{earlier + "init.sql": "a;b", later + "b.sql": "create table service_roles"}, "plain SQL", "a,b create table service_roles"},
		"a column":            {files{later + "b.sql": "a;add service_role text;oauth.uid()"}, "plain SQL", "a,add service_role text,oauth.uid()"},
		"Supabase's role":     {files{earlier + "init.sql": "a", later + "b.sql": `GRANT r TO anon, "service_role"`}, "Supabase", `a GRANT r TO anon, "service_role"`},
		"Supabase's function": {files{earlier + "init.sql": addValue + ";a", later + "b.sql": "b;auth.uid()"}, "Supabase", addValue + ",a [b,auth.uid()]"},
		"a function's body":   {files{earlier + "a.sql": "a;" + function, later + "b.sql": "b;c"}, "plain SQL", "a," + function + " b,c"},
		"a comment":           {files{later + "a.sql": "a; -- on commit drop\nb"}, "plain SQL", "a,b"},
		"its own transaction": {files{later + "a.sql": "begin;lock table t;commit;a"}, "plain SQL", "begin,lock table t,commit,a"},
		"one file's need":     {files{earlier + "a.sql": "lock table t;a", later + "b.sql": "b;c"}, "sqlx or Supabase", "[lock table t,a] b,c"},
		"a common comment":    {files{"001_a.sql": "-- Up Migration\na;\n-- Down Migration\nno", "functions.sql": "b;c"}, "node-pg-migrate and plain SQL", "a b,c"},
		"a new enum value":    {files{"1_a.sql": "-- Up Migration\na", "2_b.sql": addValue + ";b"}, "node-pg-migrate", "a " + addValue + ",b"},
		"sqlx's comment":      {files{"1_a.sql": "-- no-transaction\na", "2-b.sql": "b"}, "sqlx and plain SQL", "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, pattern := range []string{".", "*.sql"} {
				plan, err := migration.Read(test.files.fs(), "", pattern)
				require.NoError(t, err)
				require.Equal(t, test.want, describe(plan))
				require.Equal(t, test.tool, strings.Join(plan.Tools, " and "))
			}
		})
	}
}

func TestOnlyANamedToolSkipsWhatMayBeAMigration(t *testing.T) {
	for _, test := range []struct {
		tool, skipped string
		files         files
	}{
		{"Flyway", "1_schema.sql", files{"V2__old.sql": "a", "1_schema.sql": "no", "2_data.sql": "no"}},
		{"Flyway", "schema.sql", files{"V2__old.sql": "a", "schema.sql": "no"}},
		{"Flyway", "V3_c.sql", files{"V1__a.sql": "a", "V2__b.sql": "", "V3_c.sql": "no"}},
		{"goose", "00000_init.sql", files{"00000_init.sql": gooseUp + "no", "001_a.sql": gooseUp + "a"}},
		{"goose", "002-b.sql", files{"001_a.sql": gooseUp + "a", "002-b.sql": gooseUp + "no"}},
		{"goose", "views.sql", files{"001_a.sql": gooseUp + "a", "views.sql": gooseUp + "no"}},
		{"tern", "002-b.sql", files{"001_a.sql": "a;\n" + ternDown, "002-b.sql": "no"}},
		{"Play", "3.sql", files{"1.sql": "-- !Ups\na", "3.sql": "-- !Ups\nno"}},
		{"Postgrator", "2_b.sql", files{"1.do.sql": "a", "1.undo.sql": "no", "2_b.sql": "no"}},
		{"golang-migrate", "schema.sql", files{"1_a.up.sql": "a", "schema.sql": "no", "views.sql": "no"}},
		{"Diesel", "1_schema/tables.sql", files{"1_schema/tables.sql": "no", "2_a/up.sql": "a", "3_b/up.sql": ""}},
		{"Prisma", "1_schema.sql", files{"1_schema.sql": "no", "2_a/migration.sql": "a"}},
	} {
		t.Run(test.tool+" "+test.skipped, func(t *testing.T) {
			_, err := migration.Read(test.files.fs(), "")
			require.Error(t, err)
			require.Regexp(t, "^"+test.skipped+": .*"+test.tool+".*--migration-tool.*plain", err.Error())

			plan, err := migration.Read(test.files.fs(), test.tool)
			require.NoError(t, err)
			require.Equal(t, "a", describe(plan))

			plan, err = migration.Read(test.files.fs(), "plain")
			require.NoError(t, err)
			require.Contains(t, plan.Applied, test.skipped)
		})
	}
}

func TestAProjectsFilesConfirmItsTool(t *testing.T) {
	for _, test := range []struct {
		files         files
		tool, pattern string
	}{
		{files{"supabase/migrations/" + earlier + "init.sql": "no", "supabase/migrations/" + later + "a.sql": "a"}, "", "supabase/migrations"},
		{files{earlier + "init.sql": "no", later + "a.sql": "a"}, "supabase", "."},
		{files{"evolutions/default/1.sql": "-- !Ups\na", "evolutions/default/3.sql": "-- !Ups\nno"}, "", "."},
		{files{"flyway.conf": "flyway.url=u", "V2__a.sql": "a", "1_old.sql": "no"}, "", "."},
		{files{"resources/db/migration/V2__a.sql": "a", "resources/db/migration/V1_old.sql": "no"}, "", "."},
		{files{"migration_lock.toml": "", "2_a/migration.sql": "a", "1_old.sql": "no"}, "", "."},
		{files{"tern.conf": "", "1_a.sql": "a", "2-b.sql": "no"}, "", "."},
		{files{"V2__a.sql": "a", "1_old.sql": "no"}, "", "V*.sql"},
	} {
		plan, err := migration.Read(test.files.fs(), test.tool, test.pattern)
		require.NoError(t, err, test)
		require.Equal(t, "a", describe(plan), test)
	}
}
