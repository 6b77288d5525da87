package dml_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// joinTables are three tables that random queries read: with keys, NULLs, rows without a
// partner and rows with several.
const joinTables = `create table a (id int primary key, x int, s text);
create table b (id int primary key, a_id int, y int, t text unique);
create table c (b_id int, z int8, u text);
create index on a (x desc, s);
create index on b (a_id) where a_id is not null;
insert into a select i, nullif(i % 5, 4), chr(97 + i % 7) from generate_series(1, 12) i;
insert into b select i, nullif(i % 16, 15), i % 4, 't' || i from generate_series(1, 25) i;
insert into c select nullif(i % 9, 5), i * 3 % 11, chr(97 + i % 5) from generate_series(1, 20) i`

// columnsOf gives each table's columns: numbers first, then texts.
var columnsOf = map[string][2][]string{
	"a": {{"id", "x"}, {"s"}},
	"b": {{"id", "a_id", "y"}, {"t"}},
	"c": {{"b_id", "z"}, {"u"}},
}

// check tests a property 100 times, or 600 at depth long. It starts from -seed, so that every run
// draws the same cases. rapid's own flags take precedence.
func check(t *testing.T, property func(*rapid.T)) {
	t.Helper()
	preset := func(name string, value uint64) {
		if f := flag.Lookup(name); f.Value.String() == f.DefValue {
			require.NoError(t, f.Value.Set(fmt.Sprint(value)))
			t.Cleanup(func() { require.NoError(t, f.Value.Set(f.DefValue)) })
		}
	}
	preset("rapid.seed", *seedFlag)
	if longtest.AtLeast(t, longtest.Long) {
		preset("rapid.checks", 600)
	}
	rapid.Check(t, property)
}

// queries draws random queries. rapid makes what it finds as small as it can.
type queries struct {
	*rapid.T
	names int
}

func (q *queries) n(most int, label string) int { return rapid.IntRange(0, most).Draw(q.T, label) }

func (q *queries) pick(label string, options ...string) string {
	return options[q.n(len(options)-1, label)]
}

// source is a relation in FROM with the columns that it has.
type source struct {
	alias          string
	numbers, texts []string
}

func (q *queries) table() (string, source) {
	name := q.pick("table", "a", "b", "c")
	q.names++
	s := source{alias: fmt.Sprintf("%s%d", name, q.names), numbers: columnsOf[name][0], texts: columnsOf[name][1]}
	return name + " " + s.alias, s
}

func (s source) column(c string) string { return s.alias + "." + c }

func (q *queries) number(in []source, depth int) string {
	s := in[q.n(len(in)-1, "source")]
	plain := s.column(s.numbers[q.n(len(s.numbers)-1, "column")])
	switch q.n(7, "number") {
	case 0, 1, 2, 3:
		return plain
	case 4:
		return fmt.Sprint(q.n(12, "constant"))
	case 5:
		return fmt.Sprintf("(%s + %d)", plain, q.n(3, "constant"))
	case 6:
		return fmt.Sprintf("coalesce(%s, %d)", plain, q.n(3, "constant"))
	default:
		if depth == 0 {
			return plain
		}
		return fmt.Sprintf("(%s)", q.scalar(in, depth-1))
	}
}

// scalar is a subquery of one row.
func (q *queries) scalar(in []source, depth int) string {
	table, s := q.relation(in, 1)
	where := q.condition(append(slices.Clone(in), s), depth)
	return fmt.Sprintf("select %s(%s) from %s where %s", q.pick("aggregate", "count", "min", "max", "sum"), s.column(s.numbers[0]), table, where)
}

func (q *queries) condition(in []source, depth int) string {
	x, y := q.number(in, 0), q.number(in, 0)
	kinds := 7
	if depth > 0 {
		kinds = 12
	}
	switch q.n(kinds, "condition") {
	case 0, 1, 2:
		return x + " = " + y
	case 3:
		return fmt.Sprintf("%s %s %s", x, q.pick("operator", "<", ">", "<=", ">=", "<>"), y)
	case 4:
		return fmt.Sprintf("%s is %snull", x, q.pick("not", "", "not "))
	case 5:
		return fmt.Sprintf("%s %sin (%d, %d, %s)", x, q.pick("not", "", "not "), q.n(9, "constant"), q.n(9, "constant"), y)
	case 6:
		s := in[q.n(len(in)-1, "source")]
		return fmt.Sprintf("%s %s '%s'", s.column(s.texts[0]), q.pick("operator", "=", "<", ">"), q.pick("text", "b", "c", "t7", "t12"))
	case 7, 8:
		return fmt.Sprintf("(%s %s %s)", q.condition(in, depth-1), q.pick("logic", "and", "or"), q.condition(in, depth-1))
	case 9:
		return "not (" + q.condition(in, depth-1) + ")"
	case 10:
		table, s := q.relation(in, depth-1)
		return fmt.Sprintf("%sexists (select 1 from %s where %s)", q.pick("not", "", "not "), table, q.condition(append(slices.Clone(in), s), depth-1))
	default:
		table, s := q.table()
		inner := append(slices.Clone(in), s)
		if q.n(1, "correlated") == 0 {
			inner = []source{s}
		}
		return fmt.Sprintf("%s %sin (select %s from %s where %s)", x, q.pick("not", "", "not "),
			s.column(s.numbers[q.n(len(s.numbers)-1, "column")]), table, q.condition(inner, depth-1))
	}
}

// from draws a list of tables and joins.
func (q *queries) from(around []source, depth int) (string, []source) {
	text, s := q.relation(around, depth)
	in := []source{s}
	for range q.n(2, "joins") {
		kind, seen := q.n(5, "join"), around
		if kind < 5 && q.n(3, "lateral") == 3 {
			seen = slices.Concat(around, in[len(in)-1:])
		}
		right, r := q.relation(seen, depth)
		if len(seen) > len(around) && right[0] == '(' {
			right = "lateral " + right
		}
		both := append(slices.Clone(in), r)
		switch kind {
		case 0:
			text += ", " + right
			in = both
			continue
		case 1, 2:
			text += " join "
		case 3, 4:
			text += " left join "
		default:
			text += q.pick("kind", " right join ", " full join ")
			text += fmt.Sprintf("%s on %s = %s", right, in[len(in)-1].column(in[len(in)-1].numbers[0]), r.column(r.numbers[0]))
			in = both
			continue
		}
		if strings.Contains(text, ", ") { // after a comma a condition sees only its own join
			text += fmt.Sprintf("%s on %s", right, q.condition([]source{in[len(in)-1], r}, 1))
		} else {
			text += fmt.Sprintf("%s on %s", right, q.condition(both, 1))
		}
		in = both
	}
	return text, in
}

func (q *queries) relation(around []source, depth int) (string, source) {
	if depth == 0 || q.n(2, "subquery") > 0 {
		return q.table()
	}
	table, s := q.table()
	q.names++
	out := source{alias: fmt.Sprintf("q%d", q.names), numbers: []string{"n1", "n2"}, texts: []string{"s1"}}
	query := fmt.Sprintf("select %s n1, %s n2, %s s1 from %s where %s", q.number([]source{s}, 0), q.number([]source{s}, 0),
		s.column(s.texts[0]), table, q.condition(append(slices.Clone(around), s), depth-1))
	switch q.n(11, "form") {
	case 2:
		query += q.pick("set", " union all ", " intersect ", " except ") + "select id, x, s from a"
	case 3:
		query = "select distinct on (n1) * from (" + query + ") d order by 1, 2, 3"
	case 4:
		query = "select n1, count(*) over (partition by n1) n2, s1 from (" + query + ") w"
	case 5:
		query += " order by 1, 2, 3 limit 6"
	case 6:
		query = fmt.Sprintf("with w as %s (%s) select * from w %s", q.pick("kept", "", "materialized", "not materialized"), query,
			q.pick("again", "", "where n1 in (select n2 from w)", "where exists (select from w v where v.n1 = w.n2)"))
	case 7, 8:
		from, in := q.from(around, depth-1)
		query = fmt.Sprintf("select %s n1, %s n2, %s s1 from %s where %s", q.number(in, 1), q.number(in, 0),
			in[0].column(in[0].texts[0]), from, q.condition(slices.Concat(around, in), 1))
		if len(in) > 1 { // a product of such subqueries would be too large
			query += fmt.Sprintf(" and %s = %s", in[0].column(in[0].numbers[0]), in[1].column(in[1].numbers[0]))
		}
		if len(in) > 2 {
			query += fmt.Sprintf(" and %s = %s", in[0].column(in[0].numbers[0]), in[2].column(in[2].numbers[0]))
		}
	case 0:
		query = fmt.Sprintf("select %s n1, count(*) n2, min(%s) s1 from %s group by 1", q.number([]source{s}, 0), s.column(s.texts[0]), table)
	case 1:
		query += " union " + query
	}
	return "(" + query + ") " + out.alias, out
}

// query draws a whole query. Its rows come in no particular order.
func (q *queries) query() string {
	from, in := q.from(nil, 1)
	where := ""
	if q.n(2, "where") > 0 {
		where = " where " + q.condition(in, 2)
	}
	x, y := q.number(in, 1), q.number(in, 0)
	switch q.n(6, "query") {
	case 0:
		return fmt.Sprintf("select %s g, count(*), sum(%s), max(%s) from %s%s group by 1", x, y, y, from, where)
	case 1:
		return fmt.Sprintf("select distinct %s, %s from %s%s", x, y, from, where)
	case 2:
		return fmt.Sprintf("select %s, rank() over (order by %s), sum(%s) over (partition by %s) from %s%s", y, x, y, x, from, where)
	case 3:
		return fmt.Sprintf("select %s from %s%s %s select %s from a", x, from, where, q.pick("set", "union", "union all", "except", "intersect", "except all"),
			q.pick("column", "id", "x"))
	default:
		return fmt.Sprintf("select %s, %s, %s from %s%s", x, y, in[0].column(in[0].texts[0]), from, where)
	}
}

// Random queries over several tables give the rows that PostgreSQL gives. What fails is
// made small; rapid prints how to replay it.
func TestRandomQueriesOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	server := pgtest.Referee(t).AmericanEnglish(t)
	conn, _ := connect(t, server.DSN())
	_, err := conn.Exec(t.Context(), joinTables+"; set jit to off").ReadAll()
	require.NoError(t, err)
	c := newEngine(t).client()
	c.must(t, joinTables)
	ran, found := 0, 0
	defer func() {
		t.Logf("%d queries, %d with rows", ran, found)
		require.Greater(t, found, ran/3)
	}()
	check(t, func(rt *rapid.T) {
		q := &queries{T: rt}
		for range 5 {
			sql := q.query()
			ours, err := c.try(t, sql)
			theirs, theirErr := onPostgreSQL(t.Context(), conn, sql, nil)
			if code(err) != code(theirErr) {
				rt.Fatalf("%s\nours %v, PostgreSQL %v", sql, err, theirErr)
			}
			if err == nil {
				c.explain(t, sql)
			}
			ran++
			if len(theirs.rows) > 0 {
				found++
			}
			if want, got := sorted(theirs), sorted(ours); !slices.Equal(want, got) {
				rt.Fatalf("%s\nPostgreSQL:\n%s\nours:\n%s", sql, strings.Join(want, "\n"), strings.Join(got, "\n"))
			}
		}
	})
}

// sorted gives the rows as texts in their order.
func sorted(res result) []string { return slices.Sorted(slices.Values(texts(res))) }

func texts(res result) []string {
	var out []string
	for _, row := range res.rows {
		var b strings.Builder
		for i, d := range row {
			if s, ok := d.(text); ok {
				fmt.Fprintf(&b, "%s | ", string(s))
			} else if d == nil {
				b.WriteString("NULL | ")
			} else {
				fmt.Fprintf(&b, "%s | ", types.FormatText(res.columns[i].Type, d, nil))
			}
		}
		out = append(out, b.String())
	}
	return out
}
