package sql_test

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// sharedObjects lists the relations and functions that both servers have under the same name. A
// TOAST table is named after an OID, and minor versions differ in what pg_upgrade calls.
const sharedObjects = `with relations as (select oid::regclass::text as name, * from pg_class where oid < 12000 or relname !~ '^pg_toast'),
	routines as (select * from pg_proc where proname !~ '^binary_upgrade')
`

// forgetBodies does for the built-in SQL functions what forgetText does for those of extensions.
const forgetBodies = `update pg_proc set prosrc = '', prosqlbody = null
	where prolang = 14 and (oid < 16384 or oid in (select objid from pg_depend where deptype = 'e'))`

// notCompared matches the functions that report on the server's memory and log, and the two that the
// simulator lacks.
var notCompared = regexp.MustCompile(`^pg_get_(backend_|shmem_|multixact_|wal_|replication_|object_address|catalog_foreign_keys)`)

// rowsByObject returns the rows of a query as text, by their first column.
func rowsByObject(t *testing.T, conn *pgx.Conn, query string) map[string]string {
	result := conn.PgConn().ExecParams(t.Context(), sharedObjects+query, nil, nil, nil, nil).Read()
	require.NoError(t, result.Err, query)
	require.NotEmpty(t, result.Rows, query)
	out := map[string]string{}
	for _, row := range result.Rows {
		for _, value := range row[1:] {
			if value == nil {
				value = []byte("NULL")
			}
			out[string(row[0])] += incidental.ReplaceAllString(string(value), "…") + " | "
		}
	}
	return out
}

// The pg_get_* functions describe every object of the catalog as PostgreSQL does.
func TestDefinitionsOfAllObjects(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	theirs, err := pgx.Connect(t.Context(), referee(t).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, theirs.Close(t.Context())) }()
	ours := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, ServerVersion: refereeVersion}), 1)
	file := func(name string) string { return strings.Join(toolLines(t, name), "\n") }
	for _, conn := range []*pgx.Conn{theirs, ours} {
		simbed.Exec(t, conn, file("schema.sql"))
		simbed.Exec(t, conn, file("application.sql"))
	}
	simbed.Exec(t, theirs, forgetBodies)
	for i, query := range strings.Split(file("definitions.sql"), "\n\n") {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			want, got := rowsByObject(t, theirs, query), rowsByObject(t, ours, query)
			all := maps.Clone(want)
			maps.Copy(all, got)
			for object := range all {
				if want[object] != got[object] {
					t.Errorf("%s\nPostgreSQL: %q\nsimulator:  %q", object, want[object], got[object])
				}
			}
		})
	}
	for function := range rowsByObject(t, theirs, "select proname, 1 from pg_proc where proname ~ '^pg_get_'") {
		assert.NotEqual(t, notCompared.MatchString(function), strings.Contains(file("definitions.sql"), function+"("), function)
	}
	// Tools also pass the OID of an object of another kind, or of one that was just dropped.
	functions := rowsByObject(t, ours, "select proname, 1 from pg_proc where proname ~ '^pg_get_' and proargtypes::text = '26'")
	for function := range functions {
		_, err := ours.Exec(t.Context(), "select "+function+`(oid) from (select oid from pg_class union select oid from pg_type
			union select oid from pg_constraint union select oid from pg_namespace union select oid from pg_trigger
			union select oid from pg_statistic_ext union select oid from pg_roles union values (0::oid), (999999)
			except select aggfnoid::oid from pg_aggregate) objects`)
		assert.NoError(t, err, function)
	}
}
