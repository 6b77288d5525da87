package dml_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// Whatever the plan, a statement waits for the rows that it locks, looks at them again when
// they have changed, and locks no others.
func TestLocksUnderEveryPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEngine(t)
		a, b := e.client(), e.client()
		a.must(t, `create table j (id int primary key, k int, open bool); create index on j (k);
			insert into j select i, (i + 1) / 2, true from generate_series(1, 1500) i;
			create view v as select * from j where open`)
		for _, c := range []struct{ step, sql string }{
			{"j_pkey", "select id from v where id < 3 for update"},
			{"j_pkey", "select id from (select * from v order by k) s where id < 3 for update"},
			{"Subquery Scan", "select id from (select * from v order by id limit 1) s for update"},
			{"Left Join", "select v.id from v left join j o on o.id = v.k where v.id < 3 for update of v"},
			{"Left Join", "select v.id from v join j i on i.id = v.id left join j o on o.id = v.k where v.id < 3 for update of v"},
			{"Index Union", "select id from j where (id = 1 or k = 1) and open for update"},
			{"Incremental Sort", "select id from j where open order by k, id + 0 limit 1 for update"},
			{"Merge Join", "select x.id from j x join j y on y.id = x.id where y.open and x.id + y.id < 5 for update"},
			{"Keys From", "update j set k = k where open and exists (select from j o where o.id = j.id and o.k = 1) returning id"},
			{"Keys From", "update j set k = k where id in (select id from v order by id limit 1 for update) returning id"},
			{"LockRows", "update j set k = k from (select id from v order by id limit 1 for update) s where s.id = j.id returning j.id"},
		} {
			require.Contains(t, a.explain(t, c.sql), c.step, c.sql)
			a.must(t, "update j set open = true where id = 1; begin; update j set open = false where id = 1")
			var res result
			var err error
			go func() { res, err = b.try(t, "begin; "+c.sql) }() // ends when a commits
			synctest.Wait()
			a.must(t, "commit")
			synctest.Wait()
			require.NoError(t, err, c.sql)
			require.Equal(t, "2 | ", strings.Join(texts(res), ""), c.sql)
			require.Len(t, a.must(t, "select from j where id > 1 for update skip locked").rows, 1498, c.sql)
			b.must(t, "rollback")
		}
	})
}
