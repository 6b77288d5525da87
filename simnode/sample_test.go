package simnode_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// lastSample adds a Set that asks for some rows. The function returns the last statement's Sample.
func (b *seamBed) lastSample(rows int) func() hook.Sample {
	last := make(chan hook.Sample, 1)
	last <- hook.Sample{}
	b.intercept(hook.Set{SampleRows: rows, After: func(_ hook.Statement, r hook.Result) { <-last; last <- r.Sample }})
	return func() hook.Sample {
		s := <-last
		last <- s
		return s
	}
}

func seamSamples(t *testing.T, b *seamBed) {
	texts := func(texts ...string) (row []hook.Value) {
		for _, text := range texts {
			row = append(row, map[bool]hook.Value{false: {Text: text}, true: {Null: true}}[text == "NULL"])
		}
		return row
	}
	sampleOf := func(columns string, rows ...[]hook.Value) hook.Sample {
		return hook.Sample{Columns: strings.Fields(columns), Rows: rows}
	}
	early := b.connect()
	_, err := early.Prepare(b.ctx, "early", "select 5::int8 as n")
	require.NoError(t, err)
	two, one, none := b.lastSample(2), b.lastSample(1), b.lastSample(0)

	require.NoError(t, early.PgConn().ExecPrepared(b.ctx, "early", nil, nil, []int16{1}).Read().Err)
	require.Equal(t, sampleOf("n", texts("5")), two(), "prepared before the Set")

	b.eitherWay(func(conn *pgx.Conn, _ *seamLog) {
		simbed.Exec(t, conn, "set timezone = 'UTC'")
		for _, mode := range append(execModes, execModes...) {
			run := func(sql string) hook.Sample {
				rows, _ := conn.Query(b.ctx, sql, mode)
				rows.Close()
				require.NoError(t, rows.Err())
				return two()
			}
			const typed = `select n, 1.50 as price, true as paid, null::text as note, '' as empty, '\x01'::bytea as raw,
				'2024-02-29 01:02:03+00'::timestamptz as at from generate_series(1, 3) n`
			const columns = "n price paid note empty raw at"
			row := func(n string) []hook.Value {
				return texts(n, "1.50", "t", "NULL", "", `\x01`, "2024-02-29 01:02:03+00")
			}
			require.Equal(t, sampleOf(columns, row("1"), row("2")), run(typed), mode)
			require.Equal(t, sampleOf(columns, row("1")), one(), mode)
			require.Zero(t, none(), mode)

			require.Equal(t, sampleOf("id", texts("7")), run("insert into t values (7) returning id"), mode)
			require.Zero(t, run("delete from t"), mode)
			require.Equal(t, sampleOf("id"), run("select id from t"), mode)
			require.Equal(t, sampleOf("long", texts("a"+strings.Repeat("é", 127)+"…")), run("select 'a' || repeat('é', 20000) as long"), mode)
		}

		simbed.Exec(t, conn, "select id from t; select 1 as a; select 2 as b, 3 as c")
		require.Equal(t, sampleOf("a", texts("1")), two(), "the first result with a row")
		simbed.Exec(t, conn, "begin; declare c cursor for select generate_series(1, 9) as n; fetch 3 from c; commit")
		require.Equal(t, sampleOf("n", texts("1"), texts("2")), two())
	})

	// lib/pq describes only the statement, and a cut doesn't hide the rows from the Set.
	b.strike("select", hook.Action{Cut: hook.CutAfter})
	b.converse(
		&pgproto3.Parse{Query: "select 5 as n, 6 as m"}, &pgproto3.Describe{ObjectType: 'S'},
		&pgproto3.Bind{ResultFormatCodes: []int16{1, 0}}, &pgproto3.Execute{}, &pgproto3.Sync{})
	require.Equal(t, sampleOf("n m", texts("5", "6")), two())
}
