package stmtclass

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLeavesHidingTable(t *testing.T) {
	const like, as = "create temp table docs (like docs)", "create temp table docs as "
	for _, sql := range []string{
		like + "; insert into docs values (1)",
		`CREATE LOCAL TEMPORARY TABLE IF NOT EXISTS Docs (n int, LIKE app."docs" INCLUDING ALL)`,
		"create table pg_temp.docs (like docs)",
		"create temp table pg_temp.docs (like docs) on commit delete rows",
		"create temp table docs (like docs, drop int)",
		"select * into temp docs from docs where action = 'insert'",
		"select * into table pg_temp.docs from only public.docs",
		as + "table docs",
		as + "select now()::timestamp with time zone, count(*) filter (where true) from docs with no data",
		as + "select d.* from tenants t join docs d using (id)",
		as + "select d.* from tenants t, docs d",
		as + "select * from (select * from docs) d",
		as + "select d.* from (docs d join tenants t using (id))",
		as + "select d.* from ((tenants t join users u on (true)) join public.docs d on (true))",
		as + "select d.* from tenants t left join (users u cross join docs d) on true",
		as + "with docs (n) as (select n from docs) select * from docs",
		as + "with docs as (select 1) select * from public.docs",
		as + "select * from (with docs as (select 1) table docs) d, docs",
		like + "; drop table public.docs",
		like + "; drop table other",
		like + "; drop table docs; " + like,
		"begin; " + like + "; commit; begin; drop table docs; rollback",
	} {
		assert.True(t, LeavesHidingTable(sql), sql)
	}
	for _, sql := range []string{
		"create table docs (like app.docs)",
		"create temp table staged (like docs)",
		"create temp table docs (docs int, n int check (title like docs))",
		"create temp view docs as select * from public.docs",
		"insert into pg_temp.docs select * from public.docs",
		"merge into pg_temp.docs using (table public.docs) d on true when matched then delete",
		"select * into docs from public.docs",
		"select 1 into temp table docs",
		as + "select * from app.docs",
		as + "select * from docs(1)",
		as + "select n, docs from other order by n, docs",
		as + "select * from a (docs, n) join b using (docs) join c on (docs), f((docs), docs), (select n, docs from d) e",
		as + "select * from (with docs as (select 1) select * from (docs join other on true)) d",
		as + "select * from (values (1), (docs)) v",
		"create temp table docs with (fillfactor = 70) as with docs as (select 1) select * from docs",
		as + "select extract(year from docs), n is distinct from docs from other where title like docs",
		as + "with docs as (select 1) select * from docs",
		as + "with docs (n) as (values (1)), b as (table docs) select * from b join (select * from docs) d on true",
		as + "with recursive docs as (select 1 union select 1 from docs) select * from docs",
		like + " on commit drop",
		like + "; drop table if exists other, docs",
		like + "; drop table pg_temp.docs",
		like + "; discard temp",
		"begin; " + like + "; rollback",
		as + `)) select from "`,
		as + "select * from " + strings.Repeat("a.", 1<<20) + "docs", // it hangs if a name takes quadratic time
		"",
	} {
		assert.False(t, LeavesHidingTable(sql), sql)
	}
}
