package sql_test

import (
	"flag"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

var migrationSeed = flag.Uint64("migration.seed", 1, "the seed of TestRandomMigrations")

// migrated has rows, and two of everything that a statement can drop at once.
const migrated = `set client_min_messages = error; drop schema if exists s, o cascade; create schema s; create schema o; set search_path = s;
	create type mood as enum ('a', 'b'); create domain near as int; create domain o.far as int;
	create function f(int) returns int language sql immutable return $1 + 1;
	create table parents (id int primary key); insert into parents values (1), (2), (3);
	create table t (id int primary key, a int, b int constraint u unique, c int, d text,
		m1 mood default 'a', m2 mood default 'b', n1 near default 1, n2 near default 2, o1 o.far default 1, o2 o.far default 2);
	insert into t (id, a, b, c, d) values (1, 1, 1, 1, '1'), (2, 2, 2, 7, '2');
	create table children (t int references t on delete cascade); insert into children values (1), (2);
	create index i1 on t (f(id)); create index i2 on t (f(id + 1), d); create index i3 on t (c);
	create materialized view m as table parents; create index m1 on m (id); create index m2 on m (f(id))`

var (
	alterations = []string{
		"add x int default 5", "add y serial", "add z int generated always as (a * 2) stored", "add w int generated always as identity",
		"add e mood default 'a'", "drop c", "drop d cascade", "alter a type bigint", "alter id type bigint",
		"alter b type text using b::text || 'k'", "alter d type int using d::int * 10", "alter c set not null",
		"add unique (a)", "add unique (c)", "add exclude (a with =)", "add check (a > 0)", "add check (a > 1)",
		"add foreign key (a) references parents", "add foreign key (c) references parents",
		"drop constraint u", "drop constraint t_pkey cascade",
	}
	migrations = []string{
		"drop index i1, i2", "drop index i2, i3, i1", "drop index m1, m2", "create index on t (a)", "create unique index on t (b)",
		"drop type mood cascade", "drop function f cascade", "drop schema o cascade", "drop domain near cascade", "drop table parents cascade",
		"alter type mood rename value 'a' to 'q'", "alter domain near add check (value > 1)", "refresh materialized view m",
		"reindex table t", "cluster t using t_pkey", "truncate t, children restart identity",
		"update t set a = a + 0", "insert into t (id, a, b, c, d) values (9, 3, 9, 9, '9')", "delete from t where id = 2",
	}
)

// Whatever changes of the schema come together, in a statement, a block or a transaction, they
// leave the rows that they leave in PostgreSQL.
func TestRandomMigrations(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	random := rand.New(rand.NewPCG(*migrationSeed, 0))
	var steps []pgdiff.Step
	for range longtest.Count(t, 40, 40, 400) {
		steps = append(steps, pgdiff.Step{SQL: migrated})
		for _, sql := range randomMigration(random) {
			steps = append(steps, pgdiff.Step{SQL: sql})
		}
		steps = append(steps, pgdiff.Step{SQL: "table t order by id; select id from t where id = 1; table children order by 1; table m order by 1"})
	}
	want, got := outcomes(t, referee(t), steps)
	for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{}) {
		t.Error(d)
	}
	if t.Failed() {
		t.Logf("replay: ANYWRITER_TEST_DEPTH=long go test ./simnode/internal/sql -run TestRandomMigrations -migration.seed %d", *migrationSeed)
	}
}

// randomMigration gives up to three statements: one by one, as one query string, or in a block.
func randomMigration(random *rand.Rand) []string {
	statements := make([]string, 1+random.IntN(3))
	for i := range statements {
		if random.IntN(2) == 0 {
			statements[i] = migrations[random.IntN(len(migrations))]
			continue
		}
		var actions []string
		for _, k := range random.Perm(len(alterations))[:2+random.IntN(3)] {
			actions = append(actions, alterations[k])
		}
		statements[i] = "alter table t " + strings.Join(actions, ", ")
	}
	switch all := strings.Join(statements, "; "); random.IntN(3) {
	case 0:
		return []string{all}
	case 1:
		return []string{"do $$ begin " + all + "; end $$"}
	}
	return statements
}
