package sql_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// begun starts a statement and waits until everything stands still. The result gives its error.
func begun(conn *pgx.Conn, sql string) (wait func() error) {
	done := make(chan error, 1)
	// Ends with the statement.
	go func() {
		_, err := conn.Exec(context.Background(), sql)
		done <- err
	}()
	synctest.Wait()
	return func() error { return <-done }
}

// A definition and a transaction on another node that it doesn't suit never both commit.
func TestDefinitionsBesideOtherNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, test := range []struct {
		name, schema, define, use, broken string
	}{
		{
			"check of a domain", "create domain d as int; create table u (v d)",
			"alter domain d add check (value > 0)", "insert into u values (-1)", "select count(*) from u where v < 0",
		}, {
			"not null of a domain", "create domain d as int; create table u (v d)",
			"alter domain d set not null", "insert into u values (null)", "select count(*) from u where v is null",
		}, {
			"check of a domain below", "create domain d as int; create domain e as d; create table u (v e)",
			"alter domain d add check (value > 0)", "insert into u values (-1)", "select count(*) from u where v < 0",
		}, {
			"table of a view", "create table u (v int)",
			"drop table u", "create view w as select v from u", "select count(*) from pg_class where relname = 'w'",
		}, {
			"column of a view", "create table u (v int, x int)",
			"alter table u drop column v", "create view w as select v from u", "select count(*) from pg_class where relname = 'w'",
		}, {
			"type of a column", "create type m as enum ('a')",
			"drop type m", "create table u (v m)", "select count(*) from pg_class where relname = 'u'",
		}, {
			"type of a new column", "create type m as enum ('a'); create table u (x int)",
			"drop type m", "alter table u add v m", "select count(*) from pg_attribute where attrelid = 'u'::regclass and attname = 'v'",
		}, {
			"domain of a domain", "create domain d as int",
			"drop domain d", "create domain e as d", "select count(*) from pg_type where typname = 'e'",
		}, {
			"sequence of a default", "create sequence s",
			"drop sequence s", "create table u (v int default nextval('s'))", "select count(*) from pg_class where relname = 'u'",
		}, {
			"schema that a table moves to", "create schema app; create table u (v int)",
			"drop schema app", "alter table u set schema app", "select count(*) from pg_class where relname = 'u'",
		}, {
			"schema that a type moves to", "create schema app; create type m as enum ('a')",
			"drop schema app", "alter type m set schema app", "select count(*) from pg_type where typname = 'm'",
		}, {
			"owner", "create role r; create table u (v int)",
			"drop role r", "alter table u owner to r", "select count(*) from pg_class where relname = 'u'",
		}, {
			"table of a sequence", "create table u (v int); create sequence s",
			"drop table u", "alter sequence s owned by u.v", "select count(*) from pg_class where relname = 's'",
		}, {
			"key that is referred to", "create table p (id int constraint k unique); create table u (p int)",
			"alter table p drop constraint k", "alter table u add foreign key (p) references p (id)", "select count(*) from pg_constraint where contype = 'f'",
		}, {
			"parent that goes", "create table p (id int primary key)",
			"drop table p", "create table u (p int references p)", "select count(*) from pg_constraint where contype = 'f'",
		}, {
			"rows of a new constraint", "create table p (id int primary key); create table u (p int); insert into p values (1); insert into u values (1)",
			"alter table u add foreign key (p) references p", "delete from p", "select count(*) from u",
		}, {
			"foreign key of a partition", `create table p (id int primary key); create table u (k int, p int) partition by list (k);
				create table u1 partition of u for values in (1)`,
			"alter table u1 add foreign key (p) references p", "insert into u values (1, 5)", "select count(*) from u",
		}, {
			"partition", "create table u (k int) partition by list (k); create table u1 partition of u for values in (1)",
			"drop table u1", "insert into u values (1)", "select count(*) from u",
		}, {
			"label of an enum", "create type m as enum ('a'); create table u (v m)",
			"alter type m rename value 'a' to 'b'", "insert into u values ('a')", "select count(*) from u where v::text = 'a'",
		},
	} {
		for _, order := range []string{"definition first", "use first"} {
			t.Run(test.name+", "+order, func(t *testing.T) {
				simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					definer, user := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, definer, test.schema)
					simbed.Exec(t, definer, "begin; "+test.define)
					simbed.Exec(t, user, "begin; "+test.use)
					first, second := definer, user
					if order == "use first" {
						first, second = user, definer
					}
					simbed.Exec(t, first, "commit")
					_, err := second.Exec(context.Background(), "commit")
					if err == nil {
						t.Error("both committed; broken:", simbed.Value(t, simbed.Connect(t, sim, 3), test.broken))
					} else {
						simbed.ServerError(t, err, "40001")
					}
					simbed.EqualCaches(t, sim)
				})
			})
		}
	}
}

// A definition that has waited for another looks at what that one has left.
func TestDefinitionsAfterOthers(t *testing.T) {
	for _, test := range []struct{ first, second, want string }{
		{"alter table p drop constraint k", "create table c (p int references p (id))", "42830"},
		{"alter table p drop constraint k", "alter table u add foreign key (p) references p (id)", "42830"},
		{"alter schema app rename to other", "create table app.c (p int)", "3F000"},
		{"alter table p drop column id", "create view w as select id from p", "42703"},
		{"drop type m", "create table c (v m)", "42704"},
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
			simbed.Exec(t, first, "create table p (id int constraint k unique); create table u (p int); create schema app; create type m as enum ('a')")
			simbed.Exec(t, first, "begin; "+test.first)
			created := begun(second, test.second)
			simbed.Exec(t, first, "commit")
			require.Equal(t, test.want, simbed.SQLState(created()), test.second)
		})
	}
}

// A statement that was prepared before a domain got a check obeys it.
func TestPreparedBeforeADomainChanges(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		definer, writer := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, definer, "create domain d as int; create table u (v d)")
		simbed.Exec(t, writer, "prepare w as insert into u values ($1); execute w (-1); delete from u")
		simbed.Exec(t, writer, "insert into u values ($1)", 1)
		simbed.Exec(t, definer, "alter domain d add check (value > 0)")
		simbed.Fails(t, writer, "23514", "execute w (-1)")
		simbed.Fails(t, writer, "23514", "insert into u values ($1)", -1)
	})
}

// A function's later statements use the tables as they are by then.
func TestFunctionBesideADefinition(t *testing.T) {
	for _, test := range []struct{ define, broken string }{
		{"alter table u add check (v > 0)", "select count(*) from u where v < 0"},
		{"create unique index on u (v)", "select count(*) - count(distinct v) from u"},
		{"alter table u add w int default 5", "select count(*) from u where v = -1 and w is distinct from 5"},
	} {
		t.Run(test.define, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				caller, definer := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, caller, `create table u (v int); create function f(pause float8, n int) returns void language plpgsql as
					'begin perform pg_sleep(pause); insert into u values (n); end'`)
				simbed.Exec(t, caller, "select f(0, 1); select f(0, 2)")
				called := begun(caller, "select f(1, -1)")
				simbed.Exec(t, definer, test.define)
				require.Contains(t, []string{"", "23514", "40001"}, simbed.SQLState(called()))
				require.Equal(t, "0", simbed.Value(t, definer, test.broken))
				simbed.EqualCaches(t, sim)
			})
		})
	}
}

// nextval repeats no value after setval has gone forward on another node, not even in a
// transaction whose snapshot is older.
func TestSequenceBesideSetval(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		definer, user := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, definer, "create sequence s")
		seen, highest := map[string]bool{}, 0
		draw := func(conn *pgx.Conn, n int) {
			for range n {
				v := simbed.Value(t, conn, "select nextval('s')")
				require.False(t, seen[v], "twice: %s", v)
				seen[v] = true
				number, err := strconv.Atoi(v)
				require.NoError(t, err)
				highest = max(highest, number)
			}
		}
		draw(definer, 100)
		draw(user, 100)
		simbed.Exec(t, user, "begin isolation level repeatable read; select 1 from pg_class limit 1")
		simbed.Exec(t, definer, fmt.Sprintf("select setval('s', %d)", highest))
		draw(definer, 600)
		draw(user, 600)
	})
}

// What another node commits while a definition waits for a local lock is neither lost nor
// missed.
func TestDefinitionsThatWait(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, test := range []struct {
		name, schema, hold, define, use, count, want string
	}{
		{
			"rows that are written anew", "create type m as enum ('a'); create table u (v m)",
			"alter table u add check (true)", "alter type m rename value 'a' to 'b'", "insert into u values ('a')",
			"select count(*) from u", "1",
		}, {
			"children of a truncated table",
			"create table p (id int primary key); create table c (p int references p); insert into p values (1)",
			"insert into c values (1)", "truncate p, c", "insert into c values (1)",
			"select count(*) from c where not exists (select 1 from p where id = c.p)", "0",
		}, {
			"a row for a partition that goes",
			"create table u (k int, v int) partition by list (k); create table u1 partition of u for values in (1); insert into u values (1, 1)",
			"select * from u for update", "drop table u1", "insert into u values (1, 2)",
			"select count(*) from u where not exists (select 1 from pg_class where relname = 'u1')", "0",
		}, {
			"a new unique key", "create table u (v int); insert into u values (1)",
			"alter table u add check (true)", "create unique index on u (v)", "insert into u values (1)",
			"select count(*) from u where exists (select 1 from pg_indexes where tablename = 'u')", "0",
		}, {
			"a new check", "create table u (v int)",
			"alter table u add check (true)", "alter table u add check (v > 0)", "insert into u values (-1)",
			"select count(*) from u where exists (select 1 from pg_constraint where conrelid = 'u'::regclass)", "0",
		}, {
			"a new foreign key", "create table p (id int primary key); create table u (p int); insert into p values (1); insert into u values (1)",
			"alter table p add check (true)", "alter table u add foreign key (p) references p", "delete from p",
			"select count(*) from u where exists (select 1 from pg_constraint where contype = 'f')", "0",
		}, {
			"a new check of a domain", "create domain d as int; create table u (v d)",
			"alter table u add check (true)", "alter domain d add check (value > 0)", "insert into u values (-1)",
			"select count(*) from u where exists (select 1 from pg_constraint where contypid = 'd'::regtype)", "0",
		}, {
			"a new partition beside the default one",
			"create table u (k int) partition by list (k); create table u1 partition of u default",
			"alter table u add check (true)", "create table u2 partition of u for values in (1)", "insert into u values (1)",
			"select count(*) from u where exists (select 1 from pg_class where relname = 'u2')", "0",
		}, {
			"rows of an attached partition", "create table u (k int) partition by list (k); create table u1 (k int)",
			"alter table u1 add check (true)", "alter table u attach partition u1 for values in (1)", "insert into u1 values (1)",
			"select count(*) from u1", "1",
		}, {
			"rows of a detached partition", "create table u (k int) partition by list (k); create table u1 partition of u for values in (1)",
			"alter table u add check (true)", "alter table u detach partition u1", "insert into u values (1)",
			"select count(*) from u1", "1",
		}, {
			"rows of a table that moves", "create table u (k int)",
			"alter table u add check (true)", "alter table u alter k type text", "insert into u values (1)", "select count(*) from u", "1",
		}, {
			"children of a deleted row", "create table p (id int primary key); create table c (p int references p); insert into p values (1)",
			"insert into c values (1)", "delete from p", "insert into c values (1)",
			"select count(*) from c where not exists (select 1 from p where id = c.p)", "0",
		}, {
			"children of a deleted row, cascading",
			"create table p (id int primary key); create table c (p int references p on delete cascade); insert into p values (1)",
			"insert into c values (1)", "delete from p", "insert into c values (1)",
			"select count(*) from c where not exists (select 1 from p where id = c.p)", "0",
		}, {
			"an exclusion", "create table u (v int4range, exclude using gist (v with &&))",
			"insert into u values ('[1,2]')", "insert into u values ('[1,5]')", "insert into u values ('[4,9]')", "select count(*) from u", "1",
		}, {
			"a deferred key", "create table u (v int unique deferrable initially deferred)",
			"insert into u values (1)", "insert into u values (1)", "insert into u values (1)", "select count(*) from u", "1",
		}, {
			"a dropped schema", "create schema app; create table u (v int)",
			"create table app.t (v int)", "drop schema app", "alter table u set schema app",
			"select count(*) from pg_class where relname = 'u' and relnamespace not in (select oid from pg_namespace)", "0",
		}, {
			"a dropped type", "create type m as enum ('a')",
			"create table w (v m)", "drop type m", "create table u (v m)",
			"select count(*) from pg_class where relname = 'u' and not exists (select 1 from pg_type where typname = 'm')", "0",
		}, {
			"a dropped table", "create table u (v int)",
			"create view w as select v from u", "drop table u", "create view x as select v from u",
			"select count(*) from pg_class where relname = 'x' and not exists (select 1 from pg_class where relname = 'u')", "0",
		}, {
			"a dropped role", "create role r; create table u (v int); create table w (v int)",
			"alter table w owner to r", "drop role r", "alter table u owner to r",
			"select count(*) from pg_class where relname = 'u' and exists (select 1 from pg_tables where tableowner = 'r') and not exists (select 1 from pg_roles where rolname = 'r')", "0",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder, definer, user := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, holder, test.schema)
				simbed.Exec(t, holder, "begin; "+test.hold)
				defined := begun(definer, test.define)
				simbed.Exec(t, user, test.use)
				simbed.Exec(t, holder, "rollback")
				require.Contains(t, []string{"", "40001", "23505", "23514", "23503", "23P01", "2BP01"}, simbed.SQLState(defined()))
				require.Equal(t, test.want, simbed.Value(t, simbed.Connect(t, sim, 3), test.count))
				simbed.EqualCaches(t, sim)
			})
		})
	}
}

func TestAnEventTriggerFiresOnEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, a, `create table log(line text);
			create function note() returns event_trigger language plpgsql as
			$$ begin insert into log select object_identity from pg_event_trigger_ddl_commands(); end $$;
			create event trigger watch on ddl_command_end when tag in ('create table') execute function note()`)
		simbed.Exec(t, b, "create table seen(); create view unseen as select")
		simbed.Exec(t, c, "alter event trigger watch disable")
		simbed.Exec(t, a, "create table late()")
		require.Equal(t, "public.seen", simbed.Value(t, c, "select line from log"))
	})
}

func TestCreateTableAsRefusesAQueryThatItsEventTriggerHasOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _, _ := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, a, `create table source(id int);
			create function widen() returns event_trigger language plpgsql as
			$$ begin alter table source add n int default 5; insert into source values (7); end $$;
			create event trigger widen on ddl_command_start when tag in ('create table as') execute function widen()`)
		simbed.Fails(t, a, "0A000", "create table copied as table source")
	})
}
