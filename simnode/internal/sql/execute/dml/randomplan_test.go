package dml_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// planTables are large enough for statistics. They have the same columns and indexes of
// different forms. id is unique, a value of k or s has a few rows, and one of g many.
const planTables = `set timezone to 'Europe/Berlin';
create table p (id int primary key, k int, g int2, s text, f bool, ts timestamp);
create table q (id int8 not null unique, k int2, g int, s varchar(9), f bool, ts timestamptz, primary key (s, id));
create table r (id int, k int8, g int, s text, f bool, ts date);
create index on p (k); create index on p (g, s); create index on p (s text_pattern_ops desc); create index on p (ts);
create index on p (g desc, k) where f; create index on p ((k + 1));
create index on q (k desc nulls last, g desc); create index on q (g nulls first, k); create index on q (ts desc);
create index on q (k) where g in (1, 2) or k > 100;
create index on r (s collate "C"); create index on r (ts, g); create index on r (f, g) where g <> 0 and k is not null;
insert into p select i, nullif(i * 7 % 400, 3), nullif(i % 6, 5), (array['a', 'B', 'b-', 'é', 'E', null, 'b'])[i % 7 + 1] || i % 50,
	nullif(i % 5, 2) > 1, timestamp '2021-10-31 02:30' + (nullif(i % 300, 7) - 150) * interval '30 minutes' from generate_series(1, 1300) i;
insert into q select id + 5, k, g, coalesce(s, 'z' || id), not f, ts from p where id % 9 > 0;
insert into r select * from p where id % 11 > 0;
create view pv as select * from p where id % 4 > 0;
create view pq as select p.id, q.k, p.g, q.s, p.f, q.ts from p left join q on q.id = p.id and q.g < 3;
create view qg as select min(id) id, k, g, max(s) s, bool_or(f) f, min(ts) ts from q group by k, g;
create view pr as select * from p where id < 600 union all select * from r where id >= 600`

// planSteps must all occur in the plans of the random queries.
var planSteps = []string{
	"Merge Join", "Merge Left Join", "Hash Join", "Hash Left Join", "Nested Loop", "Hash Lookup", "Index Union",
	"Index Scan Backward", "First Rows", "Incremental Sort", "GroupAggregate", "Keys From", "Used Unless", "Subquery Scan",
}

func (q *queries) large() string {
	return q.pick("table", "p", "q", "r", "p", "q", "pv", "pq", "qg", "pr")
}

func (q *queries) key() string {
	return q.pick("key", "id", "k", "g", "s", "ts", "k + 1", `s collate "C"`)
}

func (q *queries) literal(key string) string {
	switch key[0] {
	case 's':
		return q.pick("text", "'b7'", "'B8'", "'b-2'", "'é3'", "'E'", "''", "'a14'", "null")
	case 't':
		return q.pick("type", "timestamp ", "timestamptz ", "date ") +
			q.pick("time", "'2021-10-31 02:30+02'", "'2021-10-31 02:00+01'", "'2021-10-28 12:00'", "'2021-11-03'", "'infinity'")
	case 'g':
		return q.pick("number", "1", "2", "0", "4", "null::int", "70000")
	}
	return q.pick("number", "7", "14", "100", "101", "399", "1290", "2::int8", "null::int", "-7000000000", "7000000000")
}

// filter draws a condition on one table that an index may serve.
func (q *queries) filter(t string, depth int) string {
	a, b, op := q.key(), q.key(), q.pick("operator", ">", "<", ">=", "<=", "=")
	x, y := q.literal(a), q.literal(b)
	not := q.pick("not", "", "", "not ")
	switch q.n(8+5*min(depth, 1), "filter") {
	case 0:
		return fmt.Sprintf("%s.%s = %s", t, a, x)
	case 1:
		return fmt.Sprintf("%s.%s %s %s", t, a, op, x)
	case 2:
		return fmt.Sprintf("%s.%s is %snull", t, a, not)
	case 3:
		for range 1 + 8*q.n(1, "long") {
			x += ", " + q.literal(a)
		}
		return fmt.Sprintf("%s.%s "+q.pick("list", "in (%s)", "not in (%s)", "= any (array[%s])", "<> all (array[%s])"), t, a, x)
	case 4:
		a, b, _ = strings.Cut(q.pick("pair", "g s", "k g", "g k", "s id", "ts g"), " ")
		return fmt.Sprintf("(%s.%s, %s.%s) %s (%s, %s)", t, a, t, b, op, q.literal(a), q.literal(b))
	case 5:
		return fmt.Sprintf("(%s.%s %s %s or %[1]s.%[2]s = %[4]s and %[1]s.%[5]s > %[6]s)", t, a, op, x, b, y)
	case 6:
		return not + t + q.pick("test", ".f", ".f is true", ".f is not false", ".s like 'b1%'", ".s like 'é_'", `.s like 'b\-%'`, ".s like '%7'")
	case 7:
		return fmt.Sprintf("(%s is null or %s.%s = %[1]s)", x, t, a)
	case 8:
		return fmt.Sprintf("(%s.%s = %s or %[1]s.%[4]s = %[5]s)", t, a, x, b, y)
	case 9:
		return fmt.Sprintf("%sexists (select from %s e where %s and %s)", not, q.large(), q.link("e", t), q.filter("e", 0))
	case 10:
		columns := q.pick("columns", "@.id", "@.k", "@.s", "@.g, @.k", "@.s, @.id")
		return fmt.Sprintf("(%s) %sin (select %s from %s e where %s)",
			strings.ReplaceAll(columns, "@", t), not, strings.ReplaceAll(columns, "@", "e"), q.large(), q.filter("e", 0))
	}
	return "(" + q.filter(t, depth-1) + q.pick("logic", " and ", " and ", " or ") + q.filter(t, depth-1) + ")"
}

// link draws a condition by which a row has few partners.
func (q *queries) link(a, b string) string {
	return strings.NewReplacer("A", a, "B", b).Replace(q.pick("link", "A.id = B.id", "A.k = B.id", "A.s = B.s", "A.id = B.k", "A.k = B.k") +
		q.pick("more", "", "", " and A.g = B.g", " and A.g < B.g"))
}

// planned draws a query whose order leaves no choice.
func (q *queries) planned() string {
	from, in := q.large()+" x", []string{"x"}
	for _, t := range []string{"y", "z"}[:q.n(2, "joins")] {
		from += fmt.Sprintf(" %s join %s %s on %s", q.pick("kind", "", "left", "", "left", "right", "full"), q.large(), t, q.link(t, q.pick("partner", in...)))
		if in = append(in, t); q.n(3, "on") == 3 {
			from += " and " + q.filter(q.pick("of", in...), 0)
		}
	}
	for _, word := range []string{" where ", " and "}[:q.n(2, "filters")] {
		from += word + q.filter(q.pick("of", in...), 1)
	}
	t, ids := q.pick("of", in...), strings.Join(in, ".id, ")+".id"
	column := func() string { return t + "." + q.pick("column", "k", "g", "id", "s") }
	direction := func() string { return q.pick("direction", "", " desc", "", " nulls first", " desc nulls last") }
	limit := q.pick("limit", " limit 3", " limit 20 offset 7", "")
	switch q.n(7, "query") {
	case 0:
		return fmt.Sprintf("select count(*), sum(x.id), sum(%s.k) from %s", in[len(in)-1], from)
	case 1:
		return fmt.Sprintf("select min(%s), max(%s) from %s", column(), column(), from)
	case 2:
		return fmt.Sprintf("select %s, %s, count(*) from %s group by 1, 2 order by 1%s, 3, 2%s", column(), column(), from, direction(), limit)
	case 3:
		return fmt.Sprintf("select distinct on (1) %s, %s from %s order by 1%s, %[2]s%[5]s", column(), ids, from, direction(), limit)
	case 4:
		return fmt.Sprintf("select %s from %s order by 1%s fetch first 5 rows with ties", column(), from, direction())
	case 5:
		return fmt.Sprintf("select %s, (select e.id from %s e where %s order by 1%s limit 1) from %s order by %[1]s limit 40",
			ids, q.large(), q.link("e", t), direction(), from)
	}
	return fmt.Sprintf("select %s from %s order by %s.%s%s, %s%s, %[1]s%[8]s", ids, from, t, q.key(), direction(), column(), direction(), limit)
}

// Every kind of plan gives the rows that PostgreSQL gives, in the same order.
func TestRandomPlansOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	conn, _ := connect(t, pgtest.Referee(t).AmericanEnglish(t).DSN())
	_, err := conn.Exec(t.Context(), planTables+"; set jit to off; analyze").ReadAll()
	require.NoError(t, err)
	c := newEngine(t).client()
	c.must(t, planTables)
	seen := map[string]int{}
	check(t, func(rt *rapid.T) {
		for range 5 {
			sql := (&queries{T: rt}).planned()
			theirs, err := onPostgreSQL(t.Context(), conn, sql, nil)
			if code(err) == "0A000" {
				continue // it cannot plan every full join
			}
			require.NoError(rt, err, sql)
			ours, err := c.try(t, sql)
			require.NoError(rt, err, sql)
			plan := c.explain(t, sql)
			if want, got := texts(theirs), texts(ours); !slices.Equal(want, got) {
				rt.Fatalf("%s\n%s\nPostgreSQL: %.300s\nours: %.300s", sql, plan, fmt.Sprint(want), fmt.Sprint(got))
			}
			for _, step := range planSteps {
				seen[step] += min(strings.Count(plan, step), 1)
			}
		}
	})
	t.Log(seen)
	for _, step := range planSteps {
		assert.Positive(t, seen[step], "no plan has %s", step)
	}
}
