package sql_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// The rows that a session keeps of the catalogs follow every change on another node.
func TestKeptCatalogsFollowChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, writer, reader, _ := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, writer, "create table t as select 1 as a")
		for change, rows := range map[string]string{
			"analyze t":                           "pg_class where relname = 't' and reltuples = 1",
			"create role clerk":                   "pg_roles where rolname = 'clerk'",
			"create database other":               "pg_database where datname = 'other'",
			"alter table t alter a set default 1": "pg_attrdef where adrelid = 't'::regclass",
		} {
			require.Equal(t, "0", simbed.Value(t, reader, "select count(*) from "+rows), change)
			simbed.Exec(t, writer, change)
			require.Equal(t, "1", simbed.Value(t, reader, "select count(*) from "+rows), change)
		}
	})
}

// A search by a key, which looks at only some descriptors, finds the rows that the whole catalog has.
func TestCatalogSearchesFindAllRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	synctest.Test(t, func(t *testing.T) {
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
		simbed.Exec(t, conn, strings.Join(toolLines(t, "schema.sql"), "\n"))
		simbed.Exec(t, conn, "begin; create table uncommitted (id serial primary key)") // the session now keeps no search
		for key := range strings.FieldsSeq(`pg_class.oid pg_class.relname pg_attribute.attrelid pg_attrdef.adrelid
			pg_index.indexrelid pg_index.indrelid pg_constraint.oid pg_constraint.conrelid pg_constraint.contypid
			pg_constraint.conname pg_trigger.oid pg_trigger.tgrelid pg_trigger.tgname pg_policy.polrelid pg_policy.polname
			pg_type.oid pg_type.typname pg_enum.enumtypid pg_proc.proname pg_sequence.seqrelid pg_rewrite.ev_class
			pg_inherits.inhrelid pg_description.objoid pg_depend.objid pg_depend.refobjid`) {
			table, column, _ := strings.Cut(key, ".")
			condition := cmp.Or(map[string]string{
				"objid": "classid = 1259", "refobjid": "refclassid = 1259", // their indexes begin with the class
				"proname": "(prolang > 13 or proname like 'di%')", // of the thousands in C, a few will do
			}[column], "true")
			simbed.Exec(t, conn, fmt.Sprintf(`do $$ declare r record; begin
				for r in select %[2]s as key, array_agg(c::text) as want from %[1]s c where %[3]s group by 1 loop
					assert r.want = array(select c::text from %[1]s c where %[3]s and %[2]s = r.key), r.want;
				end loop;
				assert found;
			end $$`, table, column, condition))
		}
	})
}

// A search by a list of names, or for a computed name, finds the same rows in the same order as IS TRUE,
// which hides the condition from the planner.
func TestCatalogSearchesByNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Only before version 18 does a NOT NULL have a computed name.
		conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: 15}), 1)
		simbed.Exec(t, conn, "create extension citext; create table b (id int primary key); create table a (id int primary key)")
		for search := range strings.Lines(`pg_class c where relname in ('a', 'b', 'a', 'absent')
			pg_class c where relname in ('a', null)
			pg_class c where relname in ('a', 'pg_class', 'pg_type')
			pg_class c where relname in ('a', relname)
			pg_class c where relname not in ('a', 'b')
			pg_type c where typname in ('a', '_b', 'citext')
			pg_proc c where proname in ('citext_eq', 'citext_ne')
			pg_constraint c where conname in ('a_pkey', 'b' || '_pkey')
			pg_extension c where extname in ('citext', 'absent')
			information_schema.table_constraints c where constraint_name = not_null
			information_schema.table_constraints c where constraint_name in ('a_pkey', null, not_null)
			information_schema.check_constraints c where not_null = constraint_name
			information_schema.check_constraints c where constraint_name not in ('a', 'b')
			pg_class c where (relname || repeat('a', 59) || '😀')::name = truncated`) {
			from, condition, _ := strings.Cut(search, " where ")
			simbed.Exec(t, conn, fmt.Sprintf(`do $$ declare
				not_null text = format('2200_%%s_1_not_null', 'a'::regclass::oid);
				truncated text = repeat('a', 60);
			begin
				assert (select array_agg(c::text) from %[1]s where %[2]s) = (select array_agg(c::text) from %[1]s where (%[2]s) is true);
			end $$`, from, condition))
		}
	})
}
