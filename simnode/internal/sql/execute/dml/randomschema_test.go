package dml_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// columnType is a type that a random column may have. In its tests, # stands for the column and
// ? for a value.
type columnType struct {
	name, collate string
	values, tests []string
}

var (
	someTexts = []string{"a", "ab", "B", "", "abc", "a_", "Ab", "é", "b", "b\na"}
	textTests = []string{
		"starts_with(#, ?)", "# ^@ ?", "? ^@ #", "# like ? || '%'", `# like 'a\_%'`, "# similar to ? || '(b|c)*'", "# ~ ('^' || ?)",
		"# ~ '^ab*'", "# ~ '^a|b'", "# ~ '(?i)^a'", "# ~ '(?n)^a'", "# ~ '^[^a]'", "# ~ '^(a)b{0,1}'", "# ~ ?", "# ~* '^a'",
		`# < coalesce(?, # collate "C")`,
	}
	columnTypes = []columnType{
		{name: "int", values: []string{"0", "1", "2", "-1", "7", "2147483647"}},
		{name: "text", values: someTexts, tests: textTests},
		{name: "text", collate: ` collate "C"`, values: someTexts, tests: textTests},
		{name: "varchar(3)", values: someTexts, tests: textTests},
		{
			name: "inet", values: []string{"10.0.0.1", "10.0.0.0/8", "10.0.0.9/24", "10.0.0.255", "10.0.1.0", "0.0.0.0/0", "::1", "::/64"},
			tests: []string{"# << ?", "# <<= ?", "? >> #", "? >>= #", "# >> ?"},
		},
		{name: "int2", values: []string{"0", "1", "-32768", "32767"}, tests: []string{"# < 70000", "# > 0.5"}},
		{name: "int8", values: []string{"0", "1", "-7000000000", "7000000000"}},
		{name: "bool", values: []string{"f", "t"}, tests: []string{"#", "# is true", "# is not false"}},
		{name: "numeric", values: []string{"0", "1.5", "-1.5", "100", "0.001", "NaN"}},
		{name: "float8", values: []string{"0", "1.5", "-1e30", "Infinity", "NaN"}},
		{name: "char(3)", values: []string{"a", "a ", "B", "", "ab"}, tests: []string{"# like 'a %'", "# ~ '^a '"}},
		{name: "date", values: []string{"2020-01-01", "2020-01-02", "1999-12-31", "infinity"}, tests: []string{"# < timestamp '2020-01-01 12:00'"}},
		{name: "timestamp", values: []string{"2020-01-01", "2020-01-01 12:00", "1969-01-01", "-infinity"}, tests: []string{"# <> date '2020-01-01'"}},
		{name: "interval", values: []string{"0", "1 day", "25 hours", "-1 month"}},
		{name: "bytea", values: []string{"", `\x00`, `\x0001`, `\xff`}},
		{name: "int[]", values: []string{"{}", "{1}", "{1,2}", "{2,NULL}"}, tests: []string{"# @> ?", "# && ?"}},
		{name: "jsonb", values: []string{"1", `"a"`, `{"a": 1}`, "[1]", "null"}, tests: []string{"# @> ?"}},
	}
	// commonTests fit every type; OP stands for a comparison.
	commonTests = []string{
		"# OP ?", "? OP #", "# is null", "# is not null", "# in (?, ?)", "# not in (?, ?)", "# between ? and ?", "# is distinct from ?",
		"# OP coalesce(?, #)", "# = coalesce(nullif(?, ?), #)", "(? is null or # OP ?)", "# OP case when ? OP ? then # else ? end",
		"case when ? OP ? then # OP ? when ? is null then true else # OP ? end",
	}
)

// schema draws statements over the tables t0 and t1. Both have id, and columns c0, c1, … of the
// same types; their constraints, indexes and rows differ.
type schema struct {
	queries
	columns []columnType
}

// several draws a list from which rapid can drop any statement.
func (s *schema) several(least, most int, label string, draw func(*schema) string) []string {
	one := rapid.Custom(func(t *rapid.T) string { return draw(&schema{queries{T: t}, s.columns}) })
	return rapid.SliceOfN(one, least, most).Draw(s.T, label)
}

func (s *schema) name() string { return s.pick("table", "t0", "t0", "t0", "t1") }

func (s *schema) column() (string, columnType) {
	i := s.n(len(s.columns)-1, "column")
	return fmt.Sprint("c", i), s.columns[i]
}

func (s *schema) value(of columnType) string {
	if i := s.n(len(of.values), "value"); i < len(of.values) {
		return "'" + of.values[i] + "'::" + of.name
	}
	return "null::" + of.name
}

func (s *schema) create(name string) string {
	out := "create table " + name + " (id serial"
	for i, c := range s.columns {
		out += fmt.Sprintf(", c%d %s%s%s", i, c.name, c.collate, s.pick("constraint", "", "", "", " not null", " unique", ""))
	}
	key, _ := s.column()
	return out + strings.ReplaceAll(s.pick("key", "", ", primary key (id)", ", primary key (#, id)", ", primary key (#)"), "#", key) + ")"
}

func (s *schema) index() string {
	keys := s.several(1, 2, "keys", func(s *schema) string {
		key, of := s.column()
		if of.name == "text" || of.name == "varchar(3)" {
			key += s.pick("class", "", " text_pattern_ops", ` collate "C"`)
		}
		return key + s.direction()
	})
	out := fmt.Sprintf("create %sindex on %s (%s)", s.pick("unique", "", "", "", "unique ", ""), s.name(), strings.Join(keys, ", "))
	if s.n(3, "partial") == 3 {
		out += " where " + s.test("", 2)
	}
	return out
}

func (s *schema) direction() string {
	return s.pick("direction", "", " desc", " nulls first", " desc nulls last")
}

func (s *schema) insert() string {
	rows := s.several(1, 12, "rows", func(s *schema) string {
		row := "(default"
		for _, c := range s.columns {
			row += ", " + s.value(c)
		}
		return row + ")"
	})
	return "insert into " + s.name() + " values " + strings.Join(rows, ", ") + " on conflict do nothing"
}

// test draws a condition on the columns with a qualifier such as "x.".
func (s *schema) test(qualifier string, depth int) string {
	switch s.n(3*min(depth, 1), "logic") {
	case 2:
		return "not (" + s.test(qualifier, depth-1) + ")"
	case 3:
		return "(" + s.test(qualifier, depth-1) + s.pick("word", " and ", " or ") + s.test(qualifier, depth-1) + ")"
	}
	name, of := s.column()
	tests := commonTests
	if of.tests != nil && s.n(1, "special") == 1 {
		tests = of.tests
	}
	var out strings.Builder
	for i, part := range strings.Split(strings.ReplaceAll(s.pick("test", tests...), "#", qualifier+name), "'") {
		for i%2 == 0 && strings.Contains(part, "?") { // outside literals
			part = strings.Replace(part, "?", s.value(of), 1)
		}
		for strings.Contains(part, "OP") {
			part = strings.Replace(part, "OP", s.operator(), 1)
		}
		out.WriteString("'" + part)
	}
	return out.String()[1:]
}

func (s *schema) operator() string { return s.pick("operator", "=", "<", ">", "<=", ">=", "<>") }

func (s *schema) statement() string {
	table, where := s.name()+" x", " where "+s.test("x.", 2)
	column, of := s.column()
	switch s.n(9, "statement") {
	case 2:
		return fmt.Sprintf("select id from %s%s order by %s%s, id limit 3", table, where, column, s.direction())
	case 3:
		return fmt.Sprintf("select x.id, y.id from %s %s join %s y using (%s)%s", table, s.pick("kind", "", "left", "full"), s.name(), column, where)
	case 4:
		return fmt.Sprintf("select %s, count(*) from %s%s group by 1", column, table, where)
	case 5:
		return fmt.Sprintf("select id from %s where %s %s (select %[2]s from %[4]s x%s)", table, column, s.pick("in", "in", "not in"), s.name(), where)
	case 6:
		window := s.pick("window", "row_number() over (order by #, id)", "row_number() over (partition by # order by id)", "rank() over (order by #)")
		return fmt.Sprintf("select id, n from (select *, %s n from %s%s) x%s and n %s %s", strings.ReplaceAll(window, "#", column),
			table, s.pick("order", "", " order by id desc"), where, s.operator(), s.pick("number", "2", "1", "5", "-1", "null"))
	case 7:
		return fmt.Sprintf("update %s set %s = %s%s returning *", table, column, s.value(of), where)
	case 8:
		return "delete from " + table + where + " returning id"
	}
	return "select * from " + table + where
}

func drawScript(t *rapid.T) []string {
	s := &schema{T: t}
	for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(columnTypes)-1), 1, 3).Draw(t, "types") {
		s.columns = append(s.columns, columnTypes[i])
	}
	script := slices.Concat(
		[]string{s.create("t0"), s.create("t1")},
		s.several(0, 6, "indexes", (*schema).index),
		s.several(2, 12, "data", (*schema).insert),
		s.several(0, 2, "later indexes", (*schema).index),
	)
	for range 6 { // rapid's lists are short, and a schema costs more than a query
		script = append(script, s.several(0, 20, "statements", (*schema).statement)...)
	}
	return script
}

// Random schemas, data and statements give PostgreSQL's rows, tags and SQLSTATEs. rapid shrinks
// all three, and the failure is a script for psql.
func TestRandomSchemasOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	conn, _ := connect(t, pgtest.Referee(t).AmericanEnglish(t).DSN())
	ran, found, failed := 0, 0, map[string]int{}
	check(t, func(rt *rapid.T) {
		script := drawScript(rt)
		_, err := conn.Exec(t.Context(), "set jit to off; drop table if exists t0, t1").ReadAll()
		require.NoError(rt, err)
		c := newEngine(t).client()
		for i, sql := range script {
			ours, err := c.try(t, sql)
			theirs, theirErr := onPostgreSQL(t.Context(), conn, sql, nil)
			if code(err) != code(theirErr) || err == nil && (ours.tag != theirs.tag || !slices.Equal(sorted(ours), sorted(theirs))) {
				rt.Fatalf("%s;\nPostgreSQL: %s %q %v\nours: %s %q %v", strings.Join(script[:i+1], ";\n"),
					theirs.tag, sorted(theirs), theirErr, ours.tag, sorted(ours), err)
			}
			if ran, found = ran+1, found+min(len(theirs.rows), 1); err != nil {
				failed[code(err)]++
			}
		}
	})
	t.Logf("%d statements, %d with rows, errors %v", ran, found, failed)
	require.Greater(t, found, ran/10)
}
