package simnode_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// listOf joins a format's results for the numbers from 1 to n.
func listOf(n int, format, separator string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i+1)
	}
	return strings.Join(parts, separator)
}

func TestAUnionOfAsManyTermsAsPostgreSQLTakes(t *testing.T) {
	terms := longtest.Count(t, 250, 2000, 2000)
	simbed.Virtual(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		conn, all := simbed.Connect(t, sim, 1), listOf(terms, "select %d + 1 as n", " union all ")
		for _, sql := range []string{all, "insert into t " + all, "create view v as " + all, "explain " + all} {
			_, err := conn.Exec(t.Context(), sql)
			require.NoError(t, err, "%.40s", sql)
		}
		require.Equal(t, listOf(terms, "%d", ","), simbed.Value(t, conn, "select string_agg((n - 1)::text, ',') from v"), "in the order of the terms")
		require.Equal(t, terms-1, strings.Count(simbed.Value(t, conn, "select pg_get_viewdef('v')"), "UNION ALL"))
	})
}

func TestLongSetOperations(t *testing.T) {
	terms := longtest.Count(t, 40, 250, 1000)
	simbed.Virtual(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		chain := func(format, operation string) string { return listOf(terms, format, " "+operation+" ") }
		count := func(query string) string { return "select count(*) from (" + query + ") u" }
		all := chain("select %d + 0 as n, 'x' as s", "union all")
		simbed.Exec(t, conn, "drop table t; create table t (n int primary key, s text)")
		simbed.Exec(t, conn, "insert into t "+all+"; create view v as "+all)
		for _, test := range []struct {
			sql  string
			want int
		}{
			{"select n from v where n = 7", 7},
			{"select n from v order by n desc limit 1", terms},
			{"select count(*) from v join t using (n) where t.n < 3", 2},
			{"with w as (" + all + ") select count(*) from w", terms},
			{"with w as materialized (select 1) " + count(chain("select %d from w", "union all")), terms},
			{count(chain("select %d / 2", "union")), terms/2 + 1},
			{count(chain("select %d / 2", "union") + " union all select 1"), terms/2 + 2},
			{count(chain("select %d / 2", "union all") + " union select 1"), terms/2 + 1},
			{count(chain("select %[1]d union select 0 union all select %[1]d", "union all")), terms + 2},
			{count(chain("select %d", "union") + " union select null union select null union select 1.0 union select 1.5"), terms + 2},
			{count("select generate_series(-2, 9) except " + chain("select %d", "except")), 3},
			{count("values (1), (1), (1), (2) except all " + chain("select %d / 3", "except all") + " except all select 0"), 0},
			{count("values (1), (1), (1), (2) except all " + chain("select %d", "except all")), 2},
			{count(chain("values (0), (0), (%d)", "intersect all")), 2},
			{count(chain("select n from t where n = %d", "union all")), terms},
			{"select (select sum(k) from (" + chain("select n + 0 * %d k", "union all") + ") u) from t where n = 2", 2 * terms},
			{"select sum(k) from t, lateral (" + chain("select (select t.n) + 0 * %d k", "union all") + ") u where n < 3", 3 * terms},
			{"select (" + chain("select max(n) + 0 * %d", "union") + ") from t", terms},
			{"with recursive r(n) as (" + chain("select %d", "union all") + " union all select 0 from r where n = 1) " + count("table r"), terms + 1},
		} {
			assert.Equal(t, test.want, simbed.Ask(t, conn, test.sql), "%.80s", test.sql)
		}
	})
}

// scalableWork has SQL whose size is a parameter. Each text needs the table t, and leaves one.
var scalableWork = map[string]func(n int) string{
	"UNION ALL":           func(n int) string { return listOf(2*n, "select %d + 0, 'x'", " union all ") },
	"UNION":               func(n int) string { return listOf(2*n, "select %d, 'x' from t", " union ") + " order by 1" },
	"UNION and UNION ALL": func(n int) string { return listOf(n, "select %d union select 0", " union all ") },
	"EXCEPT":              func(n int) string { return listOf(2*n, "select %d, 'x'", " except ") },
	"a view of a UNION": func(n int) string {
		return "create view v as " + listOf(2*n, "select %d n from t", " union all ") + "; select from v where n = 1; " +
			"select pg_get_viewdef('v'); drop view v"
	},
	"virtual columns": func(n int) string { return generatedColumns(n, "virtual") },
	"stored columns":  func(n int) string { return generatedColumns(n, "stored") },
}

func generatedColumns(n int, kind string) string {
	return "drop table t; create table t (a int, " + listOf(n, "c%[1]d int generated always as (t.b * %[1]d + a) "+kind, ", ") +
		", b int check (b > a)); insert into t (a, b) values (1, 2); table t; select t from t; update t set b = 3 returning *"
}

func TestWideTablesComputeTheirColumns(t *testing.T) {
	for _, kind := range []string{"virtual", "stored"} {
		simbed.Virtual(t, simnode.Config{Nodes: 1, ServerVersion: 18}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, generatedColumns(40, kind))
			require.Equal(t, 3*40+1, simbed.Ask(t, conn, "select c40 from t"))
			simbed.Fails(t, conn, "23514", "update t set a = 4")
		})
	}
}

// The allocated bytes stand for the work. BenchmarkLargeStatements has the times.
func TestCostOfLargeStatementsIsLinear(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	// maxCostOfTenTimes allows for a logarithmic factor. A quadratic cost would be 100.
	const maxCostOfTenTimes = 20
	for name, work := range scalableWork {
		simbed.Virtual(t, simnode.Config{Nodes: 1, ServerVersion: 18}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			cost := func(n int) float64 {
				sql, before := work(n), allocatedBytes()
				_, err := conn.Exec(t.Context(), sql)
				assert.NoError(t, err, name)
				return float64(allocatedBytes() - before)
			}
			cost(1) // loads the catalogs
			small, large := cost(100), cost(1000)
			assert.Less(t, large/small, float64(maxCostOfTenTimes), name)
		})
	}
}

func BenchmarkLargeStatements(b *testing.B) {
	for name, work := range scalableWork {
		for _, n := range []int{100, 1000} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				sim, err := simnode.Start(b.Context(), simnode.Config{Nodes: 1, ServerVersion: 18})
				require.NoError(b, err)
				defer sim.Close()
				conn, err := pgx.Connect(b.Context(), sim.DSN())
				require.NoError(b, err)
				_, err = conn.Exec(b.Context(), "create table t (a int)")
				require.NoError(b, err)
				sql := work(n)
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					_, err := conn.Exec(b.Context(), fmt.Sprint(sql, " -- ", i)) // no cache has this text
					require.NoError(b, err)
				}
			})
		}
	}
}
