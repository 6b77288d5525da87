package dml_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/explain"
)

var shopRows = flag.Int("rows", 5000, "rows of the tables on which the work of statements is counted")

// shop gives the schema of an application, with data.
func shop() string {
	return strings.ReplaceAll(`create domain handle as text;
create table users (id int8 primary key, email varchar(80) unique, name text, nick handle unique, team int2, boss int, gone bool);
create table orders (id int primary key, user_id int references users on delete cascade, state text, priority int,
	created timestamptz, due timestamp, paid date, total numeric);
create table notes (user_id int, order_id int, body text);
create table tags (tenant int, tag text, n int, primary key (tenant, tag));
create table hosts (ip inet primary key);
create table events (id int, kind int, primary key (id, kind)) partition by list (kind);
create table events0 partition of events for values in (0);
create table events1 partition of events default;
create index on users (name text_pattern_ops);
create index on users (lower(name));
create index on users (team);
create index on users (boss) where boss is not null and gone = false;
create index on orders (user_id);
create index on orders (created);
create index on orders (due);
create index on notes using hash (body);
create index on orders (paid);
create index on orders (priority desc, created) where state in ('new', 'retry');
create view live as select id, email, upper(name) as name from users where not gone;
create view spent as select user_id, sum(total) as total from orders group by user_id;
create view details as select o.id, o.created, u.email from orders o left join live u on u.id = o.user_id;
insert into users select i, md5(i::text) || '@x.org', 'Name ' || i, 'n' || i, i % 3, nullif(i - 1, 0), i % 10 = 0 from generate_series(1, ROWS) i;
insert into orders select i, i * 7 % (ROWS / 5) + 1, case when i % 4 = 0 then 'new' else 'done' end, i % 3, timestamptz '2020-01-01 00:00Z' + i / 2 * interval '1 hour',
	timestamp '2020-01-01' + i * interval '1 hour', case when i > 5 then date '2020-01-01' + i end, i % 97 from generate_series(1, ROWS) i;
insert into notes select nullif(i * 2, 10), i, 'note ' || i from generate_series(1, ROWS) i;
insert into tags select i % 2, 'Tag-' || i, i from generate_series(1, ROWS) i;
insert into hosts select inet '10.0.0.0' + i from generate_series(1, ROWS) i;
insert into events select i, i % 2 from generate_series(1, ROWS) i`, "ROWS", strconv.Itoa(*shopRows))
}

// servedByIndex are statements whose work doesn't grow with the tables.
const servedByIndex = `select * from live where id = 7
select * from live order by email limit 5
select * from spent where user_id = 7
select * from users u left join spent s on s.user_id = u.id where u.nick = 'n7'
select * from users u join spent s on s.user_id = u.id order by u.id limit 5
select * from details order by created desc, id desc limit 5
select * from details where email = md5('7') || '@x.org'
select * from events0 where id = 8
select * from events0 order by id desc limit 2
with o as (select * from orders) select * from o where id = 7
with o as not materialized (select * from orders) select a.id from o a join o b on b.id = a.user_id where a.id = 7
select * from (select id from users union all select id from orders) x where id in (7, 8)
select * from (select id, row_number() over (partition by user_id order by id) n, user_id from orders) x where user_id = 7 and n = 1
select * from (select distinct on (user_id) * from orders order by user_id, id desc) x where user_id = 7
select id from users where email > 'c' order by email limit 5
select id from users where email < 'C' order by email desc limit 5
select id, created from orders union all select id, created from orders where state = 'new' union all select 0, null order by 2 desc, 1 limit 5 offset 2
select id from users order by lower(name) limit 5
select id from users where name like 'Name 4321%'
select n from tags where (tenant, tag) > (0, 'tag-7') order by tenant, tag limit 5
select n from tags where (tenant, tag) in ((0, 'Tag-8'), (1, 'Tag-9'))
select n from tags where (tenant, tag) in (select tenant, tag from tags order by 1, 2 limit 5)
select id from orders where (created, id) < ('2020-02-01 00:00Z', 1489) order by created desc, id desc limit 5
select id from orders where created > '2020-03-01 00:00Z' or created = '2020-03-01 00:00Z' and id > 7 order by created, id limit 5
select id from orders order by created desc, id limit 5
select id from orders where created < date '2020-01-02'
select id from orders where due <= timestamptz '2020-01-01 05:00Z'
select id from orders where paid is null
select id from orders where created = date '2020-01-02' or timestamp '2020-01-09' = paid
select * from notes where body = 'note 7'
select id from orders where id = 7 or user_id = 9
select id from orders where (null::int is null or id = null) and (7 is null or user_id = 7)
select id from orders where id = coalesce(null, id) and user_id = coalesce(7, user_id)
select id from users where email = coalesce(nullif(md5('7') || '@x.org', ''), email)
select id from users where id = any (coalesce('{7, 8}', array[id]))
select id from users where id = case when 7 = 0 then id else 7 end
select id from orders where case when 7 > 0 then user_id = 7 else true end
select id from orders where case when 7 < 0 then id = 7 when 7 = 0 then true else user_id = 7 end
select id from orders where not id > 7
select id from orders where not (id < 7 or id >= 9)
select id from orders where not user_id <> 7
select id from orders where not paid is not null
select id from orders where not id not in (7, 8)
select id from users where name ~ '^Name 432[0-4]?$'
select id from users where name similar to 'Name 432(1|2)%'
select id from users where starts_with(name, 'Name 432')
select id from users where name ^@ 'Name 432' and name ~ '1$' and name like '%1'
select id from users where name like 'Name\ 432_'
select ip from hosts where ip << '10.0.1.7/28'
select ip from hosts where cidr '10.0.1.16/28' >>= ip
select id from (select id, row_number() over (order by created desc, id) n from orders) x where n between 11 and 20
select id from (select id, rank() over (order by created desc) n from orders) x where n <= 3
select id from (select id, dense_rank() over (order by id) n from orders) x where 5 > n
with x as (select id, row_number() over (order by email) n from live) select id from x where 1 = n
select id from users where team = 1 and boss = 6 and not gone
select id from users where team = 1 order by id desc limit 5
select id from orders where created > '2020-01-02 00:00Z' and paid < '2020-01-20'
select min(id), max(id), max(paid) from orders
select max(tag) from tags where tenant = 0
select u.id from users u left join orders o on o.user_id = u.id where o.id = 7
select o.id from users u join orders o on o.user_id = u.id order by o.created desc, o.id limit 5
select u.id, count(o.id) from users u left join orders o on o.user_id = u.id group by u.id order by u.id limit 5
select distinct user_id from orders order by user_id limit 5
select id from users u where exists (select from orders o where o.user_id = u.id and o.id = 7)
select id from users where id in (select user_id from orders where paid is null)
select id from orders where id = 7 and user_id in (select id from users where not gone)
select id from users where id in (7, 4000) and id in (select user_id from orders)
select o.id from users u join orders o on o.user_id = u.id where u.id = 7 and o.priority = 1 or u.id = 8 and o.priority = 2
select exists (select from users u join orders o on o.user_id = u.id)
select u.id, o.id from users u, lateral (select id from orders where user_id = u.id order by id desc limit 1) o where u.id < 5
select u.id from unnest(array[1, 2]) i join users u on u.id = i
with recursive up as (select id, boss from users where id = 9 union all select u.id, u.boss from users u join up on u.id = up.boss) select * from up
update orders set state = 'run' where id in (select id from orders where state = 'new' order by priority desc, created limit 5 for update skip locked) returning id
with j as (select id from orders where state = 'new' order by id limit 5 for update skip locked) update orders o set state = 'run' from j where j.id = o.id returning o.id
update orders o set total = 0 from live u where u.id = o.user_id and o.id = 7 returning o.id
insert into orders (id, user_id) values (0, 7) returning id
delete from users where id = 7 returning id`

// linear are statements that must read whole tables, but each only a few times.
const linear = `select count(*) from users u where exists (select from notes n where n.user_id = u.id)
select count(*) from users u where not exists (select from notes n where n.user_id = u.id and n.order_id <> u.team)
select count(*) from users where id not in (select user_id from notes)
select count(*) from users where (id, boss) not in (select user_id, order_id from notes)
select count(*) from users u where boss in (select order_id from notes n where n.user_id = u.id)
select sum((select count(*) from notes n where n.user_id = u.id)) from users u
select sum((select max(id) from users b where b.boss = u.id)) from users u
select count(*) from users u where exists (select from notes n join tags t on t.n = n.order_id where n.user_id = u.id)
with n as materialized (select * from notes) select count(*) from users u where exists (select from n where n.user_id = u.id)
select count(*) from notes where user_id = any (array(select id from orders))
select count(*) from orders o join (select avg(total) a from orders) x on o.total > x.a
select count(*) from orders o left join (select avg(total) a from orders) x on o.total > x.a
select count(*) from users u join orders o on o.id = u.id
select count(*) from users u left join orders o on o.user_id = u.id
select count(*) from notes a join notes b on (a.user_id, a.order_id) = (b.user_id, b.order_id)
select count(*) from users a join users b on a.team = b.team and a.boss = b.boss
select count(*) from users u join orders o on o.id = u.id or o.user_id = u.id
select count(*) from users u full join notes n on n.user_id = u.id
select count(*) from orders a join orders b on a.paid + 1 = b.created + interval '1 day'
select count(*) from orders a left join orders b on a.due + interval '1 day' = b.paid + 1
select count(*) from orders a full join orders b on a.created = b.due
select count(*) from orders a join orders b on a.id::real = b.id::float8
select count(*) from orders a join orders b on a.id + 1 = b.id::numeric
select count(*) from users u join tags t on u.name::name = t.tag || ''
select count(*) from orders where paid + 1 in (select created from orders)
select count(*) from orders where (due, id) not in (select created, id from orders)
select count(*) from orders a where exists (select from orders b where b.paid + 1 = a.created)
select count(*) from users u left join (select user_id, count(*) from notes group by 1) n on n.user_id = u.id
with recursive down as (select 1::int8 id union all select u.id from users u join down on u.boss = down.id) select count(*) from down
select id, count(*) over (), last_value(id) over (order by id) from users order by id limit 3
select id, (select count(*) from notes where order_id < u.id) from users u order by md5(name) limit 3
select count(*) from users u where exists (select from (select team, min(id) id from users group by team, boss) x where x.team = u.team and x.id = u.id)
select sum(id) over w, count(*) over w, avg(total) over w from orders window w as (order by id rows between current row and unbounded following)
select stddev(total) over w, bool_or(paid is null) over w from orders window w as (order by id rows 1000 preceding)
select body from notes order by md5(body) limit 3
update orders o set total = (select order_id from notes n where n.user_id = o.id)
delete from users where not exists (select from notes where user_id = users.id)`

// meter counts the work of a statement by its looks at the context, and cancels it at a limit.
type meter struct {
	context.Context
	cancel      context.CancelCauseFunc
	rows, limit int
}

// rowsPerLook is how many rows the operators handle between two looks.
const rowsPerLook = 16

var errTooMuchWork = errors.New("too much work")

func (m *meter) Err() error {
	if m.rows += rowsPerLook; m.rows > m.limit {
		m.cancel(errTooMuchWork)
	}
	return m.Context.Err()
}

// metered runs a statement and rolls it back.
func (c *client) metered(t *testing.T, sql string, limit int) (res result, rows int, err error) {
	stmts, err := c.e.parser.Parse(sql)
	require.NoError(t, err, sql)
	m := &meter{limit: limit}
	m.Context, m.cancel = context.WithCancelCause(t.Context())
	defer m.cancel(nil)
	c.must(t, "begin")
	defer c.must(t, "rollback")
	res, err = c.exec(m, stmts[0], nil)
	return res, m.rows, err
}

func (c *client) explain(t testing.TB, sql string) string {
	stmts, err := c.e.parser.Parse(sql)
	require.NoError(t, err, sql)
	tx := c.e.store.Begin(mvcc.ReadCommitted, true)
	defer tx.Finish()
	s, err := analyze.Analyze(c.env.Meaning(tx), stmts[0], nil)
	require.NoError(t, err, sql)
	dml.ReadyIndexes(s.Tables, tx)
	n, err := explain.Of(t.Context(), s, c.env.Classes(tx), tx)
	require.NoError(t, err, sql)
	return strings.Join(n.Lines(explain.Options{Costs: true}), "\n")
}

func TestWorkOfStatements(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	c.must(t, shop())
	for list, limit := range map[string]int{servedByIndex: 300, linear: 25 * *shopRows} {
		for sql := range strings.Lines(list) {
			_, _, err := c.metered(t, sql, limit)
			assert.NoError(t, err, "%s\n%s", sql, c.explain(t, sql))
		}
	}
	assert.Contains(t, c.explain(t, "select * from users u join orders o on o.id = u.id"), "Merge Join")
	assert.Contains(t, c.explain(t, "select * from tags t join notes n on n.order_id = t.n"), "Hash Join")
}

// With -v -rows 50000 this also compares the times.
func TestWorkOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	conn, _ := connect(t, pgtest.Referee(t).AmericanEnglish(t).DSN())
	theirs := func(sql string) {
		_, err := conn.Exec(t.Context(), sql).ReadAll()
		require.NoError(t, err)
	}
	// Without the further indexes PostgreSQL takes quadratic time for some statements.
	theirs(shop() + "; set timezone to 'UTC'; set jit to off; create index on notes (user_id); create index on users (boss); analyze")
	c := newEngine(t).client()
	c.must(t, shop())
	for sql := range strings.SplitSeq(servedByIndex+"\n"+linear, "\n") {
		start := time.Now()
		got, rows, err := c.metered(t, sql, 100**shopRows)
		require.NoError(t, err, sql)
		ours := time.Since(start)
		theirs("begin")
		start = time.Now()
		want, err := onPostgreSQL(t.Context(), conn, sql, nil)
		require.NoError(t, err, sql)
		t.Logf("%7d rows %9d µs, PostgreSQL %9d µs: %.70s", rows, ours.Microseconds(), time.Since(start).Microseconds(), sql)
		theirs("rollback")
		assert.Equal(t, want.tag, got.tag, sql)
		assert.Equal(t, sorted(want), sorted(got), sql)
	}
}

// Reading a zone's file allocates, so the allocations show whether each row reads it.
func TestTimeZonesAreLoadedOnce(t *testing.T) {
	c := newEngine(t).client()
	const rows = 200
	allocations := func(expression, zone string) float64 {
		sql := fmt.Sprintf("select count(%s) from generate_series(1, %d) i, to_timestamp(i) t", fmt.Sprintf(expression, zone), rows)
		return testing.AllocsPerRun(1, func() { c.must(t, sql) })
	}
	for _, expression := range []string{
		"t at time zone '%s'", "t::timestamp at time zone '%s'", "date_trunc('day', t, '%s')",
		"make_timestamptz(2000 + i, 1, 1, 0, 0, 0, '%s')", "(t::timestamp || ' %s')::timestamptz",
	} {
		inUTC := allocations(expression, "UTC")
		for _, zone := range []string{"Europe/Berlin", "europe/berlin", "MSK"} {
			assert.Less(t, allocations(expression, zone), inUTC+6*rows, "%s in %s", expression, zone)
		}
	}
}

// Each statement reads 2,000 rows and does most of its work afterwards.
func TestCancelAfterTheScan(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t as select i, md5(i::text) s from generate_series(1, 2000) i")
	const limit = 10000
	for sql := range strings.Lines(`select s from t order by s
select string_agg(s, '' order by s) from t
select count(distinct s) from t
select rank() over (order by s) from t
select count(*) over (partition by s) from t
select min(s) over (rows between current row and unbounded following) from t
select count(*) from t where -i < all (select i from t)
select count(*) from t a join t b on a.i / 5000 = b.i / 5000`) {
		_, rows, err := c.metered(t, sql, limit)
		assert.ErrorIs(t, err, errTooMuchWork, sql)
		assert.Less(t, rows, limit+5*rowsPerLook, sql)
	}
}

func TestPlansAreRenewedWhenTablesGrow(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int)")
	join, env := c.prepare(t, "select from t x join t y on x.a = y.id")
	point, _ := c.prepare(t, "select a from t where id = $1")
	c.must(t, "begin; insert into t select generate_series(1, 20)")
	defer c.must(t, "rollback")
	require.True(t, join.Valid(env, c.tx))
	c.must(t, "insert into t select generate_series(21, 2000)")
	require.False(t, join.Valid(env, c.tx))
	require.True(t, point.Valid(env, c.tx))
}

func TestCancelInCascades(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, `create table p (id int primary key); create table c (id int primary key references p on delete cascade);
		insert into p select generate_series(1, 1000)`)
	_, _, err := c.metered(t, "delete from p", 2500) // finding and deleting are 2,000
	require.ErrorIs(t, err, errTooMuchWork)
}

// Allocations stand for the work of planning, which must not double with each join or level.
func TestPlanningLongQueries(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int)")
	joins, levels := "select 1 from t", "with c0 as (select id from t)"
	for i := range 12 {
		joins += fmt.Sprintf(" left join t l%d on l%[1]d.id = t.a join t i%[1]d on i%[1]d.id = t.a", i)
		levels += fmt.Sprintf(", c%d as (select id + id + id as id from c%d)", i+1, i)
	}
	for _, sql := range []string{joins, levels + " select * from c12 where id = 0"} {
		assert.Less(t, testing.AllocsPerRun(1, func() { c.prepare(t, sql) }), 300000.0, sql)
	}
}

// Allocations stand for the work between a cancel and the end of Prepare.
func TestCancelInPlanning(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int); begin")
	defer c.must(t, "rollback")
	sql := "select 1 from t"
	for i := range 60 {
		sql += fmt.Sprintf(" join (select * from t where a = 1 or id = 2 limit 9) j%d on j%[1]d.id = t.a", i)
	}
	stmts, err := c.e.parser.Parse(sql)
	require.NoError(t, err)
	for looks := 1; looks < 5000; looks *= 3 {
		var before, after runtime.MemStats
		ctx, cancel := context.WithCancelCause(t.Context())
		c.env.Ctx = &meter{Context: ctx, limit: looks * rowsPerLook, cancel: func(cause error) {
			if ctx.Err() == nil {
				runtime.ReadMemStats(&before)
			}
			cancel(cause)
		}}
		_, err := dml.Prepare(&c.env, c.tx, stmts[0], nil)
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, errTooMuchWork)
		require.Less(t, after.Mallocs-before.Mallocs, uint64(5000))
	}
}

func TestPlanningManyJoins(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, "create table t (id int primary key, a int); insert into t select i, i from generate_series(1, 2000) i")
	with, joins := "with c0 as (table t)", " select from c0"
	for i := 1; i < 40; i++ {
		with += fmt.Sprintf(", c%d as (table t)", i)
		joins += fmt.Sprintf(" join c%d on c%[1]d.a = c0.id and c%[1]d.id = c0.a", i)
	}
	sql := with + joins + " where c33.id = 7"
	assert.Less(t, testing.AllocsPerRun(1, func() { c.prepare(t, sql) }), 300000.0)
	res, _, err := c.metered(t, sql, 1000)
	require.NoError(t, err, "the join begins with the row that is named")
	require.Len(t, res.rows, 1)
}
