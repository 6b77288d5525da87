package simnode_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// letters has the rows c, a, d and b, in an order that no index has.
const letters = `drop table if exists l, other;
	create table l(id text primary key, kind int not null default 1, n int unique, tags int[] default '{1}');
	create index on l(kind, n); create index on l((kind + 1)); create index on l using gin(tags);
	insert into l values ('c', 1, 40), ('a', 2, 30), ('d', 2, 10), ('b', 1, 20)`

// firstColumn runs a script, and joins the first values of the rows of its last statement.
func firstColumn(t *testing.T, conn *pgx.Conn, script string) string {
	t.Helper()
	var values []string
	for sql := range strings.SplitSeq(script, ";") {
		result := conn.PgConn().ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
		require.NoError(t, result.Err, sql)
		values = nil
		for _, row := range result.Rows {
			values = append(values, string(row[0]))
		}
	}
	return strings.Join(values, " ")
}

type orderCase struct{ script, want string }

// ordersOfPostgreSQL are the cases in which a sequential scan of PostgreSQL gives the same order.
func ordersOfPostgreSQL() []orderCase {
	return []orderCase{
		{"table l", "c a d b"},
		{"table l limit 2 offset 1", "a d"},
		{"select id from l where id > 'a'", "c d b"},
		{"select id from l where n between 10 and 30 limit 2", "a d"},
		{"select id from l where kind = 1", "c b"},
		{"select id from l where kind in (1, 2)", "c a d b"},
		{"select id from l where id in ('a', 'b', 'c', 'x')", "c a b"},
		{"select id from l where id = any('{b,d}') limit 1", "d"},
		{"select id from l where id in (select id from l order by n limit 3)", "a d b"},
		{"select id from l where id = 'a' or n = 40", "c a"},
		{"select id from l where tags @> '{1}'", "c a d b"},
		{"select json_agg(id) from l", `["c", "a", "d", "b"]`},
		{"select string_agg(id, '' order by kind) from l", "cbad"},
		{"select string_agg(id, '') from l group by kind order by kind limit 2", "cb ad"},
		{"select array(select id from l where kind = k) from generate_series(1, 2) k", "{c,b} {a,d}"},
		{"select id || row_number() over (partition by kind) from l", "c1 b2 a1 d2"},
		{"select distinct on (kind) id from l order by kind", "c a"},
		{"select id from l order by kind", "c b a d"},
		{"select id from l order by kind limit 3", "c b a"},
		{"select id from l order by kind desc limit 3", "a d c"},
		{"select id from l order by kind + 1 desc limit 3", "a d c"},
		{"select id from l order by kind, tags limit 3", "c b a"},
		{"select id from l where kind = 1 order by kind", "c b"},
		{"select id from l where kind in (1, 2) order by kind desc", "a d c b"},
		{"select id from l order by kind + 1, id limit 3", "b c a"},
		{"select min(id) || max(n) || min(n) from l", "a4010"},
		{"insert into l values ('z'), ('y'); select id from l order by n limit 6", "d b a c z y"},
		{"select id from l where kind = 1 limit 1 for update skip locked", "c"},
		{"update l set n = n + 1 returning id", "c a d b"},
		{"alter table l add s serial; update l set s = default; select id from l order by s", "c a d b"},
		{"delete from l where n > 10 returning id", "c a b"},
		{"delete from l where id = 'c'; insert into l values ('c'); table l", "a d b c"},
		{"begin; delete from l where id = 'c'; insert into l values ('c'); commit; table l", "a d b c"},
		{"begin; insert into l values ('z'), ('0'); select id from l where kind = 1", "c b z 0"},
		{"begin; insert into l values ('z'); savepoint s; delete from l; rollback to s; insert into l values ('0'); table l", "c a d b z 0"},
		{"begin; declare c scroll cursor for table l; move 4 c; fetch backward all c", "d a c"},
		{"create index on l(n, kind); table l", "c a d b"},
		{"alter table l alter n type bigint, add s serial; select id || s from l", "c1 a2 d3 b4"},
		{"alter table l drop constraint l_pkey; alter table l add primary key (n); table l", "c a d b"},
		{"create table other as table l; create index on other(id); select id from other where id > 'a'", "c d b"},
		{"alter table l drop constraint l_pkey, add primary key (kind, id); select id from l order by kind", "c b a d"},
		{"create table other(like l, primary key (id)) partition by list (id); alter table other attach partition l default; table other", "c a d b"},
		{"create table other(like l) partition by list (id); alter table other attach partition l default; alter table other detach partition l; table l", "c a d b"},
	}
}

func checkOrders(t *testing.T, conn *pgx.Conn, cases []orderCase) {
	for _, c := range cases {
		simbed.Exec(t, conn, letters)
		assert.Equal(t, c.want, firstColumn(t, conn, c.script), c.script)
		simbed.Exec(t, conn, "rollback")
	}
}

func TestRowsComeInInsertionOrder(t *testing.T) {
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
		checkOrders(t, conn, ordersOfPostgreSQL())

		_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader("z\n0\n"), "copy l(id) from stdin")
		require.NoError(t, err)
		var copied strings.Builder
		_, err = conn.PgConn().CopyTo(t.Context(), &copied, "copy l(id) to stdout")
		require.NoError(t, err)
		require.Equal(t, "c\na\nd\nb\nz\n0\n", copied.String())
	})
}

func TestInsertionOrderIsThatOfPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn := connectTo(t, pgtest.Start(t, pgtest.Options{}).DSN())
	simbed.Exec(t, conn, "set enable_indexscan = off")
	checkOrders(t, conn, ordersOfPostgreSQL())
}

// TestOrdersThatDifferThroughAnIndex has the examples of docs/reference/sql.md.
func TestOrdersThatDifferThroughAnIndex(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const (
		latest = "create table other(id int, at timestamptz default now()); create index on other(at); insert into other values (1), (2), (3);" +
			"select id from other order by at desc limit 1"
		search = "create table other(a int, b int, c int, primary key (a, b, c)); insert into other values (1, 2, 30), (1, 2, 10), (1, 2, 20);" +
			"select c from other where a = 1 and b = 2"
	)
	postgres := connectTo(t, pgtest.Start(t, pgtest.Options{}).DSN())
	checkOrders(t, postgres, []orderCase{{latest, "3"}, {search, "10 20 30"}})
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
		checkOrders(t, conn, []orderCase{{latest, "1"}, {search, "30 10 20"}})
	})
}

func TestInsertionOrderSurvivesUpdates(t *testing.T) {
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
		checkOrders(t, conn, []orderCase{
			{"table l; update l set n = 0 where id = 'a'; select id || n from l", "c40 a0 d10 b20"},
			{"update l set id = 'z' where id = 'a'; table l", "c z d b"},
			{"begin; update l set id = id || 1; update l set id = id || 2; table l", "c12 a12 d12 b12"},
			{"insert into l values ('0'), ('a') on conflict (id) do update set n = 0; table l", "c a d b 0"},
			{"merge into l using (select 'a' v) s on id = v when matched then update set n = 0; table l", "c a d b"},
		})
	})
}

// countdown inserts the keys from a number down to 1.
const countdown = "create table other(id int primary key, n int); insert into other select generate_series(%d, 1, -1);"

func TestInsertionOrderEndsAbove1000Rows(t *testing.T) {
	const firstTwo = "table other limit 2"
	small, large := fmt.Sprintf(countdown, 1000), fmt.Sprintf(countdown, 1001)
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		trace(sim) // deleted rows stay in the cache
		checkOrders(t, conn, []orderCase{
			{small + firstTwo, "1000 999"},
			{small + "select id from other order by id % 2 limit 2", "1000 998"},
			{small + "begin; update other set id = id + 2000;" + firstTwo, "3000 2999"},
			{small + "select id from other where id > 1 offset 18 limit 4", "982 981 980 979"},
			{small + "update other set n = 1;" + firstTwo, "1000 999"},
			{small + "begin; insert into other values (0);" + firstTwo, "0 1"},
			{small + "begin; savepoint s; insert into other select generate_series(-500, 0); rollback to s;" + firstTwo, "1000 999"},
			{small + "begin; declare c cursor for table other; insert into other values (0); fetch 2 c", "1000 999"},
			{"begin;" + small + firstTwo, "1000 999"},
			{"begin;" + large + firstTwo, "1 2"},
			{large + firstTwo, "1 2"},
			{large + "begin; delete from other where id = 5;" + firstTwo, "1001 1000"},
			{large + "create index on other(n); delete from other where id = 5;" + firstTwo, "1001 1000"},
			{large + "select l.id from l left join other o on o.id = l.n", "c a d b"},
			// The plan of a merge join outlives the size that it was made for.
			{large + "prepare q as select count(b.id) from other a join other b using (id); execute q; delete from other where id = 5; execute q", "1000"},
		})
	})
}

func TestInsertionOrderIsTheSameEverywhere(t *testing.T) {
	const want = "c a d b 3 2 1"
	var image *simnode.Image
	onImage(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, letters)
		simbed.Exec(t, conn, "begin; insert into l values ('3')")
		simbed.Exec(t, simbed.Connect(t, sim, 3), "insert into l values ('2')")
		simbed.Exec(t, conn, "commit")
		sim.Node(2).Kill()()
		simbed.Ready(t, sim)
		simbed.Exec(t, simbed.Connect(t, sim, 2), "insert into l values ('1')")
		for node := 1; node <= 3; node++ {
			assert.Equal(t, want, firstColumn(t, simbed.Connect(t, sim, node), "table l"))
		}

		dump, err := sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		var dumped []string
		for _, row := range dump.Tables[0].Rows {
			dumped = append(dumped, row[0].Text)
		}
		assert.Equal(t, strings.Fields(want), dumped)

		simbed.Exec(t, conn, fmt.Sprintf(countdown, 1001))
		image, err = sim.Image(t.Context())
		require.NoError(t, err)
	})
	onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, "create database copied template postgres")
		for _, conn := range []*pgx.Conn{conn, connectAs(t, sim, "postgres", "copied")} {
			assert.Equal(t, want+" 0", firstColumn(t, conn, "insert into l values ('0'); table l"))
			assert.Equal(t, "1", firstColumn(t, conn, "table other limit 1"))
			assert.Equal(t, "1001", firstColumn(t, conn, "delete from other where id = 5; table other limit 1"))
		}
	})
}

func TestInsertionOrderIsOffOnDSQL(t *testing.T) {
	conn := connectTo(t, startDSQL(t))
	require.Equal(t, "a c", firstColumn(t, conn, "create table l(id text primary key); insert into l values ('c'), ('a'); table l"))
}

func TestInsertionOrderReadsNoFurtherRows(t *testing.T) {
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		r, writer := trace(sim), simbed.Connect(t, sim, 1)
		const rows = `drop table if exists r, log; create table log(); create table r(id int primary key, n int, v int);
			create index on r(n); insert into r values (3, 3), (2, 2), (4, 4)`
		for query, read := range map[string][]int{
			"select from r where id in (2, 3, 4, 5) limit 1":              {3},
			"select from r where n in (2, 3, 4, 5) limit 1":               {3},
			"select from r where id in (2, 3, 4) and id + 0 < 3 limit 1":  {2, 3},
			"select from r where n in (1, 2, 3, 4, 5) order by n limit 1": {1, 2},
			"select from r where id in (1, 3, 5)":                         {1, 3, 5},
		} {
			for id := 1; id <= 5; id++ {
				write := fmt.Sprintf("insert into r values (%d, %[1]d) on conflict (id) do update set v = 1", id)
				simbed.Exec(t, conn, rows)
				_, reads := r.run(t, conn, query)
				_, writes := r.run(t, conn, write)
				assert.Equal(t, slices.Contains(read, id), conflict(reads, writes), "%s: row %d", query, id)

				simbed.Exec(t, conn, rows)
				simbed.Exec(t, conn, "begin isolation level serializable; insert into log default values;"+query)
				simbed.Exec(t, writer, "begin isolation level serializable;"+write+"; commit")
				assert.Equal(t, slices.Contains(read, id), stateOf(conn, "commit") == "40001", "%s: row %d", query, id)
			}
		}
		const next = "begin; select id from l limit 1 for update skip locked"
		simbed.Exec(t, conn, letters)
		assert.Equal(t, "c", firstColumn(t, conn, next))
		assert.Equal(t, "a", firstColumn(t, writer, next))
	})
}

func TestInsertionOrderIsRestoredOnAnotherCluster(t *testing.T) {
	const schema = "create table l(id text primary key); create table heap(id text);"
	var before, after mvcc.SavedOrder
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, schema+fmt.Sprintf(countdown, 100)+"insert into l values ('c'), ('d'), ('a'); insert into heap values ('b'), ('a'), ('b')")
		var err error
		before, err = friend.Of(sim).SaveRowOrder(t.Context(), sim, nil)
		require.NoError(t, err)
		simbed.Exec(t, conn, "delete from l where id = 'd'; insert into l values ('b')")
		after, err = friend.Of(sim).SaveRowOrder(t.Context(), sim, before)
		require.NoError(t, err)
	})
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, schema+"insert into l select unnest('{y,x,a,b,c,d}'::text[]); insert into heap values ('a'), ('b'), ('b')")
		require.NoError(t, friend.Of(sim).RestoreRowOrder(t.Context(), sim, after, before))
		require.Equal(t, "c d a b x y 0", firstColumn(t, conn, "insert into l values ('0'); table l"))
		require.Equal(t, "b a b", firstColumn(t, conn, "table heap"))
	})
}
