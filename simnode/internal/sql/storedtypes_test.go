package sql_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// Stored SQL that uses a type, and a change of that type on another node, never both commit.
func TestStoredSQLBesideAChangedType(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const rename = "alter type m rename value 'a' to 'b'"
	for _, c := range []struct{ change, use string }{
		{rename, "create view w as select 'a'::m::text"},
		{rename, "create view w as select 1 where f() = 'a'"},
		{rename, "create view w as select cardinality('{a}'::m[])"},
		{rename, "create view w as select '(a)'::pair is null"},
		{rename, "create materialized view w as select 'a'::m::text"},
		{rename, "alter table t alter n set default length('a'::m::text)"},
		{rename, "create table u (v text default 'a'::m)"},
		{rename, "alter table t add check (f() = 'a')"},
		{rename, "create index on t (n) where f() = 'a'"},
		{rename, "create policy p on t using (f() = 'a')"},
		{rename, "create trigger g before update on t for each row when (f() = 'a') execute function suppress_redundant_updates_trigger()"},
		{rename, "create domain d as int check (f() = 'a')"},
		{rename, "create function g() returns bool return f() = 'a'"},
		{rename, "create function g(b bool default f() = 'a') returns bool return b"},
		{"drop type pair", "create view w as select null::pair is null"},
		{"alter type pair rename attribute v to x", "create view w as select (null::pair).v::text"},
	} {
		for _, order := range [][]string{{c.change, c.use}, {c.use, c.change}} {
			t.Run(order[0], func(t *testing.T) {
				simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, first, `create type m as enum ('a'); create type pair as (v m);
					create function f() returns m immutable language sql as 'select enum_first(null::public.m)'`)
					simbed.Exec(t, first, "begin; "+order[0])
					simbed.Exec(t, second, "begin; "+order[1])
					simbed.Exec(t, first, "commit")
					_, err := second.Exec(t.Context(), "commit")
					assert.Equal(t, "40001", simbed.SQLState(err), order)
				})
			})
		}
	}
}
