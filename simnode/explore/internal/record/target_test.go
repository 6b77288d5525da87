package record

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTargetOfAStatement(t *testing.T) {
	for sql, want := range map[string]string{
		`INSERT INTO "app"."Orders" (a) VALUES ('secret')`:           "insert into orders",
		`insert into t values (1) on conflict (a) do update set b=2`: "insert into t",
		`update only users u set a = 1`:                              "update users",
		`with gone as (delete from a) insert into log values (1)`:    "insert into log",
		`select * from (select 1 from public.t2) x for update of x`:  "select from t2",
		`select substring('secret' from 'secret')`:                   "select",
		`COMMIT`: "commit",
		``:       "",
	} {
		require.Equal(t, want, TargetOf(sql).String(), sql)
	}
}
