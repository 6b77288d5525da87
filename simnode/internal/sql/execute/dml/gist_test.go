package dml_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// places has a key of each kind that GiST, SP-GiST and the classes of extensions index. plain is the
// same without indexes.
const places = `create extension btree_gist; create extension pg_trgm; create extension hstore; create extension ltree;
create table places (id int primary key, room int2, name varchar(60), h hstore, p ltree, n int4range, m nummultirange, net cidr,
	since timestamptz, until timestamptz, words tsvector);
insert into places select i, i, md5(i::text) || ' Straße-' || i, hstore(array['all', 'k' || i, 'n'], array['', null, i::text]),
	('top.a' || i / 10 || '.b' || i)::ltree, int4range(i * 10, i * 10 + i % 25), nummultirange(numrange(i, i + .5), numrange(i + .7, i + 1)),
	network(set_masklen(inet '10.0.0.0' + i * 256, 24)), timestamptz '2020-01-01' + i * interval '1 hour',
	timestamptz '2020-01-01 00:50' + i * interval '1 hour', to_tsvector('simple', 'w' || i) from generate_series(1, 1200) i;
update places set n = int4range(id * 10, id * 10 + 1) where isempty(n) and id > 100;
insert into places (id, name, h, p, n, m, net) values (-1, '', '', '', '(,)', '{}', '0.0.0.0/0'), (-2, 'İ ÉCOLE_x%', 'n=>NULL', 'top', '[70,)', '{(,3)}', '::/0'),
	(-3, null, null, null, null, null, '10.0.0.0/8'), (-4, 'a', 'k7=>1', 'top.a1', '[-2147483648,-5)', '{[NaN,)}', '2001:db8::/96');
update places set since = '2019-01-01', until = '2019-01-01' where id < 0;
create table plain as select * from places;
create index on places using gin (name gin_trgm_ops);
create index on places using gist (h);
create index on places using gist (p, words);
create index on places using spgist (n);
create index on places using gist (m);
create index on places using gist (net inet_ops);
create index on places using gist (room, tstzrange(since, until))`

const rarePlaces = `name like '%ceea167%'
name ilike '%STRAßE-777'
name like 'c4ca4_38%'
name ilike 'i éCole\_X\%'
name = md5('7') || ' Straße-7'
name ~ 'ce+a167(a5a)[0-9]'
name ~* '^8F14E.*STRAßE'
name % 'écolo x'
'écolo' <% name
'école' <<% name
h @> 'all=>"", n=>7'
h @> 'n=>NULL'
h ? 'k7'
h ?| array['k7', 'k8', null]
h ?& array['all', 'k8']
p <@ 'top.a1'
'top.a1.b12.c' <@ p
p = 'top.a1.b12'
p ~ 'top.a1.*{1}'
words @@ 'w7'
n @> 75
n && '[500,520)'
n <@ '[500,560)'
n @> int4range(501, 502)
n -|- '[480,490)'
n = 'empty'
n && int4range(1, 1)
n && int4multirange('[500,502)', '[510,512)')
m @> 7.2
numrange(7, 9) && m
net >>= '10.0.7.9'
net << '10.0.8.0/22'
net && '2001:db8::1'
room = 7::int8
tstzrange(since, until) @> timestamptz '2020-01-02 03:04'
room = 7 and tstzrange(since, until) && '[2020-01-01,)'`

const commonPlaces = `name like '%'
name like '%e-_'
name ~ 'c4ca|8f14'
name % ''
name % md5('7')
name = ''
h @> ''
p <@ ''
p ~ '*.b12'
p ~ '!x.A1@.*'
p ~ 'x{0,1}.top.*'
n @> int4range(1, 1)
n && '(,)'
m <@ '{(,)}'::nummultirange
net <<= '10.0.0.0/8'`

func TestSearchesInGiST(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	c.must(t, places)
	s := searches{table: "places", rare: rarePlaces, common: commonPlaces, work: 600}
	s.check(t, c,
		"begin;"+s.both(`update places set n = '[505,600)', name = name || ' ceea167', p = 'top.a1.x' where id in (8, 20); delete from places where id = 50`),
		"commit;"+s.both("update places set id = id + 5000 where id = 7"),
	)
}

// Few rows, so that each search is carried out by the index.
func TestRandomSearchesInGiST(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	c.must(t, `create extension pg_trgm; create table indexed (id int primary key, s text, r int8range); create table plain (like indexed);
		create index on indexed using gist (s gist_trgm_ops, r);
		insert into indexed (id) select generate_series(100, 1000)`)
	text := rapid.StringOfN(rapid.RuneFrom([]rune("abAé -")), 0, 7, -1)
	pattern := rapid.StringOfN(rapid.RuneFrom([]rune("aabbAé -%%_")), 0, 7, -1)
	expression := rapid.StringMatching(`(a|b|ab|A|é| |\.|b\*|a\?|\(ab\)|\(a\|b\)|\\m){0,6}`)
	bound := rapid.Int64Range(-1<<63, 1<<63-2)
	span := func(rt *rapid.T) string {
		a, b := bound.Draw(rt, "bound"), bound.Draw(rt, "bound")
		return fmt.Sprintf("'[%d,%d%s'::int8range", min(a, b), max(a, b), rapid.SampledFrom([]string{")", "]"}).Draw(rt, "end"))
	}
	check(t, func(rt *rapid.T) {
		c.must(t, "begin")
		defer c.must(t, "rollback")
		for id := range 20 {
			row := fmt.Sprintf("values (%d, '%s', %s)", id, text.Draw(rt, "text"), span(rt))
			c.must(t, "insert into indexed "+row+"; insert into plain "+row)
		}
		var conditions []string
		for _, op := range []string{"&&", "@>", "<@", "-|-", "="} {
			conditions = append(conditions, "r "+op+" "+span(rt))
		}
		for _, kind := range []struct {
			ops    string
			values *rapid.Generator[string]
		}{{"like ilike", pattern}, {"~ ~*", expression}, {"= % %> %>>", text}} {
			for op := range strings.FieldsSeq(kind.ops) {
				conditions = append(conditions, fmt.Sprintf("s %s '%s'", op, kind.values.Draw(rt, op)))
			}
		}
		for _, condition := range conditions {
			want := c.must(t, "select id from plain where "+condition)
			require.Equal(rt, sorted(want), sorted(c.must(t, "select id from indexed where "+condition)), condition)
		}
	})
	assert.Contains(t, c.explain(t, "select from indexed where s ~ 'aba'"), "Bitmap Index Scan")
}

// Points are the same within a tolerance, also across the border of a cell of the index.
func TestRandomPointsInGiST(t *testing.T) {
	c := newEngine(t).client()
	c.must(t, `create table indexed (id int primary key, p point, q point); create table plain (like indexed);
		create index on indexed using gist (p); create index on indexed using spgist (q);
		insert into indexed select i, point(7, i), point(i, 7) from generate_series(100, 1000) i`)
	for _, condition := range []string{"p ~= '(7,200)'", "point(200, 7) ~= q"} {
		_, _, err := c.metered(t, "select from indexed where "+condition, 100)
		require.NoError(t, err, condition)
	}
	around := rapid.SampledFrom([]float64{0, -1, 1 << 32, 1 << 34, math.MaxFloat64, math.Inf(-1), math.NaN()})
	offset := rapid.SampledFrom([]float64{0, 1e-6, -1e-6, 4e-7, -4e-7, 2e-6})
	check(t, func(rt *rapid.T) {
		c.must(t, "begin")
		defer c.must(t, "rollback")
		x, y := around.Draw(rt, "x"), around.Draw(rt, "y")
		point := func() string { return fmt.Sprintf("'(%v,%v)'", x+offset.Draw(rt, "dx"), -(y + offset.Draw(rt, "dy"))) }
		for id := range 10 {
			row := fmt.Sprintf("values (%d, %s)", id, point())
			c.must(t, "insert into indexed "+row+"; insert into plain "+row)
		}
		condition := "p ~= " + point()
		require.Equal(rt, sorted(c.must(t, "select id from plain where "+condition)), sorted(c.must(t, "select id from indexed where "+condition)))
	})
}

// An exclusion constraint compares a new row with those that its index finds.
func TestWorkOfExclusion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	c := newEngine(t).client()
	c.must(t, "create extension btree_gist; create table bookings (room int, during int4range, exclude using gist (room with =, during with &&))")
	const fill = "insert into bookings select i % 3, int4range(i, i + 3) from generate_series(1, 3000) i"
	_, _, err := c.metered(t, fill, 150*3000)
	require.NoError(t, err)
	c.must(t, fill)
	_, _, err = c.metered(t, "insert into bookings values (1, '[2000,2001)')", 150)
	require.Equal(t, "23P01", code(err), err)
}
