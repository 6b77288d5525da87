package migration_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/migration"
)

func TestNothingRunsAfterWhatLooksLikeADownMarker(t *testing.T) {
	for marker, up := range map[string]string{
		"-- Down Migration: empty it":       "-- Up Migration: fill it\n",
		"-- Down: drop it":                  "-- Up\n",
		"-- DOWN":                           "-- UP\n",
		"---- +goose Down":                  gooseUp,
		"-- + goose down":                   "\n",
		"-- goose Down":                     gooseUp,
		"/* +goose Down */":                 gooseUp,
		"--- migrate:down":                  "-- migrate:up\n",
		"--- +migrate Down":                 "-- +migrate Up\n",
		"-- @undo":                          "\n",
		"-- !downs":                         "-- !Ups\n",
		"--- create above / drop below ---": "\n",
	} {
		name := "1_a.sql"
		if up == "-- !Ups\n" {
			name = "1.sql"
		}
		_, err := migration.Read(files{name: up + "a;\n" + marker + "\nno;"}.fs(), "")
		require.ErrorContains(t, err, name+`:3: "`+marker+`"`)

		plan, err := migration.Read(files{name: up + "a;\n" + marker + "\n-- nothing"}.fs(), "")
		require.NoError(t, err, marker)
		require.Equal(t, "a", describe(plan), marker)
	}
}

func TestAHeaderMayDescribeTheDownMigration(t *testing.T) {
	for name, header := range map[string]string{
		"1_a.up.sql": "-- To undo:\n--   migrate down\n",
		"a.sql":      "-- To undo:\n--   migrate down\n",
		"b.sql":      "-- Up: adds a table\n-- Down: drops it\n",
	} {
		plan, err := migration.Read(files{name: header + "a"}.fs(), "")
		require.NoError(t, err, name)
		require.Equal(t, "a", describe(plan), name)
	}
}

func TestANamedToolDecidesWhatADownCommentMeans(t *testing.T) {
	const text = "a;\n-- Down Migration: empty it\nb"
	for _, test := range []struct{ tool, file, want string }{
		{"node-pg-migrate", "1_a.sql", "a"},
		{"plain", "1_a.sql", "a,b"},
		{"", "1_a.up.sql", "[a,b]"},
		{"", "V1__a.sql", "[a,b]"},
	} {
		plan, err := migration.Read(files{test.file: text}.fs(), test.tool)
		require.NoError(t, err, test)
		require.Equal(t, test.want, describe(plan), test)
	}
}

func TestQuotedMarkersShowNoTool(t *testing.T) {
	for _, marker := range []string{
		"-- +goose Down", "-- migrate:down", "-- Down Migration", "-- //@UNDO", "# --- !Downs", "-- atlas:txtar",
		"---- create above / drop below ----", liquibase + "--changeset me:1 dbms:mysql",
	} {
		for _, statement := range []string{
			"copy t from stdin;\n" + marker + "\n\\.\n", "insert into t values ('\n" + marker + "',  1);", "do $$\n" + marker + "\n$$;",
		} {
			plan, err := migration.Read(files{"1_dump.sql": statement + "\nlast"}.fs(), "")
			require.NoError(t, err, statement)
			require.Equal(t, []string{"plain SQL"}, plan.Tools, statement)
			require.Len(t, plan.Steps[0].Statements, 2, statement)
		}
	}
}

func TestAHeadingAboveTheUndoingOfTheFileIsADownMarker(t *testing.T) {
	const up = "create table a();\ncreate table b();"
	for header, markers := range map[string][]string{
		"\n":              {"\n-- Down: drop all", "\n-- DOWN (rollback)", "\n-- down-migration", "\n-- Migration Down", "\n-- goose Down: undo", "\n-- Rollback"},
		gooseUp:           {"\n-- +gose Down", "\n-- goose Down: undo", " -- +goose Down"},
		"-- migrate:up\n": {"\n-- migrate_down", "\n-- migrate down: undo"},
	} {
		for _, marker := range markers {
			_, err := migration.Read(files{"1_a.sql": header + up + marker + "\nbegin;\ndelete from a;\nDROP TABLE IF EXISTS public.\"b\";"}.fs(), "")
			require.ErrorContains(t, err, marker[1:]+`" looks like the beginning of a down part`)
		}
	}
	for _, text := range []string{
		"alter table a add column c int;\n-- Undo\nalter table a drop column c;",
		"-- DOWN\ndrop table a;",
		gooseUp + "alter table a rename to b; -- +goose Down\nalter table b rename to a;",
	} {
		_, err := migration.Read(files{"1_a.sql": text}.fs(), "")
		require.ErrorContains(t, err, "down part", text)
	}
}

func TestProseAboutDownMigrationsIsNoMarker(t *testing.T) {
	for _, text := range []string{
		"-- Migration: add a\n-- Down migration: DROP TABLE a;\ncreate table a();",
		"-- Down migration: not possible\ndrop table old;",
		"create table b();\n-- Down migrations are not supported.\ndrop table b;",
		"begin;\ncreate table a();\n-- DOWN MIGRATION (run by hand)\n-- drop table a;\ncommit;",
		"create table votes(\n-- down\ndown int);\ncreate index on votes(down);",
		"create table helper();\n-- Tear down\ndrop table helper;",
		"create table a();\n-- Rollback: drop table a\ndrop table old;",
		"create table helper();\n-- Rollback: nothing to do\ninsert into a table helper;\ndrop table helper;",
	} {
		_, err := migration.Read(files{"1_a.sql": text}.fs(), "")
		require.NoError(t, err, text)
	}
}
