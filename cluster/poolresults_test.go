package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// batchOf queues a statement once for each argument.
func batchOf(sql string, args ...any) *pgx.Batch {
	b := new(pgx.Batch)
	for _, arg := range args {
		b.Queue(sql, arg)
	}
	return b
}

func copyItems(ctx context.Context, q querier, ids ...int) error {
	source := pgx.CopyFromSlice(len(ids), func(i int) ([]any, error) { return []any{ids[i]}, nil })
	n, err := q.CopyFrom(ctx, pgx.Identifier{"items"}, []string{"id"}, source)
	if err == nil && int(n) != len(ids) {
		return fmt.Errorf("%d rows of %d were copied", n, len(ids))
	}
	return err
}

func queryIsOneCommand(t *testing.T, p *anyPool) {
	const two = "select 1; insert into items values (1)"
	for _, args := range [][]any{nil, {pgx.NamedArgs{}}, {pgx.QueryExecModeDescribeExec}, {pgx.QueryExecModeExec}} {
		query := func(q querier) error { return q.QueryRow(t.Context(), two, args...).Scan(nil) }
		requireSQLState(t, query(p), "42601")
		requireSQLState(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error { return query(tx) }), "42601")
	}
	requireItems(t, p)
	require.Equal(t, 1, scanned[int](t, p, two, pgx.QueryExecModeSimpleProtocol))
	requireItems(t, p, 1)
}

// everywhere runs statements on the pool, a connection, a transaction and a savepoint.
func everywhere() map[string]func(*testing.T, *anyPool) {
	cases := map[string]func(*testing.T, *anyPool){"a query is one command": queryIsOneCommand}
	for name, test := range map[string]func(*testing.T, querier){
		"statements": inAnyMode, "values": valuesAndFormats, "errors of rows": errorsOfRows, "long results": longResults,
	} {
		cases[name+" on the pool"] = func(t *testing.T, p *anyPool) { test(t, p) }
		cases[name+" on a connection"] = func(t *testing.T, p *anyPool) { p.withConn(t, func(c poolConn) { test(t, c) }) }
		cases[name+" in a transaction"] = func(t *testing.T, p *anyPool) { test(t, begin(t, p)) }
		cases[name+" in a savepoint"] = func(t *testing.T, p *anyPool) { test(t, begin(t, begin(t, p))) }
	}
	return cases
}

func inAnyMode(t *testing.T, q querier) {
	type item struct {
		ID   int
		Name *string
		Day  pgtype.Date
	}
	ctx, empty, day := t.Context(), "", pgtype.Date{Time: time.Date(2020, 2, 29, 0, 0, 0, 0, time.UTC), Valid: true}
	n, err := q.CopyFrom(ctx, pgx.Identifier{"public", "items"}, []string{"id", "name", "day"},
		pgx.CopyFromRows([][]any{{1, "", "2020-02-29"}, {"2", nil, day}}))
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
	require.NoError(t, copyItems(ctx, q))
	require.EqualValues(t, 1, mustExec(t, q, "insert into items (id) values (@id)", pgx.NamedArgs{"id": 3}).RowsAffected())
	want := []item{{1, &empty, day}, {2, nil, day}, {ID: 3}}
	check := func(rows pgx.Rows) error {
		got, err := pgx.CollectRows(rows, pgx.RowToStructByName[item])
		require.NoError(t, err)
		require.ElementsMatch(t, want, got)
		require.EqualValues(t, 3, rows.CommandTag().RowsAffected())
		return nil
	}
	for _, sql := range []string{"select * from items", "update items set name = name returning *"} {
		rows, _ := q.Query(ctx, sql)
		require.NoError(t, check(rows))
	}
	require.Equal(t, pgx.ErrNoRows, q.QueryRow(ctx, "select 1 where false").Scan(nil))
	b := new(pgx.Batch)
	b.Queue("update items set name = $1 where id = $2", "", 1).Exec(func(tag pgconn.CommandTag) error { n = tag.RowsAffected(); return nil })
	b.Queue("select * from items where id > @id", pgx.NamedArgs{"id": 0}).Query(check)
	b.Queue(insertItem, 4)
	results := q.SendBatch(ctx, b)
	require.NoError(t, results.Close())
	require.NoError(t, results.Close())
	require.Nil(t, results.Tx())
	require.EqualValues(t, 1, n)
	requireItems(t, q, 1, 2, 3, 4)
}

func valuesAndFormats(t *testing.T, q querier) {
	rows, _ := q.Query(t.Context(), `select row(1, 'a'::text) r, array[1, 2] a, '{"k": 1}'::jsonb j, null n, '0/1'::pg_lsn l`)
	require.NotNil(t, rows.Conn())
	got, err := pgx.CollectOneRow(rows, pgx.RowToMap)
	require.NoError(t, err)
	require.Equal(t, map[string]any{
		"r": []any{int32(1), "a"}, "a": []any{int32(1), int32(2)}, "j": map[string]any{"k": 1.0}, "n": nil, "l": "0/1",
	}, got)
	for _, c := range []struct {
		option any
		want   string
	}{
		{pgx.QueryExecModeCacheStatement, "\x00\x07"},
		{pgx.QueryExecModeDescribeExec, "\x00\x07"},
		{pgx.QueryExecModeSimpleProtocol, "7"},
		{pgx.QueryResultFormats{pgx.TextFormatCode}, "7"},
		{pgx.QueryResultFormatsByOID{pgtype.Int4OID: pgx.BinaryFormatCode}, "7"},
	} {
		rows, _ := q.Query(t.Context(), "select @n::int2", pgx.NamedArgs{"n": 7}, c.option)
		require.True(t, rows.Next(), rows.Err())
		require.Equal(t, c.want, string(rows.RawValues()[0]), "%v", c.option)
		rows.Close()
	}
	for _, sql := range []string{"select name from items", "delete from items returning name"} {
		rows, _ = q.Query(t.Context(), sql)
		require.Equal(t, "name", rows.FieldDescriptions()[0].Name)
		require.False(t, rows.Next())
	}
	require.Equal(t, "SELECT 2", mustExec(t, q, "select 1; values (1), (2)").String())
	mustExec(t, q, "")
}

func errorsOfRows(t *testing.T, q querier) {
	ctx, n := t.Context(), 0
	var wrong pgx.ScanArgError
	require.ErrorAs(t, q.QueryRow(ctx, "select 1, 'x'").Scan(&n, &n), &wrong)
	require.Equal(t, 1, wrong.ColumnIndex)
	require.ErrorContains(t, q.QueryRow(ctx, "select 1, 2").Scan(&n), "got 2 and 1")
	require.ErrorContains(t, q.QueryRow(ctx, "select 'x'::bytea").Scan(new(pgtype.DriverBytes)), "DriverBytes")
	rows, _ := q.Query(ctx, "select 1")
	require.Error(t, rows.Scan(&n), "before Next")
	require.False(t, rows.Next())
	rows, _ = q.Query(ctx, "select 6 / i from generate_series(2, 0, -1) i")
	_, err := pgx.ForEachRow(rows, []any{&n}, func() error { return nil })
	requireSQLState(t, err, "22012")
	require.Equal(t, 6, n)
	rows, err = q.Query(ctx, "selec")
	requireSQLState(t, err, "42601")
	require.False(t, rows.Next())
	require.Equal(t, err, rows.Err())
}

// longRows returns that many rows of a kilobyte. A hundred are more than is read ahead.
const longRows = "select i, repeat('x', 1000) from generate_series(1, $1::int) i"

func longResults(t *testing.T, q querier) {
	results := q.SendBatch(t.Context(), batchOf(longRows, 2, 100, 0, 100, 3))
	for _, want := range []int{2, 100, 0} {
		rows, _ := results.Query()
		i, seen := 0, 0
		_, err := pgx.ForEachRow(rows, []any{&i, nil}, func() error { seen++; require.Equal(t, seen, i); return nil })
		require.NoError(t, err)
		require.Equal(t, want, seen)
	}
	require.NoError(t, results.QueryRow().Scan(nil, nil))
	tag, err := results.Exec()
	require.NoError(t, err)
	require.EqualValues(t, 3, tag.RowsAffected())
	_, err = results.Exec()
	require.ErrorContains(t, err, "no more results")
	require.NoError(t, results.Close())
	_, err = q.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id", "name"},
		pgx.CopyFromSlice(5, func(i int) ([]any, error) { return []any{i, strings.Repeat("y", 25_000*i)}, nil }))
	require.NoError(t, err)
	require.Equal(t, 250_000, scanned[int](t, q, "select sum(length(name)) from items"))
}

func batchCases() map[string]func(*testing.T, *anyPool) {
	return map[string]func(*testing.T, *anyPool){
		"a batch fails at its statement, as a whole": func(t *testing.T, p *anyPool) {
			for _, rows := range []int{1, 100} {
				b := batchOf(longRows, rows)
				b.Queue(insertItem, 1)
				b.Queue(insertItem, 1)
				results := p.SendBatch(t.Context(), b)
				for range 2 {
					_, err := results.Exec()
					require.NoError(t, err)
				}
				requireSQLState(t, results.QueryRow().Scan(), "23505")
				requireSQLState(t, results.Close(), "23505")
				requireItems(t, p)
			}
		},
		"a batch that can't be sent": func(t *testing.T, p *anyPool) {
			require.Error(t, p.SendBatch(t.Context(), batchOf(insertItem, 1, struct{}{})).Close())
			require.ErrorIs(t, p.SendBatch(ended(), batchOf(insertItem, 1)).Close(), context.Canceled)
			b := batchOf("select 1 + $1", 1)
			b.Queue("select 2 + $1", 1)
			b.Queue("select * from absent")
			requireSQLState(t, p.SendBatch(t.Context(), b).Close(), "42P01")
			require.Equal(t, 3, scanned[int](t, p, "select 2 + $1", 1))
			requireItems(t, p)
		},
		"an empty batch": func(t *testing.T, p *anyPool) {
			require.NoError(t, p.SendBatch(t.Context(), new(pgx.Batch)).Close())
		},
		"a callback's error undoes nothing": func(t *testing.T, p *anyPool) {
			b := batchOf(insertItem, 1, 2)
			b.QueuedQueries[0].Exec(func(pgconn.CommandTag) error { return errMine })
			require.Equal(t, errMine, p.SendBatch(t.Context(), b).Close())
			requireItems(t, p, 1, 2)
		},
		"a batch with more texts than the cache holds": func(t *testing.T, p *anyPool) {
			for range 2 {
				b, sum := new(pgx.Batch), 0
				for i := range 520 {
					b.Queue(fmt.Sprint("select ", i)).QueryRow(func(row pgx.Row) (err error) { err = row.Scan(&i); sum += i; return err })
				}
				require.NoError(t, p.SendBatch(t.Context(), b).Close())
				require.Equal(t, 520*519/2, sum)
			}
		},
		"a COPY fails as a whole": func(t *testing.T, p *anyPool) {
			requireSQLState(t, copyItems(t.Context(), p, 1, 2, 1), "23505")
			_, err := p.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) { return []any{nil}, nil }))
			requireSQLState(t, err, "23502") // the server's error stops an endless source
			for _, source := range []pgx.CopyFromSource{
				pgx.CopyFromRows([][]any{{1}, {2, 3}}), pgx.CopyFromRows([][]any{{1}, {"x"}}),
				pgx.CopyFromFunc(func() ([]any, error) { return nil, errMine }),
			} {
				_, err := p.CopyFrom(t.Context(), pgx.Identifier{"items"}, []string{"id"}, source)
				requireSQLState(t, err, "57014")
			}
			requireItems(t, p)
		},
	}
}

// afterSchemaChange reads a column whose type changes, in the end to one without a binary
// form in pgx.
func afterSchemaChange(t *testing.T, dsn string) {
	for _, keys := range []string{"", "&default_query_exec_mode=cache_describe", "&statement_cache_capacity=0"} {
		p := openOurPool(t, dsn+keys)
		for _, value := range [][2]string{{"7", "int"}, {"8", "bigint"}, {"0/1", "pg_lsn"}} {
			mustExec(t, p, fmt.Sprintf("drop table if exists shifty; create table shifty as select '%s'::%s v", value[0], value[1]))
			require.Equal(t, value[0], scanned[string](t, p, "table shifty"))
			b, got := batchOf("select $1::int", 1), ""
			b.Queue("select v from shifty").QueryRow(func(row pgx.Row) error { return row.Scan(&got) })
			require.NoError(t, p.SendBatch(t.Context(), b).Close())
			require.Equal(t, value[0], got)
		}
		p.close()
	}
}

// behindBouncer lets two programs take turns in one server session.
func behindBouncer(t *testing.T, server *pgtest.Server) {
	longtest.CheckClock(t)
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
	for range 2 {
		p, err := cluster.New(t.Context(), bouncer.DSN()+patientKeys)
		require.NoError(t, err)
		defer p.Close()
		b := batchOf("select $1::int", 1)
		b.Queue("delete from items")
		require.NoError(t, p.SendBatch(t.Context(), b).Close())
		require.NoError(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error {
			_, err := tx.Prepare(t.Context(), "one", "select 1")
			require.Equal(t, 1, scanned[int](t, tx, "one"))
			return err
		}))
		inAnyMode(t, p)
		requireSQLState(t, copyItems(t.Context(), p, 5, 1), "23505")
		requireItems(t, p, 1, 2, 3, 4)
	}
}
