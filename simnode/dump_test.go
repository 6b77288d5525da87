package simnode_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func rowText(row []hook.Value) string {
	var texts []string
	for _, v := range row {
		if v.Null {
			v.Text = "NULL"
		}
		texts = append(texts, v.Text)
	}
	return strings.Join(texts, "|")
}

// dumpedRows returns a line for each row, sorted.
func dumpedRows(t *testing.T, sim *simnode.Sim) (lines []string) {
	t.Helper()
	d, err := sim.Dump(t.Context(), "postgres")
	require.NoError(t, err)
	for _, c := range d.Tables {
		for _, row := range c.Rows {
			lines = append(lines, c.Table.Name+" "+rowText(row))
		}
	}
	slices.Sort(lines)
	return lines
}

func TestDumpDescribesTheSchema(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, simbed.Connect(t, sim, 1), `drop table t;
			create extension citext;
			create schema shop;
			create type mood as enum ('sad', 'glad');
			create domain price as numeric check (value > 0);
			create function twice(n int) returns int language plpgsql immutable as 'begin return 2 * n; end';
			create table shop.users(id serial primary key, name citext unique, m mood default 'sad');
			create table orders(n int generated always as identity, who int not null references shop.users, total price check (twice(who) > 0));
			create index on orders(twice(who)) where total > 1;
			create view big as select n from orders where total > 100;
			create materialized view counted as select count(*) from orders;
			create temp table scratch(id serial primary key)`)
		d, err := sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Equal(t, []hook.Contents{
			{Table: &hook.Table{Name: "orders", Columns: []hook.Column{{Name: "n"}, {Name: "who"}, {Name: "total"}}}},
			{Table: &hook.Table{Name: "shop.users", Columns: []hook.Column{{Name: "id", Key: true}, {Name: "name"}, {Name: "m"}}}},
		}, d.Tables)
		require.Equal(t, []string{
			"column orders.n integer not null identity",
			"column orders.total price",
			"column orders.who integer not null",
			"column shop.users.id integer not null default nextval('shop.users_id_seq'::regclass)",
			"column shop.users.m mood default 'sad'::mood",
			"column shop.users.name citext",
			"constraint orders.orders_who_check CHECK ((twice(who) > 0))",
			"constraint orders.orders_who_fkey FOREIGN KEY (who) REFERENCES shop.users(id)",
			"constraint price.price_check CHECK ((VALUE > (0)::numeric))",
			"constraint shop.users.users_name_key UNIQUE (name)",
			"constraint shop.users.users_pkey PRIMARY KEY (id)",
			"function twice(integer) b54d76c7",
			"index orders_twice_idx: CREATE INDEX orders_twice_idx ON public.orders USING btree (twice(who)) WHERE ((total)::numeric > (1)::numeric)",
			"index shop.users_name_key: CREATE UNIQUE INDEX users_name_key ON shop.users USING btree (name)",
			"index shop.users_pkey: CREATE UNIQUE INDEX users_pkey ON shop.users USING btree (id)",
			"schema shop",
			"table orders",
			"table shop.users",
			"type mood (sad, glad)",
			"type price",
			"view big SELECT n FROM orders WHERE ((total)::numeric > (100)::numeric);",
			"view counted SELECT count(*) AS count FROM orders;",
		}, d.Schema)
	})
}

func TestDumpComputesVirtualColumns(t *testing.T) {
	simbed.Virtual(t, simnode.Config{ServerVersion: 18}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, simbed.Connect(t, sim, 1), `drop table t;
			create table shares(n int, share int generated always as (100 / n));
			insert into shares values (0), (4);
			alter table shares alter share set expression as (200 / n)`)
		require.Equal(t, []string{"shares 0|NULL", "shares 4|50"}, dumpedRows(t, sim))
		d, err := sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Contains(t, d.Schema, "column shares.share integer default (200 / n)")
	})
}

func TestDumpWaitsForNoLockAndHasTheLastCommit(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Mode: simnode.Eventual}, func(t *testing.T, sim *simnode.Sim) {
		simbed.EqualCaches(t, sim)
		require.NoError(t, sim.Node(1).SetLag(500*time.Millisecond))
		conn := simbed.Connect(t, sim, 2)
		var inside []string
		undo := sim.Intercept(hook.Set{AfterCommit: func(hook.Session, hook.Commit) hook.Action {
			inside = dumpedRows(t, sim)
			return hook.Action{}
		}})
		simbed.Exec(t, conn, "alter table t add m int default 7")
		undo()
		require.Equal(t, []string{"t 1|0|7"}, inside)
		simbed.Exec(t, conn, "begin; lock t; delete from t")
		require.Equal(t, inside, dumpedRows(t, sim))
		sim.Node(2).Kill()
		sim.Node(3).Kill()
		require.Equal(t, inside, dumpedRows(t, sim), "the lagging node is waited for")

		_, err := sim.Dump(t.Context(), "nowhere")
		require.ErrorContains(t, err, `database "nowhere" does not exist`)
		sim.Node(1).Kill()
		_, err = sim.Dump(t.Context(), "postgres")
		require.ErrorContains(t, err, "no node is running")
		require.NoError(t, sim.Close())
		_, err = sim.Dump(context.Background(), "postgres")
		require.ErrorIs(t, err, simnode.ErrClosed)
	})
}

// The changes of each commit lead from the dump before it to the dump after it.
func TestChangesAddUpToTheDump(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, `create type mood as enum ('sad', 'glad');
			create table v(at timestamptz, d date, i interval, x numeric(5, 2), f float8, b bytea, j jsonb, a mood[], r regclass, c char(3), s tstzrange);
			create table p(id int primary key, n int) partition by range (id);
			create table p1 partition of p for values from (0) to (10);
			create table p2 partition of p default;
			create table child(id int references t on delete cascade on update cascade deferrable initially deferred);
			create temp table scratch(id int);
			set timezone = 'Asia/Tokyo'; set datestyle = german; set intervalstyle = iso_8601`)
		rows := dumpedRows(t, sim)
		var last hook.Commit
		sim.Intercept(hook.Set{Detailed: true, AfterCommit: func(_ hook.Session, c hook.Commit) hook.Action {
			last = c
			return hook.Action{}
		}})
		for _, sql := range []string{
			`insert into v values ('2020-01-02 03:04:05+00', '2020-01-02', '1 day', 1.5, 0.1, 'a', '{"b":1, "a":2}', '{glad}', 't', 'a', '[2020-01-01 00:00+00,)')`,
			"insert into v default values",
			"insert into p values (1, 0), (2, 0), (20, 0)",
			"update p set n = 1 where id = 1; update p set id = 12 where id = 2",
			"insert into child values (1), (1); insert into scratch values (1)",
			"update t set id = 2",
			"begin; insert into t values (7, 0); delete from t where id = 7; savepoint s; delete from t; rollback to s; update t set n = 3; commit",
			"insert into t select g, g from generate_series(10, 1500) g",
			"delete from t where id <> 10; create temp table more(id serial)",
		} {
			last = hook.Commit{}
			simbed.Exec(t, conn, sql)
			require.False(t, last.Schema, sql)
			require.NotEmpty(t, last.Changes, sql)
			for _, c := range last.Changes {
				if c.Old != nil {
					i := slices.Index(rows, c.Table.Name+" "+rowText(c.Old))
					require.GreaterOrEqual(t, i, 0, sql)
					rows = slices.Delete(rows, i, i+1)
				}
				if c.New != nil {
					rows = append(rows, c.Table.Name+" "+rowText(c.New))
				}
			}
			slices.Sort(rows)
			require.Equal(t, dumpedRows(t, sim), rows, sql)
		}
		require.Equal(t, []string{
			"p1 1|1", "p2 12|0", "p2 20|0", "t 10|10",
			`v 2020-01-02 03:04:05+00|2020-01-02|1 day|1.50|0.1|\x61|{"a": 2, "b": 1}|{glad}|t|a  |["2020-01-01 00:00:00+00",)`,
			"v NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL|NULL",
		}, rows)

		simbed.Exec(t, conn, "truncate p1")
		require.Len(t, last.Changes, 1)
		require.Contains(t, last.Accesses, hook.Access{Mode: hook.Write})
		simbed.Fails(t, conn, "23503", "insert into child values (99)")
		require.Equal(t, "23503", last.Code)
		require.Empty(t, last.Changes)
		for _, sql := range []string{"alter table t alter n type bigint", "create index on v(d)", "insert into t values (3, 3); drop table child"} {
			last = hook.Commit{}
			simbed.Exec(t, conn, sql)
			require.True(t, last.Schema, sql)
			require.Empty(t, last.Changes, sql)
			require.Contains(t, last.Accesses, hook.Access{Mode: hook.Write}, sql)
		}
	})
}

func BenchmarkDump(b *testing.B) {
	sim, err := simnode.Start(b.Context(), simnode.Config{InMemory: true})
	require.NoError(b, err)
	defer func() { require.NoError(b, sim.Close()) }()
	conn, err := simbed.Open(sim, 1)
	require.NoError(b, err)
	for name := range strings.SplitSeq("abcde", "") {
		_, err = conn.Exec(b.Context(), "create table "+name+"(id serial primary key, at timestamptz default now(), n int check (n > 0));"+
			"insert into "+name+"(n) select generate_series(1, 20)")
		require.NoError(b, err)
	}
	b.ReportAllocs()
	for b.Loop() {
		_, err = sim.Dump(b.Context(), "postgres")
		require.NoError(b, err)
	}
}
