package exec_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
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
	c := newEngine(t).client()
	c.must(t, documents)
	s := searches{table: "docs", rare: rareTerms, common: commonTerms, work: 300}
	s.check(t, c,
		"begin;"+s.both(`update docs set tags = tags || '{t7}', j = j - 'k8' || '{"n": 7}' where id in (8, 20); delete from docs where id = 9`),
		`do $$ begin update docs set tags = tags || '{t8}', j = j || '{"x": 1}' where id < 30; raise 'undo'; exception when others then null; end $$`,
		"commit;"+s.both("update docs set id = id + 5000 where id = 7"),
	)
}
