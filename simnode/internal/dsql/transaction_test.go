package dsql_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestWhatATransactionMayContain(t *testing.T) {
	const (
		secondDDL = "multiple ddl statements not supported in a transaction"
		mixed     = "ddl and dml are not supported in the same transaction"
		create    = "create table a (id int)"
	)
	tests := []struct{ first, second, refusal string }{
		{create, "create table b (id int)", secondDDL},
		{create, "create index async on a (id)", secondDDL},
		{"create role r", "grant select on t to r", secondDDL},
		{create, "insert into a values (1)", mixed},
		{create, "delete from t where false", mixed},
		{create, "with gone as (delete from t returning id) select * from gone", mixed},
		{create, "select bump()", mixed},
		{create, "explain analyze delete from t", mixed},
		{"update t set n = 1", create, mixed},
		{"select bump()", create, mixed},
		{create, "select * from t", ""},
		{create, "explain delete from t", ""},
		{"select * from t", create, ""},
		{"set constraints all deferred", create, ""},
		{"update t set n = 1", "set constraints all immediate", ""},
	}
	inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		execAll(t, conn, "create function bump() returns int language sql as 'update t set n = n + 1 returning n'")
		for _, tt := range tests {
			execAll(t, conn, "begin", tt.first)
			if tt.refusal == "" {
				execAll(t, conn, tt.second, "rollback")
				continue
			}
			failsWith(t, conn, "0A000", tt.refusal, tt.second)
			simbed.Fails(t, conn, "25P02", "select 1")
			execAll(t, conn, "rollback")
			failsWith(t, conn, "0A000", tt.refusal, tt.first+";"+tt.second)
		}
		execAll(t, conn, "begin;"+create+"; commit; begin; insert into a values (1); commit", "begin", "create table b (id int)")
		_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(""), "copy b from stdin")
		assert.ErrorContains(t, err, mixed)
		execAll(t, conn, "rollback", "begin")
		simbed.Fails(t, conn, "25001", "analyze t")
	})
}

func TestRowLimit(t *testing.T) {
	const tooMany = "transaction row limit exceeded"
	inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		execAll(t, conn, "create table c (id int primary key, u int unique, t int references t on delete cascade)")
		failsWith(t, conn, "54000", tooMany, "insert into c select generate_series(1, 3001)")
		execAll(t, conn, "insert into c select i, i, 1 from generate_series(1, 3000) i", "update c set id = -id, u = -u")
		failsWith(t, conn, "54000", tooMany, "delete from t")

		execAll(t, conn, "begin", "select * from c for update", "update c set u = null where id < -1",
			"insert into c select id from c on conflict do nothing", "delete from c where id = -1")
		failsWith(t, conn, "54000", tooMany, "insert into t values (2)")
		execAll(t, conn, "rollback")

		_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader("1\n"), "copy c (id) from stdin")
		require.NoError(t, err)
		execAll(t, conn, "alter table c drop column u", "create index async on c (t)", "create table bare (n int)")
		_, err = conn.PgConn().CopyFrom(t.Context(), strings.NewReader(strings.Repeat("1\n", 3001)), "copy bare from stdin")
		assert.ErrorContains(t, err, tooMany)
		assert.Equal(t, 3001, simbed.Ask(t, conn, "select count(*) from c"))
	})
}

// noise returns a text that can't be compressed.
func noise(size int) string {
	random, text := rand.New(rand.NewPCG(1, 2)), make([]byte, size)
	for i := range text {
		text[i] = byte('0' + random.IntN(64))
	}
	return string(text)
}

func TestSizeLimits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const mib = 1 << 20
	const key, column, row = "key size too large", "maximum column size exceeded", "maximum row size exceeded"
	xs := func(n int) string { return strings.Repeat("x", n) }
	tests := []struct {
		columns string
		values  []any
		refusal string
	}{
		{"k", []any{xs(1024)}, ""},
		{"k", []any{xs(1025)}, key},
		{"k, k2", []any{xs(600), xs(600)}, key},
		{"k", []any{strings.Repeat("ü", 513)}, key},
		{"lowered", []any{xs(1025)}, key},
		{"lowered", []any{"skip" + xs(1025)}, ""},
		{"b", []any{make([]byte, mib)}, ""},
		{"b", []any{make([]byte, mib+1)}, column},
		{"s", []any{noise(mib + mib/10)}, column},
		{"s", []any{xs(3 * mib)}, ""},
		{"plain", []any{xs(mib + 1)}, column},
		{"j", []any{`"` + noise(mib+mib/10) + `"`}, column},
		{"j", []any{`"` + xs(3*mib) + `"`}, ""},
		{"b, plain, s", []any{make([]byte, mib), xs(mib), "x"}, row},
	}
	inMode(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		execAll(t, conn, "create table big (k text, k2 text, lowered text, b bytea, s text, plain text, j jsonb, unique (k, k2))",
			"alter table big alter plain set storage external",
			"create index async on big (lower(lowered)) where lowered not like 'skip%'")
		for _, tt := range tests {
			if tt.columns == "j" {
				tt.values[0] = strings.ReplaceAll(tt.values[0].(string), `\`, "-")
			}
			sql := "insert into big (" + tt.columns + ") values (" + "$1, $2, $3"[:4*len(tt.values)-2] + ")"
			if tt.refusal == "" {
				simbed.Exec(t, conn, sql, tt.values...)
			} else {
				failsWith(t, conn, "54000", tt.refusal, sql, tt.values...)
			}
		}
		failsWith(t, conn, "54000", key, "update big set k = k || 'x'")

		const insert = "insert into big (b) select $1 from generate_series(1, $2::int)"
		execAll(t, conn, "begin")
		simbed.Exec(t, conn, insert, make([]byte, mib), 10)
		failsWith(t, conn, "54000", "transaction size limit 10mb exceeded", insert, []byte{1}, 1)
	})
}

func TestAgeLimit(t *testing.T) {
	const tooOld = "transaction age limit of 300s exceeded"
	inMode(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		open := func() *pgx.Conn {
			conn := simbed.Connect(t, sim, 1)
			execAll(t, conn, "begin", "update t set n = n + 1")
			return conn
		}
		inTime, late, sleeper, idle := open(), open(), open(), simbed.Connect(t, sim, 1)
		require.NoError(t, sim.AdvanceClock(299*time.Second))
		execAll(t, inTime, "commit")
		failsWith(t, sleeper, "54000", tooOld, "select pg_sleep(2)")
		virtualtime.Sleep(time.Millisecond)
		failsWith(t, late, "54000", tooOld, "commit")
		assert.True(t, late.IsClosed())
		assert.Equal(t, 1, simbed.Ask(t, idle, "select n from t"))

		reader := simbed.Connect(t, sim, 1)
		execAll(t, reader, "begin")
		require.NoError(t, sim.AdvanceClock(301*time.Second))
		failsWith(t, reader, "54000", tooOld, "select $1::int", 1)
	})
}

func TestDDLInAFunctionFollowsTheRules(t *testing.T) {
	inMode(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		execAll(t, conn, "create function bad_key() returns void language sql as 'create table a (b bytea primary key)'",
			"create function good() returns void language sql as 'create table a (id int)'")
		simbed.Fails(t, conn, "0A000", "select bad_key()")
		failsWith(t, conn, "0A000", "ddl and dml are not supported in the same transaction", "delete from t; select good()")
		execAll(t, conn, "select good()", "select * from a")
	})
}

func TestIndexBuildFailsOnALargeKey(t *testing.T) {
	inMode(t, simnode.Config{Nodes: 1}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		execAll(t, conn, "create table k (s text)", "insert into k values (repeat('x', 2000))")
		for keys, want := range map[string]string{"(s)": "failed", "(lower(s))": "failed", "(md5(s))": "completed", "(s) where s < 'a'": "completed"} {
			id := simbed.Value(t, conn, "create index async on k "+keys)
			assert.Equal(t, want, simbed.Value(t, conn, "select status from sys.jobs where job_id = '"+id+"'"), keys)
		}
	})
}
