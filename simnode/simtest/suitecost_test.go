package simtest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// wideSchema has 60 tables with keys, checks and indexes.
func wideSchema() string {
	var sql strings.Builder
	sql.WriteString("create table accounts (id bigserial primary key, email text not null unique); insert into accounts (email) values ('first');")
	for i := range 59 {
		fmt.Fprintf(&sql, `create table t%[1]d (id bigserial primary key, account_id bigint not null references accounts on delete cascade,
			name text not null, state text not null default 'new' check (state in ('new', 'done')), total numeric check (total >= 0),
			created_at timestamptz not null default now(), unique (account_id, name));
			create index on t%[1]d (created_at);`, i)
	}
	return sql.String()
}

// BenchmarkOneTest reports the processor time of a whole test on wideSchema: New, its statements, and its end.
//
//	go test ./simnode/simtest -run '^$' -bench OneTest -benchtime 500x
func BenchmarkOneTest(b *testing.B) {
	schema := sqlText(wideSchema())
	var twenty []string
	for i := range 5 {
		twenty = append(twenty,
			fmt.Sprintf("insert into t%d (account_id, name, total) values ($1, 'a', 5)", i),
			fmt.Sprintf("select * from t%d t join accounts a on a.id = t.account_id where a.id = $1", i),
			fmt.Sprintf("update t%d set state = 'done' where id = $1", i),
			fmt.Sprintf("select count(*) from t%d where account_id = $1 and state = 'done'", i))
	}
	for _, statements := range [][]string{{"select email from accounts where id = $1"}, twenty} {
		b.Run(fmt.Sprint("statements=", len(statements)), func(b *testing.B) {
			run := func() {
				test := runInner(b, func(t testing.TB) {
					db := simtest.New(t, schema).SQL()
					for _, sql := range statements {
						_, err := db.Exec(sql, 1)
						require.NoError(t, err)
					}
				})
				require.False(b, test.failed, test.log.String())
			}
			run() // builds the schema
			b.ReportAllocs()
			began := longtest.CPUTime()
			for b.Loop() {
				run()
			}
			b.ReportMetric((longtest.CPUTime()-began).Seconds()*1e3/float64(b.N), "cpu-ms/op")
		})
	}
}
