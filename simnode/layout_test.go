package simnode_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const filledTable = `create table filler (id int primary key, v text);
	create table a (id int primary key, n int, s text);
	insert into a select i, i % 100, 'S' || i from generate_series(1, 1200) i`

func TestSchemaChangeKeepsTheRows(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, filledTable)
		const writer = "select xmin from a where id = 7"
		inserted := simbed.Value(t, two, writer)
		for _, c := range []struct{ change, query, want string }{
			{"alter table a add x int", "select a from a where id = 7", "(7,7,S7,)"},
			{"alter table a add y text not null default 'old', alter y set default 'new'", "select a from a where id = 7", "(7,7,S7,,old)"},
			{"insert into a values (0, 0, 'S0', 1)", "select a from a where id = 0", "(0,0,S0,1,new)"},
			{"create index on a (y)", "select count(*) from a where y = 'old'", "1200"},
			{"create unique index u on a (lower(s))", "select id from a where lower(s) = 's7'", "7"},
			{"alter table a drop n", "select a from a where lower(s) = 's7'", "(7,S7,,old)"},
			{"alter table a add n int[] default '{1,2}', drop x", "select a from a where y = 'new'", `(0,S0,new,"{1,2}")`},
			{"create index on a using gin (n)", "select count(*) from a where n @> '{2}'", "1201"},
			{"drop index u", "select count(*) from a where y = 'old'", "1200"},
			{"alter table a alter y type varchar, alter id type int", "select count(*) from a where y = 'old'", "1200"},
			{"alter table a add v varchar(3) default 'abc', add m numeric(4, 2) default 1.5", "select (v, m) from a where id = 7", "(abc,1.50)"},
			{"alter table a alter v type varchar(9), alter m type numeric(9, 2)", "select (v, m) from a where id = 7", "(abc,1.50)"},
			{"update a set v = 'longer', m = 1000, y = 'set' where id = 8", "select (v, m) from a where y = 'set'", "(longer,1000.00)"},
			{"alter table a alter v type text, alter y type text", "select (v, pg_typeof(v)) from a where y = 'set'", "(longer,text)"},
		} {
			simbed.Exec(t, one, c.change)
			require.Equal(t, c.want, simbed.Value(t, two, c.query), c.change)
			require.Equal(t, inserted, simbed.Value(t, two, writer), c.change)
		}
		simbed.EqualCaches(t, sim)
	})
}

func TestTransactionUsesItsOwnLayout(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, filledTable)
		duplicate := simbed.Fails(t, one, "23505", "create unique index on a (n)")
		require.Equal(t, "Key (n)=(1) is duplicated.", duplicate.Detail)
		simbed.Fails(t, one, "22012", "create index on a ((1 / n))")
		simbed.Fails(t, one, "23502", "alter table a add x int not null")

		simbed.Exec(t, one, `begin; savepoint p; alter table a add x text default 'gone'; insert into a values (0, 0, 'S0'); rollback to p;
			alter table a add x int default 5, drop n; create unique index u on a (lower(s)); alter index u rename to v; savepoint q`)
		simbed.Fails(t, one, "23505", "insert into a values (0, 's7')")
		simbed.Exec(t, one, "rollback to q; update a set s = s || '!', x = x + 1 where id > 1")
		const both = "select (select a from a where lower(s) = 's1') || ' ' || (select a from a where lower(s) = 's7!')"
		require.Equal(t, "(1,S1,5) (7,S7!,6)", simbed.Value(t, one, both))
		simbed.Exec(t, one, "commit")
		require.Equal(t, "(1,S1,5) (7,S7!,6)", simbed.Value(t, two, both))
		simbed.EqualCaches(t, sim)
	})
}

func TestOldSnapshotKeepsItsLayout(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, old, late := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, filledTable)
		simbed.Exec(t, one, "create index i on a (s)")
		simbed.Exec(t, old, "begin isolation level repeatable read; select from t")
		simbed.Exec(t, one, "alter table a drop s, add x int default 5; update a set x = 6 where id <= 7")
		require.Equal(t, "(8,8,5)", simbed.Value(t, late, "select a from a where id = 8"))
		require.Equal(t, "(7,7,S7),(8,8,S8)", simbed.Value(t, old, "select string_agg(a::text, ',') from a where s in ('S7', 'S8')"))
		simbed.Fails(t, old, "40001", "insert into a values (0, 0, 'S0'); commit")
	})
}

func TestIndexOverTheWholeRowFollowsTheColumns(t *testing.T) {
	for _, c := range []struct{ index, change, duplicate string }{
		{"((a.*))", "add q int default 1", "(1, 1, 1)"},
		{"(h(a.*))", "drop n", "(1)"},
		{"(id) where h(a) <> '(1,1)'", "add q int", "(1, 2)"},
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, `create table a (id int, n int); insert into a values (1, 1);
				create function h(r a) returns text language plpgsql immutable as 'begin return r::text; end';
				create unique index on a `+c.index)
			simbed.Exec(t, conn, "alter table a "+c.change)
			simbed.Fails(t, conn, "23505", "insert into a values "+c.duplicate)
		})
	}
}

func TestChangeAtAnOldSnapshotFailsOnlyItsCommit(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, filledTable)
		simbed.Exec(t, one, "begin isolation level repeatable read; select from a")
		simbed.Exec(t, two, "insert into a values (0, 0, 'S0')")
		simbed.Exec(t, one, "create index on a (n)")
		require.Equal(t, 1200, simbed.Ask(t, one, "select count(*) from a"))
		simbed.Fails(t, one, "40001", "commit")
	})
}

// Without shared locks, as after a fault, another transaction can commit to a table in the midst of a transaction.
func TestRivalOfALayoutChange(t *testing.T) {
	for _, c := range []struct{ first, rival string }{
		{"alter table a add x text", "alter table a add x int; update a set x = 99 where id = 7"},
		{"create unique index on a (s)", "insert into a values (0, 0, 'S7')"},
		{"insert into a values (0, 0, 'S7')", "create unique index on a (s)"},
		{"insert into a values (0, 0, 'S0')", "alter table a add x int default 5"},
	} {
		simbed.Apart(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
			simbed.Exec(t, one, filledTable)
			simbed.Exec(t, one, "begin; "+c.first)
			simbed.Exec(t, two, c.rival)
			simbed.Fails(t, one, "40001", "select * from a; select * from a where s = 'S7'; insert into a values (-1, 0, ''); commit")
			simbed.EqualCaches(t, sim)
		})
	}
}

// layoutSearch changes table a beside writers and faults. Table b gets the same statements in the same
// transactions, and is written anew with each change, so its rows and indexes are the reference.
type layoutSearch struct {
	t      *testing.T
	sim    *simnode.Sim
	random *rand.Rand
}

// layoutColumn is a column that comes and goes. value is an expression over id and a number $.
type layoutColumn struct{ name, definition, value, index, condition string }

var layoutColumns = []layoutColumn{
	{"n", "int", "(id + $) % 50", "(n)", "n = 7"},
	{"k", "bigint not null default 7", "id % 9 + $ % 3", "(k desc) where id % 2 = 0", "k = 7 and id % 2 = 0"},
	{"s", "text default 'S7'", "'S' || (id + $) % 90", "(lower(s))", "lower(s) = 's7'"},
	{"tags", "int[] default '{7}'", "array[id % 60, $]", "using gin (tags)", "tags @> '{7}'"},
	{"v", "varchar(9) default 'V7'", "'V' || (id + $) % 90", "(v desc)", "v = 'V7'"},
	{"u", "numeric", "id + $ % 2", "(u)", "u between 7 and 20"},
}

const layoutRows = 1100 // too many to be read in the order of insertion

func onTwins(sql string) string {
	return strings.ReplaceAll(sql, "#", "a") + ";" + strings.ReplaceAll(sql, "#", "b") + ";"
}

// try runs a transaction on a random node. Faults, conflicts and missing columns may fail it.
func (s *layoutSearch) try(random *rand.Rand, sql string) (committed bool) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 500*time.Millisecond) // the node may be isolated
	defer cancel()
	cfg, _ := pgx.ParseConfig("postgres://postgres@" + s.sim.Node(1+random.IntN(3)).Addr() + "/postgres?sslmode=disable")
	cfg.DialFunc = s.sim.Dial
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		return false
	}
	defer conn.Close(ctx)
	isolation := []string{"read committed", "repeatable read", "serializable"}[random.IntN(3)]
	_, err = conn.Exec(ctx, "begin isolation level "+isolation+"; select from t; lock a, b in row exclusive mode;"+sql+"commit")
	assert.NotEqual(s.t, "XX000", simbed.CodeOf(err), "%v: %s", err, sql)
	return err == nil
}

// randomWrite returns statements for the rows whose id modulo 3 is share. Each share has one writer, so the two
// statements of a READ COMMITTED transaction find the same rows.
func randomWrite(random *rand.Rand, share int) string {
	c, id := layoutColumns[random.IntN(len(layoutColumns))], 3*random.IntN(40)+share
	set := fmt.Sprintf("update # set %s = %s where ", c.name, strings.ReplaceAll(c.value, "$", fmt.Sprint(random.IntN(50))))
	switch random.IntN(8) {
	case 0:
		return onTwins(set + fmt.Sprint("id % 3 = ", share)) // travels in parts
	case 1:
		return onTwins(fmt.Sprint("delete from # where id = ", id))
	case 2:
		return onTwins(fmt.Sprintf("insert into # (id) values (%d) on conflict do nothing", id))
	case 3:
		return onTwins(set + fmt.Sprintf("id %% 3 = %d and %s", share, c.condition))
	}
	return onTwins(set + fmt.Sprint("id = ", id))
}

func randomChange(random *rand.Rand) string {
	c, unique := layoutColumns[random.IntN(len(layoutColumns))], ""
	if c.name == "u" {
		unique = "unique"
	}
	add := fmt.Sprintf("alter table # add if not exists %s %s", c.name, c.definition)
	if isText := c.name == "s" || c.name == "v"; isText {
		add += fmt.Sprintf("; alter table # alter %s type %s", c.name, []string{"varchar(9)", "varchar(20)", "varchar", "text"}[random.IntN(4)])
	}
	return onTwins([]string{
		add,
		"alter table # drop if exists " + c.name,
		fmt.Sprintf("%s; create %s index if not exists #_%s on # %s", add, unique, c.name, c.index),
		fmt.Sprintf("%[1]s; drop index if exists #_%[3]s; create %[2]s index #_%[3]s on # %[4]s", add, unique, c.name, c.index),
		"drop index if exists #_" + c.name,
	}[random.IntN(5)]) + "alter table b alter id type int using id + 0;"
}

// fault begins a takeover, or the absence of a node, and returns its end.
func (s *layoutSearch) fault() simnode.Undo {
	node := s.sim.Node(2 + s.random.IntN(2))
	switch s.random.IntN(5) {
	case 0:
		undo, err := s.sim.KillHead(s.sim.Head())
		require.NoError(s.t, err)
		return undo
	case 1:
		return node.Kill()
	case 2:
		return node.Isolate()
	}
	return func() {}
}

// round changes the schema a few times beside two writers. It returns how many changes have committed.
func (s *layoutSearch) round(cutLog bool) (changes int) {
	var writers sync.WaitGroup
	var stop atomic.Bool
	for share := range 2 {
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		writers.Go(func() { // ends with stop
			for i := 0; i < 20 && !stop.Load(); i++ {
				s.try(random, randomWrite(random, share))
				virtualtime.Sleep(time.Duration(1+random.IntN(20)) * time.Millisecond)
			}
		})
	}
	virtualtime.Sleep(time.Duration(s.random.IntN(20)) * time.Millisecond)
	undo := s.fault()
	for range 4 {
		sql := randomChange(s.random)
		for range s.random.IntN(3) {
			sql += []string{randomChange(s.random), randomWrite(s.random, 2)}[s.random.IntN(2)]
		}
		if s.try(s.random, sql) {
			changes++
		}
	}
	stop.Store(true)
	writers.Wait()
	if cutLog { // a node that is away gets the changes from a checkpoint
		virtualtime.Sleep(time.Second)
		outrunLog(s.t, simbed.Connect(s.t, s.sim, 1))
	}
	undo()
	simbed.Ready(s.t, s.sim)
	return changes
}

// compare reads both tables on a node, whole and through each index.
func (s *layoutSearch) compare(conn *pgx.Conn) {
	columns := strings.Split(simbed.Value(s.t, conn, "select string_agg(attname, ',') from pg_attribute where attrelid = 'a'::regclass"), ",")
	conditions := []string{"true"}
	for _, c := range layoutColumns {
		if slices.Contains(columns, c.name) {
			conditions = append(conditions, c.condition)
		}
	}
	for _, condition := range conditions {
		const rows = "select coalesce(string_agg(r::text, ' ' order by id), '') from %s r where %s"
		require.Equal(s.t, simbed.Value(s.t, conn, fmt.Sprintf(rows, "b", condition)), simbed.Value(s.t, conn, fmt.Sprintf(rows, "a", condition)), condition)
	}
}

// Each seed runs on an empty cluster, and then on that cluster's image.
func TestLayoutSearch(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for seed := range uint64(longtest.Count(t, 2, 2, 60)) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Logf("replay: ANYWRITER_TEST_DEPTH=long go test ./simnode -run '%s$'", t.Name())
			s, changes := &layoutSearch{random: rand.New(rand.NewPCG(seed, 0))}, 0
			var image *simnode.Image
			for range 2 {
				onImage(t, simnode.Config{Latency: time.Millisecond, Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
					s.t, s.sim = t, sim
					if image == nil {
						key := []string{"primary key", "unique"}[seed%2]
						simbed.Exec(t, conn, "create table t (); create table filler (id int primary key, v text);"+onTwins(fmt.Sprintf(
							"create table # (id int %s, n int); insert into # select i, i %% 50 from generate_series(1, %d) i", key, layoutRows)))
					}
					s.compare(conn)
					for round := range 3 {
						changes += s.round(round == 1)
						simbed.EqualCaches(t, sim)
						s.compare(simbed.Connect(t, sim, 1+s.random.IntN(3))) // the other nodes' indexes may wait for their builds
					}
					for node := 1; node <= 3; node++ {
						s.compare(simbed.Connect(t, sim, node))
					}
					var err error
					image, err = sim.Image(t.Context())
					require.NoError(t, err)
				})
			}
			require.Positive(t, changes)
			t.Log(changes, "of 24 changes have committed")
		})
	}
}
