package sql_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// Two transactions on different nodes that together would break a constraint never both
// commit, whichever comes first.
func TestConstraintsBesideOtherNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const parent = "create table p (id int primary key, code numeric unique, d int default 2); insert into p values (1, 1.0), (2, 2); "
	for _, test := range []struct{ name, schema, one, other string }{
		{"unique", "create table u (v numeric unique)", "insert into u values (1.0)", "insert into u values (1.00)"},
		{"unique text", "create table u (v char(5) unique)", "insert into u values ('a')", "insert into u values ('a  ')"},
		{"unique float", "create table u (v float8 unique)", "insert into u values (0)", "insert into u values ('-0')"},
		{"unique interval", "create table u (v interval unique)", "insert into u values ('1 day')", "insert into u values ('24 hours')"},
		{"unique jsonb", "create table u (v jsonb unique)", `insert into u values ('{"a": 1.0}')`, `insert into u values ('{"a": 1.00}')`},
		{"partial", "create table u (v int, w int); create unique index on u (v) where w > 0", "insert into u values (1, 1)", "insert into u values (1, 2)"},
		{
			"partial, updated into it", "create table u (v int, w int); create unique index on u (v) where w > 0; insert into u values (1, 0)",
			"update u set w = 1", "insert into u values (1, 2)",
		},
		{"expression", "create table u (v text); create unique index on u (lower(v))", "insert into u values ('a')", "insert into u values ('A')"},
		{"nulls not distinct", "create table u (v int unique nulls not distinct)", "insert into u values (null)", "insert into u values (null)"},
		{"deferrable", "create table u (v int unique deferrable initially deferred)", "insert into u values (1)", "insert into u values (1)"},
		{"deferrable primary key", "create table u (v int primary key deferrable)", "insert into u values (1)", "insert into u values (1)"},
		{
			"partitions", "create table u (k int, v int, unique (k, v)) partition by list (k); create table u1 partition of u for values in (1)",
			"insert into u values (1, 1)", "insert into u1 values (1, 1)",
		},
		{
			"exclusion", "create extension btree_gist; create table u (r int, v int4range, exclude using gist (r with =, v with &&))",
			"insert into u values (1, '[1,5]')", "insert into u values (1, '[4,9]')",
		},
		{"exclusion of all", "create table u (v int4range, exclude using gist (v with &&))", "insert into u values ('[1,5]')", "insert into u values ('[4,9]')"},
		{
			"exclusion, updated", "create table u (v int4range, exclude using gist (v with &&)); insert into u values ('[1,2]'), ('[8,9]')",
			"update u set v = '[1,5]' where v = '[1,2]'", "update u set v = '[4,9]' where v = '[8,9]'",
		},
		{
			"exclusion with a condition", "create table u (v int4range, w int, exclude using gist (v with &&) where (w > 0)); insert into u values ('[1,5]', 0)",
			"update u set w = 1", "insert into u values ('[4,9]', 1)",
		},
		{
			"exclusion with other numbers", "create extension btree_gist; create table u (r numeric, v int4range, exclude using gist (r with =, v with &&))",
			"insert into u values (1.0, '[1,5]')", "insert into u values (1.00, '[4,9]')",
		},
		{"reference", parent + "create table u (p int references p)", "delete from p where id = 1", "insert into u values (1)"},
		{"reference, key updated", parent + "create table u (p int references p)", "update p set id = 3 where id = 1", "insert into u values (1)"},
		{"reference of another type", parent + "create table u (p int8 references p)", "delete from p where id = 1", "insert into u values (1)"},
		{"reference to a unique key", parent + "create table u (p numeric references p (code))", "delete from p where id = 1", "insert into u values (1.000)"},
		{"reference to a unique key, updated", parent + "create table u (p int references p (code))", "update p set code = 3 where id = 1", "insert into u values (1)"},
		{"cascade", parent + "create table u (p int references p on delete cascade)", "delete from p where id = 1", "insert into u values (1)"},
		{"cascade, updated", parent + "create table u (p int references p on update cascade)", "update p set id = 3 where id = 1", "insert into u values (1)"},
		{"set null", parent + "create table u (p int references p on delete set null); insert into u values (1)", "delete from p where id = 1", "insert into u values (1)"},
		{
			"set default", parent + "create table u (p int default 2 references p on delete set default); insert into u values (1)",
			"delete from p where id = 1", "delete from p where id = 2",
		},
		{"restrict", parent + "create table u (p int references p on delete restrict)", "delete from p where id = 1", "insert into u values (1)"},
		{"deferred reference", parent + "create table u (p int references p deferrable initially deferred)", "delete from p where id = 1", "insert into u values (1)"},
		{
			"reference to itself", "create table u (id int primary key, p int references u); insert into u values (1, null)",
			"delete from u where id = 1", "insert into u values (2, 1)",
		},
		{
			"reference of a partition", parent + "create table u (k int, p int references p) partition by list (k); create table u1 partition of u for values in (1)",
			"delete from p where id = 1", "insert into u1 values (1, 1)",
		},
		{"truncate cascade", parent + "create table u (p int references p)", "truncate p cascade", "insert into u values (1)"},
		{"trigger that locks what it reads", parent + `create table u (p int); create function f() returns trigger language plpgsql as
			'begin perform 1 from p where id = new.p for share; if not found then raise exception ''none''; end if; return new; end';
			create trigger g before insert on u for each row execute function f()`, "delete from p where id = 1", "insert into u values (1)"},
		{
			"default partition, by its name", "create table u (k int) partition by list (k); create table u1 partition of u default",
			"create table u2 partition of u for values in (1)", "insert into u1 values (1)",
		},
		{
			"check of a domain in a partition", "create domain d as int; create table u (k int, v d) partition by list (k); create table u1 partition of u default",
			"alter domain d add check (value > 0)", "insert into u1 values (1, -1)",
		},
		{
			"partition below a partition", `create table u (k int, v int) partition by list (k);
			create table u1 partition of u for values in (1) partition by list (v); create table u2 partition of u1 for values in (1)`,
			"drop table u2", "insert into u values (1, 1)",
		},
		{"view with a check", "create table u (k int); create view w as select k from u", "create or replace view w as select k from u where k > 0 with check option; alter table u add check (k > 0)", "insert into w values (-1)"},
		{
			"attach", "create table u (k int) partition by list (k); create table u1 (k int)",
			"alter table u attach partition u1 for values in (1)", "insert into u1 values (2)",
		},
		{
			"detach", "create table u (k int) partition by list (k); create table u1 partition of u for values in (1)",
			"alter table u detach partition u1", "insert into u values (1)",
		},
		{"not null", "create table u (k int)", "alter table u alter k set not null", "insert into u values (null)"},
		{
			"not null, in a partition", "create table u (k int, v int) partition by list (k); create table u1 partition of u for values in (1)",
			"alter table u alter v set not null", "insert into u1 values (1, null)",
		},
		{"new index", "create table u (k int); insert into u values (1)", "create unique index on u (k)", "insert into u values (1)"},
		{"new type", "create table u (k int)", "alter table u alter k type smallint", "insert into u values (100000)"},
		{"refresh", "create table u (k int); create materialized view m as select * from u", "refresh materialized view m", "refresh materialized view m"},
		{"same function", "", "create function f() returns int language sql as 'select 1'", "create function f() returns int language sql as 'select 2'"},
		{"same type", "", "create type m as enum ('a')", "create table m (v int)"},
		{"same index", "create table u (v int); create table w (v int)", "create index i on u (v)", "create index i on w (v)"},
		{"same label", "create type m as enum ('a')", "alter type m add value 'b'", "alter type m add value 'b'"},
		{"same role", "", "create role r", "create role r"},
		{"same extension", "", "create extension pg_trgm", "create extension pg_trgm"},
		{
			"same range", "create table u (k int) partition by range (k)", "create table u1 partition of u for values from (1) to (5)",
			"create table u2 partition of u for values from (4) to (9)",
		},
		{
			"default partition", "create table u (k int) partition by list (k); create table u1 partition of u default",
			"create table u2 partition of u for values in (1)", "insert into u values (1)",
		},
	} {
		for _, turned := range []bool{false, true} {
			name, first, second := test.name, test.one, test.other
			if turned {
				name, first, second = name+", turned", second, first
			}
			t.Run(name, func(t *testing.T) {
				simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					one, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, one, test.schema)
					simbed.Exec(t, one, "begin; "+first)
					simbed.Exec(t, other, "begin; "+second)
					simbed.Exec(t, one, "commit")
					_, err := other.Exec(context.Background(), "commit")
					require.Contains(t, []string{"40001", "23505", "23503", "23P01"}, simbed.SQLState(err))
					simbed.EqualCaches(t, sim)
				})
			})
		}
	}
}
