package sql_test

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const greedySchema = `create table w (id int, v text, a int[]);
	insert into w select g, 'v', '{1}' from generate_series(1, 300) g;
	create table parent (id int primary key); insert into parent values (1);
	create table child (id int references parent); create table indexed (id int); create index on indexed (abs(id));
	create view many as select g from generate_series(1, 1000000000) g;
	create function endless() returns setof int language plpgsql as 'begin loop return next 1; end loop; end';
	create function queried() returns setof int language plpgsql as 'begin return query table many; end';
	create function deeper(s text) returns int language plpgsql as 'begin return deeper(s || 1); end';
	create function listed() returns setof int language sql volatile strict as 'table many'`

// greedy statements would each take gigabytes.
var greedy = []string{
	"select a, b from generate_series(1, 100000) a, generate_series(1, 100000) b order by a + b",
	"select count(*) from (select distinct g from many) x",
	"select distinct on (g) g from many order by g",
	"select g, count(*) from many group by g",
	"select count(distinct g) from many",
	"select percentile_disc(0.5) within group (order by g) from many",
	"select array_agg(g) from many",
	"select array_agg(x) from many, repeat('x', 10000) x",
	"select string_agg(g::text, ',') from many",
	"select json_agg(m) from many m",
	"select jsonb_object_agg(g, m) from many m",
	"select range_agg(int4range(g, g + 1)) from many",
	"select array(table many)",
	"select count(*) from many a full join many b using (g)",
	"select count(*) from w where id not in (table many)",
	"select count(*) from (table many union table many) x",
	"table many except table many",
	"with m as materialized (table many) select count(*) from m a, m b",
	"with recursive r (n) as (select 1 union all select n + 1 from r) select count(*) from r",
	"select g, count(*) over () from many",
	"select rank() over (order by -g) from many",
	"select count(*) from endless()",
	"select count(*) from queried()",
	"select count(*) from listed()",
	"select array_fill(1, array[100000000])",
	"select array_fill(repeat('x', 100000), array[100000])",
	"select replace(repeat('x', 100000), 'x', repeat('y', 100000))",
	"select regexp_replace(repeat('x', 100000), '.', repeat('y', 100000), 'g')",
	"select array_to_string(array_fill(1, array[20000]), repeat('y', 200000))",
	"select format('%1000000000s%1$1000000000s', 'x')",
	"select ('[' || repeat('1,', 20000000) || '1]')::jsonb",
	"select string_to_array(repeat('x', 100000000), null)",
	"update w set a[100000000] = 1",
	"do $$ declare s text := 'x'; begin loop s := s || s; end loop; end $$",
	"do $$ declare a int[] := '{1}'; begin loop a := a || a; end loop; end $$",
	"do $$ declare a text[]; begin loop a := a || repeat('x', 1000); end loop; end $$",
	"do $$ declare a text[]; begin for i in 1..1000000000 loop a[i] := repeat('x', 1000); end loop; end $$",
	"do $$ declare a int[] := '{1}'; begin a[100000000] := 1; end $$",
	"do $$ declare j jsonb := '1'; begin loop j := jsonb_build_array(j, j); end loop; end $$",
	"do $$ begin loop insert into w values (1, repeat('x', 1000)); end loop; end $$",
	"insert into w table many",
	"insert into child select 1 from many",
	"insert into indexed table many",
	"update w set v = repeat('x', 500000) from generate_series(1, 1000000000)",
	"update w set v = repeat('x', 10000000)",
	"alter table w alter v type text using repeat('x', 10000000)",
	"create table big as table many",
	"select " + strings.Repeat("row(", 30) + "1" + strings.Repeat(")", 30),
}

func TestStatementsEndAtTheMemoryLimit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{StatementMemoryBytes: 1 << 20}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, greedySchema)
		for _, sql := range append([]string{
			"select repeat('x', 1000000000)", "select lpad('x', 200000000)", "update w set v = repeat('x', 10000)",
			"select string_agg(repeat('x', 100), '') over (order by id), count(*) over (order by -id) from w",
			"with recursive r (s) as (select 'x' union select s || s from r) select count(*) from r",
			"select deeper(repeat('x', 100000))",
			"select count(pg_notify('c', repeat('x', 7000) || g)) from generate_series(1, 1000) g",
			"begin; declare c cursor for select g from many order by -g; fetch c",
		}, greedy...) {
			_, err := conn.Exec(t.Context(), sql)
			assert.Equal(t, "53200", simbed.SQLState(err), sql)
			simbed.Exec(t, conn, "rollback")
		}
		assert.Equal(t, 300, simbed.Ask(t, conn, "select count(*) from w where v = 'v'"))
	})
}

// Each level of a row doubles the quotes in the text of the level below.
func TestTextOfNestedRowsCounts(t *testing.T) {
	nested := func(levels int, before, after string) string {
		return strings.Repeat(before, levels) + "1" + strings.Repeat(after, levels)
	}
	deep := nested(22, "row(", ")") // 4 MB
	simbed.Virtual(t, simnode.Config{Nodes: 1, StatementMemoryBytes: 1 << 20}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create extension hstore; create type t0 as (v int)")
		for level := 1; level < 22; level++ {
			simbed.Exec(t, conn, fmt.Sprintf("create type t%d as (v t%d)", level, level-1))
		}
		simbed.Exec(t, conn, "create table checked (v t21 check (v is null))")
		for _, sql := range []string{
			"select @", "select length(@::text)", "select length(r::text) from (select @ r offset 0) s", "select array[@]::text[] is null",
			"select " + nested(11, "array[row(", ")]"), "copy (select @) to stdout", "select length(concat(@))", "select length(concat_ws('', @))",
			"select length(format('%s', @))", "select length('' || @)", "select length(@ || '')", "select length(quote_literal(@))",
			"select length(array_to_string(array[@], ''))", "select hstore(@) is null",
			"select pg_column_size(@)", "do $$ begin raise notice '%', @; end $$", "do $$ declare s text; begin s := @; end $$",
			"do $$ declare s text; begin select @ into s; end $$",
			"do $$ declare r record; begin select 1 v into r; for i in 1..22 loop select r v into r; end loop; perform r::text; end $$",
		} {
			_, err := conn.Exec(t.Context(), strings.ReplaceAll(sql, "@", deep))
			assert.Equal(t, "53200", simbed.CodeOf(err), "%s: %.100v", sql, err)
		}
		assert.Equal(t, "Failing row contains (...).", simbed.Fails(t, conn, "23514", "insert into checked values ("+deep+")").Detail)
		assert.Equal(t, "true", simbed.Value(t, conn, "select (length(to_json("+deep+")::text) < 1000)::text"), "JSON has no such text")
		assert.Equal(t, `("(""(1)"")")`, simbed.Value(t, conn, "select "+nested(3, "row(", ")")+"::text"))
		simbed.Exec(t, conn, "select "+nested(15, "row(", ")"))
	})
}

// Large values count while they are alive, also where no step keeps them.
func TestLargeOperandsCountTogether(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{StatementMemoryBytes: 50 << 20}), 1)
	const large = "repeat('x', 20000000 + g)"
	simbed.Fails(t, conn, "53200", "select num_nulls("+strings.Repeat(large+", ", 7)+"null) from generate_series(1, 1) g")
	simbed.Exec(t, conn, "select length("+large+") from generate_series(1, 8) g")
}

// A step that has ended, or passes its rows on, holds nothing: together these handle many times the limit.
func TestMemoryIsGivenBack(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{StatementMemoryBytes: 1 << 20}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, greedySchema+`; create view few as table many limit 40000;
			create function rows_of_w() returns setof w language plpgsql as 'declare s text := repeat(''x'', 20000); begin return query table w; end'`)
		for _, sql := range []string{
			"select g from few order by g desc limit 10",
			"select count(n) from (select lag(g) over () n from few) x",
			"select count(n) from (select string_agg(repeat(v, 100), '') over (rows 50 preceding) n from w) x",
			"select g % 10, max(g::text) from few group by 1",
			"do $$ declare s text; begin for i in 1..1000 loop s := repeat('x', 10000 + i); end loop; end $$",
			"do $$ begin for i in 1..10 loop insert into child select 1 from w, generate_series(1, 3); commit; end loop; end $$",
		} {
			simbed.Exec(t, conn, sql)
		}
		for _, step := range []string{
			"select distinct id from w order by 1",
			"select array_agg(distinct id) from w group by id % 7",
			"select id from w union select id from w except select id + 150 from w",
			"with m as materialized (table w) select a.id from m a full join m b using (id) where a.id not in (select id from w where id > 300)",
			"with recursive r (n) as (select 1 union select n + 1 from r where n < 300) table r",
			"select rank() over (order by id) from w",
			"select id from rows_of_w()",
		} {
			simbed.Exec(t, conn, "do $$ begin for i in 1..100 loop perform from ("+step+") x; end loop; end $$")
		}
	})
}

// The estimates are close to what the statements really take.
func TestHeapStaysNearTheMemoryLimit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	const limit = 128 << 20
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{StatementMemoryBytes: limit}), 1)
	simbed.Exec(t, conn, greedySchema)
	for _, sql := range greedy {
		var err error
		began := time.Now()
		peak := heapGrowth(func() { _, err = conn.Exec(t.Context(), sql) })
		require.Equal(t, "53200", simbed.SQLState(err), sql)
		assert.Less(t, peak, int64(2*limit), sql)
		t.Logf("%3d %% in %v: %s", 100*peak/limit, time.Since(began).Round(time.Millisecond), sql)
	}
}

// heapGrowth gives by how many bytes the heap grows at most while work runs.
func heapGrowth(work func()) (peak int64) {
	heap := func() int64 {
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the peak includes garbage
	runtime.GC()
	before, done := heap(), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { // ends when done is closed
		for ended := false; !ended; peak = max(peak, heap()-before) {
			select {
			case <-done:
				ended = true
			case <-time.After(2 * time.Millisecond):
			}
		}
	})
	work()
	close(done)
	wg.Wait()
	return peak
}
