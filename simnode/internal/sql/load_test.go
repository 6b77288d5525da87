package sql_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// A transaction reads, changes and takes back the rows of its own loads as in PostgreSQL.
func TestRowsOfAnOpenLoad(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const load = "insert into t select i * 7 % 601, 'v' || i, i / 3.0, array[i % 5], 'b' from generate_series(1, 600) i"
	const check = "select count(*), sum(n), max(v), max(m), (select count(*) from t where a @> '{2}') from t"
	steps := []pgdiff.Step{{SQL: "create type mood as enum ('a', 'b')"}}
	for _, key := range []string{"primary key", "unique", "unique deferrable"} {
		for _, sql := range []string{
			"create table t (id int " + key + ", v text unique, n numeric, a int[], m mood); create index on t using gin (a)",
			load + "; insert into t values (-1, 'v599')", load + "; insert into t values (594)",
			"begin; " + load, check, "rollback; " + load, "update t set v = 'w' || id % 590",
			"begin; update t set n = -n; savepoint s; delete from t where id > 9; rollback to s; commit", check,
			"delete from t; " + load, check, "update t set id = id + 1000; delete from t where id % 2 = 0", check, "drop table t",
		} {
			steps = append(steps, pgdiff.Step{SQL: sql})
		}
	}
	steps = append(steps, pgdiff.Step{SQL: "create table t (); insert into t select from generate_series(1, 600)"}, pgdiff.Step{SQL: "select count(*) from t"})
	want, got := outcomes(t, referee(t), steps)
	for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{}) {
		t.Error(d)
	}
}

// A long COPY is parsed ahead. It still stores every row once, and reports its first error with the line.
func TestLongCopy(t *testing.T) {
	// Not in virtual time, which stands still while pgx's CopyFrom waits on its mutex.
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: refereeVersion}), 1)
	simbed.Exec(t, conn, "create table u (id int check (id > 0), v text, at timestamptz)")
	for format, text := range map[string]string{"text": `a\\"b`, "csv": `"a\""b"`} {
		for middle, want := range map[string]string{
			"": "3000 4501500", "\\.\n": "1500 1125750",
			"x,a,epoch\n0,a,epoch\n": `COPY u, line 1501, column id: "x"`,
			"0,a,epoch\nx,a,epoch\n": `COPY u, line 1501: "0,a,epoch"`,
		} {
			var data strings.Builder
			for i := 1; i <= 3000; i++ {
				if fmt.Fprintf(&data, "%d,%s,2020-01-01 00:00\n", i, text); i == 1500 {
					data.WriteString(middle)
				}
			}
			simbed.Exec(t, conn, "truncate u")
			_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(data.String()), "copy u from stdin (delimiter ',', format "+format+")")
			if e := (*pgconn.PgError)(nil); err != nil {
				require.ErrorAs(t, err, &e)
				require.Equal(t, want, e.Where)
				continue
			}
			require.Equal(t, want, simbed.Value(t, conn, `select count(*) || ' ' || sum(id) from u where v = 'a\"b'`))
		}
	}
}
