package dml_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

const documents = `create table docs (id int primary key, j jsonb, tags text[], ns numeric[], body text, at int);
insert into docs select i, jsonb_build_object('kind', 'all', 'n', i, 'k' || i, true, 'in', jsonb_build_array(jsonb_build_object('m', i / 2))),
	array['all', 't' || i], array[i, null], 'common word' || i || 'x', i from generate_series(1, 1200) i;
insert into docs (id, j, tags) values (-1, '"k7"', '{}'), (-2, '["k7", 7, [8]]', '{{t7,a},{b,null}}'), (-3, null, null), (-4, '{}', '{null}');
create table plain as select * from docs;
create index on docs using gin (j);
create index on docs using gin (tags, ns);
create index on docs using gin (to_tsvector('english', body)) where at > 0;
create index on docs using brin (at)`

const rareTerms = `j @> '{"kind": "all", "n": 7.0}'
'{"in": [{"m": 4}]}' <@ j
j @> '7' or j @> '[[8]]' or id = 9
j @@ '$.n == 7.0'
j @@ 'strict $.kind == "all" && (4 == $.in[0].m || $.k20 == true)'
j @@ '!(!($.n == -7) && !exists($.in ? (@.m == 4)))'
j @? '$.in[*] ? (@.m == 4 && $.n > 8).m.type()'
j @? '$ ? (@ == "k7")'
j @? '$.*.m ? (@ == 4)'
j @@ '$.** == 8'
j @? '$.n ? (@ > 0)' and at between 7 and 8
j ? 'k7'
j ?| array['k7', 'k8', null]
j ?& array['kind', 'k8', null]
tags @> '{all,t7}'
tags && '{t7,t8,null}' and j ? 'kind'
tags && '{}'
tags = '{all,t9}'
tags = '{}'
tags <@ '{t7,a,b}'
ns @> '{7.00}'
at > 0 and to_tsvector('english', body) @@ to_tsquery('english', 'common <-> word7x | word11:* & word110:* & !word1101x')
at between 7 and 9`

const commonTerms = `j @> '{}'
j @> '{"in": []}'
j @? '$.n == 7'
j @? '$.k7'
j @@ '!($.n == 7)'
j @@ '($.kind == 7) is unknown'
j @@ '$.n == 7 || $.n > 1100'
j @@ '$.n.type() == "number"'
j @? '$.keyvalue() ? (@.key == "k7")'
j ?& '{}'
tags @> '{}'
tags @> '{all}'
tags = '{null}'
tags <@ '{all,t7}'
at > 0 and to_tsvector('english', body) @@ 'word7x | !word8x'`

// searches are conditions on a table with indexes, of which plain is a copy without any.
type searches struct {
	table        string
	rare, common string // one condition in each line
	work         int    // that a rare one may take
}

// both makes a change of the table one of its copy too.
func (s searches) both(sql string) string {
	return sql + ";" + strings.ReplaceAll(sql, s.table, "plain")
}

// check bounds the work of the rare conditions. After each change, all must find the same rows in
// both tables.
func (s searches) check(t *testing.T, c *client, changes ...string) {
	query := "select id from " + s.table + " where "
	for condition := range strings.Lines(s.rare) {
		sql := query + condition
		_, _, err := c.metered(t, sql, s.work)
		assert.NoError(t, err, "%s\n%s", sql, c.explain(t, sql))
	}
	for _, change := range changes {
		c.must(t, change)
		c.e.store.Collect()
		for condition := range strings.Lines(s.rare + "\n" + s.common) {
			want := c.must(t, "select id from plain where "+condition)
			assert.Equal(t, sorted(want), sorted(c.must(t, query+condition)), condition)
		}
	}
}

func TestSearchesInGIN(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	c.must(t, documents)
	s := searches{table: "docs", rare: rareTerms, common: commonTerms, work: 300}
	s.check(t, c,
		"begin;"+s.both(`update docs set tags = tags || '{t7}', j = j - 'k8' || '{"n": 7}' where id in (8, 20); delete from docs where id = 9`),
		`do $$ begin update docs set tags = tags || '{t8}', j = j || '{"x": 1}' where id < 30; raise 'undo'; exception when others then null; end $$`,
		"commit;"+s.both("update docs set id = id + 5000 where id = 7"),
	)
}

// jsonGrammar has the alternatives of documents and paths. A capital stands for another rule. The first
// alternative of each rule leads to an end.
var jsonGrammar = map[rune][]string{
	'V': {"1", "1.0", "-2", `"a"`, "true", "null"},
	'D': {"V", "[]", "[D]", "[D, D]", `{"a": D}`, `{"b": D}`, `{"a": D, "b": D}`, `{"a": D, "b": D}`},
	'S': {"", "", ".aS", ".aS", ".bS", "[*]S", "[last]S", ".*S", ".**S", " ? (F)S", " ? (F)S", ".size()S", ".keyvalue().valueS"},
	'P': {"$S == V", "V == $S", "$S != V", "$S == $S", "-$S == V", "exists($S)", "(P && P)", "(P || P)", "!(P)", "!(P)", "(P) is unknown"},
	'F': {"@S == V", "V == @S", "@S > V", "exists(@S)", "(F && F)", "(F || F)", "!(F)", "P"},
	'C': {"@? '$S'", "@? '$S ? (F)'", "@? 'strict $S ? (F)'", "@? 'P'", "@@ 'P'", "@@ 'strict P'", "@@ '$S'"},
}

// expand replaces the capitals of a text by jsonGrammar.
func expand(rt *rapid.T, text string, depth int) string {
	var out strings.Builder
	for _, r := range text {
		switch choices := jsonGrammar[r]; {
		case choices == nil:
			out.WriteRune(r)
		case depth <= 0 && r != 'V':
			out.WriteString(expand(rt, choices[0], 0))
		default:
			out.WriteString(expand(rt, rapid.SampledFrom(choices).Draw(rt, string(r)), depth-1))
		}
	}
	return out.String()
}

// Few documents among many rows, so that each search is carried out by the index.
func TestRandomPathsInGIN(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	c := newEngine(t).client()
	c.must(t, `create table plain (id int primary key, j jsonb); create table indexed (id int primary key, j jsonb, k jsonb);
		create index on indexed using gin (j, k jsonb_path_ops); insert into indexed (id) select generate_series(100, 1000)`)
	for _, column := range []string{"j", "k"} {
		require.Contains(t, c.explain(t, "select from indexed where "+column+" @@ '$.a == 1'"), "Bitmap Index Scan")
	}
	check(t, func(rt *rapid.T) {
		c.must(t, "begin")
		defer c.must(t, "rollback")
		for id := range 20 {
			c.must(t, fmt.Sprintf("insert into plain values (%d, '%s')", id, expand(rt, "D", 3)))
		}
		c.must(t, "insert into indexed select id, j, j from plain")
		for range 10 {
			condition := expand(rt, "C", 5)
			want := sorted(c.must(t, "select id from plain where j "+condition))
			require.Equal(rt, want, sorted(c.must(t, "select id from indexed where j "+condition)), condition)
			require.Equal(rt, want, sorted(c.must(t, "select id from indexed where k "+condition)), condition)
		}
	})
}
