package dml_test

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// aboutOneTable has queries of the kind that tools send for each table.
const aboutOneTable = `select * from information_schema.columns where table_schema = current_schema() and table_name = 't0'
select * from information_schema.key_column_usage where table_name = 't0'
select * from information_schema.table_constraints where table_name = 't0'::text
select * from pg_indexes where tablename = 't0'
select s.data_type from pg_attribute a join pg_class c on c.oid = attrelid left join information_schema.columns s on table_name = relname and column_name = attname where relname = 't0'
select pg_get_constraintdef(oid), obj_description(oid) from pg_constraint where conrelid = 't0'::regclass
select pg_get_expr(adbin, adrelid) from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) where attrelid = to_regclass('t0')`

// Neither the rows that such a query reads nor its allocations grow with the other tables.
func TestWorkOfCatalogQueries(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	create := func(i int) {
		c.must(t, fmt.Sprintf("create table t%d (id serial primary key, n int default 1 check (n > 0))", i))
	}
	allocations := func(sql string) float64 {
		return testing.AllocsPerRun(1, func() {
			res, _, err := c.metered(t, sql, 300)
			require.NoError(t, err, sql)
			require.NotEmpty(t, res.rows, sql)
		})
	}
	create(0)
	alone := map[string]float64{}
	for sql := range strings.Lines(aboutOneTable) {
		alone[sql] = allocations(sql)
	}
	const others = 200
	for i := range others {
		create(i + 1)
	}
	for sql, before := range alone {
		assert.Less(t, allocations(sql), before+others, sql)
	}
}

// beforeDDL has what migrations look at before they change a table.
const beforeDDL = aboutOneTable + `
select from information_schema.tables where table_name = 't0'
select from information_schema.table_constraints where table_name = 't0' and constraint_name = 't0_pkey'
select from information_schema.table_constraints where constraint_name = 'absent'
select from information_schema.table_constraints where constraint_schema = 'public' and constraint_name = 't0' || '_absent'
select from information_schema.table_constraints where constraint_name in ('t0_pkey', 'absent')
select from information_schema.check_constraints where constraint_name = 'absent'
select from information_schema.key_column_usage where constraint_name = 't0_pkey'
select from information_schema.referential_constraints where constraint_name = 'absent'
select from information_schema.constraint_column_usage where constraint_name = 't0_pkey'
select from information_schema.columns where table_name in ('t0', 'absent') and column_name = 'n'
select from information_schema.tables where table_schema = 'public' and table_name in ('t0', 'v0')
select from pg_indexes where indexname in ('t0_pkey', 'absent')
select from pg_type where typname in ('e0', 'd0')
select from information_schema.schemata where schema_name = 'public'
select from information_schema.views where table_name = 'v0'
select from information_schema.sequences where sequence_name = 't0_id_seq'
select from pg_tables where schemaname = 'public' and tablename = 't0'
select from pg_indexes where indexname = 't0_pkey'
select from pg_class where relname = 't0' and pg_table_is_visible(oid)
select from pg_constraint where conname = 't0_n_check'
select from pg_type t join pg_enum on enumtypid = t.oid where typname = 'e0' and enumlabel = 'a'
select from pg_trigger where tgname = 'g0'
select from pg_policies where tablename = 't0' and policyname = 'p'
select from pg_proc where proname = 'f0'
select from pg_roles where rolname = 'clerk'
select from pg_extension where extname = 'citext'
select pg_get_serial_sequence('t0', 'id'), col_description('t0'::regclass, 1)`

// After DDL, a lookup doesn't make the rows of the other tables again.
func TestWorkOfLookupsBetweenDDL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	create := func(i int) {
		c.must(t, strings.NewReplacer("\n", ";", "#", strconv.Itoa(i)).Replace(makeTable))
	}
	allocated := func() map[string]int {
		bytes := map[string]int{}
		for sql := range strings.Lines(beforeDDL) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.must(t, "do $$ declare r record; begin "+sql+" into r; alter table t0 alter n set default 1; perform exists ("+sql+"); end $$")
			runtime.ReadMemStats(&after)
			bytes[sql] = int(after.TotalAlloc - before.TotalAlloc)
		}
		return bytes
	}
	create(0)
	allocated() // loads what the first statement of a kind needs
	alone := allocated()
	const others, bytesForEach = 300, 400
	for i := range others {
		create(i + 1)
	}
	allocated() // the DDL has pushed the system views out of the parser's cache
	for sql, bytes := range allocated() {
		assert.Less(t, bytes, alone[sql]+others*bytesForEach, sql)
	}
}

// makeTable and changeTable are DDL for the table whose number stands in place of #.
const (
	makeTable = `create type e# as enum ('a', 'b')
create domain d# as int
create table t# (id serial primary key, e e# default 'a', d d#, n int check (n > 0))
create policy p on t# using (n > 1)
create function f#(a int) returns int return a
create view v# as select id from t#`
	changeTable = `grant select on t# to public
grant execute on function f# to public
alter table t# add c int unique
alter table t# alter c type bigint
alter table t# rename c to b
alter table t# drop b
alter table t# owner to current_user
alter type e# rename value 'a' to 'c'
alter domain d# add check (value > 0)
truncate t# restart identity
create schema s#
alter table t# set schema s#
drop policy p on s#.t#
drop function f#
drop view v#
drop table s#.t#
drop type e#
drop domain d#
drop schema s#`
)

// A look at every descriptor allocates at least a list of them, so the bytes show whether DDL on
// one table takes such a look.
func TestWorkOfDDL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	allocated := func(statements string, table int) map[string]int {
		bytes := map[string]int{}
		for sql := range strings.Lines(statements) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.must(t, strings.ReplaceAll(sql, "#", strconv.Itoa(table)))
			runtime.ReadMemStats(&after)
			bytes[sql] = int(after.TotalAlloc - before.TotalAlloc)
		}
		return bytes
	}
	const lifeOfTable = makeTable + "\n" + changeTable
	allocated(lifeOfTable, 0) // loads what the first statement of a kind needs
	alone := allocated(lifeOfTable, 0)
	const others, bytesForEach = 300, 400
	for i := range others {
		c.must(t, strings.ReplaceAll(strings.ReplaceAll(makeTable, "\n", ";"), "#", strconv.Itoa(i+1)))
	}
	for sql, bytes := range allocated(lifeOfTable, 0) {
		assert.Less(t, bytes, alone[sql]+others*bytesForEach, sql)
	}
}
