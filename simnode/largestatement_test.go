package simnode_test

import (
	"fmt"
	"strings"
	"testing"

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

func TestLongSetOperations(t *testing.T) {
	terms := longtest.Count(t, 250, 2000, 2000)
	simbed.Virtual(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		all := listOf(terms, "select %d + 0 as n, 'x' as s", " union all ")
		simbed.Exec(t, conn, "drop table t; create table t (n int primary key, s text)")
		for _, sql := range []string{all, "insert into t " + all, "create view v as " + all, "explain " + all, "select pg_get_viewdef('v')"} {
			began := longtest.CPUTime()
			_, err := conn.Exec(t.Context(), sql)
			require.NoError(t, err, "%.40s", sql)
			t.Logf("%v %.40s", longtest.CPUTime()-began, sql)
		}
		for sql, want := range map[string]int{
			"select count(*) from v":                                                                                     terms,
			"select n from v where n = 7":                                                                                7,
			"select n from v order by n desc limit 1":                                                                    terms,
			"select count(*) from v join t using (n) where t.n < 3":                                                      2,
			"with w as (" + all + ") select count(*) from w":                                                             terms,
			"select count(*) from (" + listOf(terms, "select %d / 2", " union ") + ") u":                                 terms/2 + 1,
			"select 0 except " + listOf(terms-1, "select %d", " except "):                                                0,
			"select count(*) from (" + listOf(terms, "select n from t where n = %d", " union all ") + ") u":              terms,
			"select (select max(k) from (" + listOf(terms, "select n + %d k", " union all ") + ") u) from t where n = 1": terms + 1,
		} {
			began := longtest.CPUTime()
			assert.Equal(t, want, simbed.Ask(t, conn, sql), "%.60s", sql)
			t.Logf("%v %.60s", longtest.CPUTime()-began, sql)
		}
	})
}

// maxCostOfTenTimes leaves room for the noise of a measurement. A quadratic cost would be 100.
const maxCostOfTenTimes = 30

func TestCostOfGeneratedColumnsIsLinear(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, kind := range []string{"virtual", "stored"} {
		simbed.Virtual(t, simnode.Config{Nodes: 1, ServerVersion: 18}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			cost := func(columns int) float64 {
				began := longtest.CPUTime()
				generated := listOf(columns, "c%[1]d int generated always as (t.b * %[1]d + a) "+kind, ", ")
				simbed.Exec(t, conn, "drop table t; create table t (a int, "+generated+", b int check (b > a))")
				simbed.Exec(t, conn, "insert into t (a, b) values (1, 2); table t; select t from t; update t set b = 3 returning *")
				require.Equal(t, 3*columns+1, simbed.Ask(t, conn, fmt.Sprintf("select c%d from t", columns)))
				simbed.Fails(t, conn, "23514", "update t set a = 4")
				return float64(longtest.CPUTime() - began)
			}
			cost(1) // loads the catalogs
			small, large := cost(100), cost(1000)
			t.Logf("%s: %.0f and %.0f ms", kind, small/1e6, large/1e6)
			assert.Less(t, large/small, float64(maxCostOfTenTimes), kind)
		})
	}
}
