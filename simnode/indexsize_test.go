package simnode_test

import (
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// noiseFunctions return n characters that are the same on every server.
const noiseFunctions = `create extension citext;
	create function hex(n int) returns text language sql as
		$$ select left(string_agg(md5(i::text), '' order by i), n) from generate_series(0, n / 32) i $$;
	create function noise(n int) returns text language sql as
		$$ select left(encode(decode(hex(2 * n), 'hex'), 'base64'), n) $$`

// checkIndexRowSizes runs scripts of which only the last statement may fail.
func checkIndexRowSizes(t *testing.T, conn *pgx.Conn) {
	const (
		unique      = "create table t (a text unique);"
		filled      = "create table t (a text, b int); insert into t values (noise(3000), 1);"
		partitioned = "create table t (a text) partition by list (a); create table p partition of t default;"
		insert      = "insert into t values (noise(3000))"
		accepted    = ""
		refused     = "exceeds btree version 4 maximum 2704"
	)
	simbed.Exec(t, conn, noiseFunctions)
	for _, c := range []struct{ script, message string }{
		{unique + insert, `index row size 3016 exceeds btree version 4 maximum 2704 for index "t_a_key"`},
		{unique + "insert into t values (hex(3200))", "index row size 3216"},
		{unique + "insert into t values (noise(2692))", accepted},
		{unique + "insert into t values (noise(2693))", "index row size 2712"},
		{unique + "insert into t values (noise(10000))", "index row requires 10016 bytes, maximum size is 8191"},
		{unique + "insert into t values (repeat('x', 200000))", accepted},
		{unique + "insert into t values (repeat('x', 1000000))", "index row requires"},
		{unique + "insert into t values (repeat(noise(500), 100))", accepted},
		{unique + "insert into t values ('a'); update t set a = noise(3000)", refused},
		{unique + "insert into t values ('a'); insert into t values ('a') on conflict (a) do update set a = noise(3000)", refused},
		{unique + "select from t where a = noise(3000)", accepted},
		{"create table t (a text primary key);" + insert, `"t_pkey"`},
		{"create table t (a varchar unique deferrable);" + insert, refused},
		{"create table t (a citext unique);" + insert, refused},
		{"create domain d text; create table t (a d unique);" + insert, refused},
		{"create table t (a char(5000) unique); insert into t values ('a')", accepted},
		{"create table t (a bytea unique); insert into t values (decode(hex(6000), 'hex'))", refused},
		{"create table t (a text[] unique); insert into t values (array[noise(1500), null, reverse(noise(1500))])", refused},
		{"create table t (a text[] unique); insert into t values (array_fill(noise(500), '{20}'))", accepted},
		{"create table t (a jsonb unique); insert into t values (jsonb_build_object('k', array[noise(3000)]))", refused},
		{"create table t (a jsonb unique); insert into t values (to_jsonb(array_fill(noise(500), '{20}')))", accepted},
		{"create table t (a text, b text, unique (a, b)); insert into t values (noise(1500), noise(1500))", refused},
		{"create table t (a uuid, b text, unique (a, b)); insert into t values (gen_random_uuid(), noise(2676))", accepted},
		{"create table t (a uuid, b text, unique (a, b)); insert into t values (gen_random_uuid(), noise(2677))", refused},
		{"create table t (a text, b text, unique (a, b)); insert into t values (noise(2688), 'abc')", accepted},
		{"create table t (a text unique, b int unique); insert into t values ('a', 1), (noise(3000), 1) on conflict do nothing", accepted},
		{filled + "create index on t (a)", refused},
		{filled + "alter table t add primary key (a)", refused},
		{filled + "create index on t (b) include (a)", refused},
		{filled + "create index on t (lower(a))", refused},
		{filled + "create index on t (md5(a))", accepted},
		{filled + "create index on t (a) where b = 1", refused},
		{filled + "create index on t (a) where b = 2", accepted},
		{filled + "create index on t (a) where b = 2; update t set b = 2", refused},
		{filled + "create index on t (left(a, 1 / (b - 1))) where b = 2", accepted},
		{filled + "create index on t using hash (a)", accepted},
		{filled + "create index on t using brin (a)", accepted},
		{filled + "create index on t (b); alter table t alter b type text using a", refused},
		{filled + "alter table t add unique (a), alter a type varchar(9) using left(a, 9)", accepted},
		{partitioned + "create index on t (a);" + insert, refused},
		{partitioned + "create unique index on p (a);" + insert, refused},
		{partitioned + "create index on only t (a);" + insert, accepted},
	} {
		last := strings.LastIndex(c.script, ";")
		simbed.Exec(t, conn, "begin;"+c.script[:last])
		_, err := conn.Exec(t.Context(), c.script[last+1:])
		if c.message == accepted {
			assert.NoError(t, err, c.script)
		} else if assert.ErrorContains(t, err, c.message, c.script) {
			simbed.ServerError(t, err, "54000")
		}
		simbed.Exec(t, conn, "rollback")
	}

	simbed.Exec(t, conn, unique)
	_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(simbed.Value(t, conn, "select hex(3000)")), "copy t from stdin")
	e := simbed.ServerError(t, err, "54000")
	assert.Equal(t, []string{"public", "t", "t_a_key"}, []string{e.SchemaName, e.TableName, e.ConstraintName})
}

func TestIndexRowSize(t *testing.T) {
	onImage(t, simnode.Config{Nodes: 1}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) { checkIndexRowSizes(t, conn) })
}

// randomText joins words from a random vocabulary. The seed also decides how well it compresses.
func randomText(seed uint64, sizeBytes int) string {
	random := rand.New(rand.NewPCG(seed, 0))
	alphabet := []int{2, 10, 16, 26, 64}[seed%5]
	words := make([][]byte, 1<<random.IntN(13))
	longest := 2 << random.IntN(7)
	for i := range words {
		for range 1 + random.IntN(longest) {
			words[i] = append(words[i], byte('0'+random.IntN(alphabet)))
		}
	}
	var text []byte
	for len(text) < sizeBytes {
		text = append(text, words[random.IntN(len(words))]...)
	}
	return string(text)
}

// The simulator must accept the longest part of a text that PostgreSQL accepts, with each kind of compression.
func TestIndexRowSizeIsThatOfPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	postgres := connectTo(t, pgtest.Start(t, pgtest.Options{}).DSN())
	checkIndexRowSizes(t, postgres)

	simulated := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1}), 1)
	methods := simbed.Value(t, postgres, "select array_to_string(enumvals, ' ') from pg_settings where name = 'default_toast_compression'")
	for method := range strings.FieldsSeq(methods) {
		for kind, value := range map[string]string{"text": "$1", "jsonb": "to_jsonb(string_to_array($1, '00'))"} {
			create := fmt.Sprintf("drop table if exists t; create table t (a %s compression %s); create index on t (a)", kind, method)
			simbed.Exec(t, postgres, create)
			simbed.Exec(t, simulated, create)
			insert := "insert into t values (" + value + ")"
			for seed := range uint64(longtest.Count(t, 15, 15, 300)) {
				text := randomText(seed, 1<<16)
				longest := sort.Search(len(text), func(n int) bool {
					_, err := postgres.Exec(t.Context(), insert, text[:n+1])
					return err != nil && simbed.ServerError(t, err, "54000") != nil
				})
				_, err := simulated.Exec(t.Context(), insert, text[:longest])
				require.NoError(t, err, "%d bytes of seed %d, as %s with %s", longest, seed, kind, method)
			}
		}
	}
}
