package driver_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// Each value is scanned into each destination, with the result of pgx's stdlib.
func TestScanColumnAgreesWithPgx(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	type (
		label  string
		moment time.Time
		loop   *loop
		object struct{ A int }
	)
	values := []string{
		"7::int4", "1.5::float8", "5.00::numeric", "true", "'7'::text", `'\x6162'::bytea`, "'2024-02-29'::date", "'1 hour'::interval",
		"'{1,2}'::int4[]", "'{1,NULL}'::int8[]", "'{{1},{2}}'::int2[]", `'{a,""}'::text[]`,
		"int4range(1, 5)", "'10.0.0.0/8'::inet", "'10.0.0.1'::inet", `'{"A": 1}'::jsonb`, "'[1]'::json", "row(1, 'a')",
		"'00010203-0405-0607-0809-0a0b0c0d0e0f'::uuid",
	}
	destinations := []any{
		new(any), new(int), new(*int), new(uint8), new(float32), new(bool), new(string), new(label), new([]byte), new(json.RawMessage),
		new(time.Time), new(moment), new(time.Duration), new(sql.NullString), new(*sql.NullInt64), new(sql.Null[int]), new(pgtype.Numeric),
		new([]int32), new(*[]int32), new([]*int64), new([][]int16), new([]string), new([2]int), new([16]byte), new(pgtype.FlatArray[byte]),
		new(pgtype.Array[int64]), new(pgtype.Range[int32]), new(netip.Prefix), new(netip.Addr), new(map[string]any), new(object), new(*object),
		new(chan int), new(uuid.UUID), new(*uuid.UUID),
	}
	scan := func(db *sql.DB, value string, like any) any {
		dest := reflect.New(reflect.TypeOf(like).Elem())
		if err := db.QueryRow("select " + value).Scan(dest.Interface()); err != nil {
			return "fails"
		}
		return dest.Interface()
	}
	ours, theirs := drivertest.OpenShared(t), drivertest.OpenPgx(t)
	compare := func(value string, destinations ...any) {
		for _, like := range destinations {
			assert.Equal(t, scan(theirs, value, like), scan(ours, value, like), "%s into %T", value, like)
		}
	}
	for _, value := range values {
		compare(value, destinations...)
	}
	// For NULL and a destination of another type, pgx picks a codec at random.
	compare("null::int4", new(any), new(int), new(*int), new(string), new([]byte), new(sql.NullString), new(*sql.NullInt64))
	compare("null::int4[]", new([]int32), new(*[]int32), new(pgtype.Array[int64]))
	compare("null::jsonb", new(map[string]any), new(object), new(*object), new(json.RawMessage))
	require.Equal(t, "fails", scan(ours, "7", new(loop)))
	require.Equal(t, &[]int32{1, 2}, scan(ours, "'{1,2}'::int4[]", new([]int32)))
}

func TestScanColumnInEachKindOfResult(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t)
	_, err := db.Exec("drop table if exists scanned; create table scanned (list int[])")
	require.NoError(t, err)
	const withSetting = "select array[1]; set application_name = 'a'; select array[2::smallint]"
	for query, want := range map[string]string{
		"select array[n, n] from generate_series(1, 2) n":                   "[1 1] {1,1};[2 2] {2,2};|",
		"insert into scanned values ('{1}'), (null), ('{}') returning list": "[1] {1};[] ;[] {};|", // read ahead
		"select array[1]; select array[2::smallint]":                        "[1] {1};|[2] {2};|",
		withSetting: "[1] {1};|[2] {2};|",
	} {
		var args []any
		if query == withSetting { // otherwise only reads may follow the first command
			args = []any{pgx.QueryExecModeSimpleProtocol}
		}
		rows, err := db.Query(query, args...)
		require.NoError(t, err)
		got := ""
		for more := true; more; more = rows.NextResultSet() {
			var list []int
			for rows.Next() {
				var raw sql.RawBytes
				require.NoError(t, rows.Scan(&list))
				require.NoError(t, rows.Scan(&raw), "a row may be scanned twice")
				got += fmt.Sprintf("%v %s;", list, raw)
			}
			require.Error(t, rows.Scan(&list), "there is no current row")
			got += "|"
		}
		require.NoError(t, rows.Err())
		require.Equal(t, want, got, query)
	}
}

// The bytes of a row are the connection's, and other calls come between Next and Scan.
func TestScanColumnAfterOtherCalls(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t)
	_, err := db.Exec("drop table if exists scanned; create table scanned (list int[])")
	require.NoError(t, err)
	for _, query := range []string{"select array[1, 2]", "insert into scanned values ('{1,2}') returning list"} {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		rows, err := conn.QueryContext(t.Context(), query)
		require.NoError(t, err)
		require.True(t, rows.Next())
		_, _ = conn.ExecContext(t.Context(), "select repeat('x', 100000)") // fails unless the rows were read ahead
		_ = conn.PingContext(t.Context())
		var list []int
		require.NoError(t, rows.Scan(&list))
		require.Equal(t, []int{1, 2}, list)
		require.NoError(t, rows.Close())
		require.NoError(t, conn.Close())
	}
}

type panickingScanner struct{}

func (panickingScanner) Scan(any) error { panic("scanner") }

func TestScanColumnRecoversAPanic(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t)
	for _, dest := range []any{panickingScanner{}, new([]panickingScanner)} {
		var panicked *cluster.PanicError
		require.ErrorAs(t, db.QueryRow("select array[1]").Scan(dest), &panicked)
		drivertest.CheckIdle(t, db)
	}
}

func TestScanColumnBehindWrappers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, f := range []forwards{forwardsAll, forwardsAll &^ forwardsValid} {
		config := drivertest.Config(t, drivertest.SharedDSN(t))
		db := closeLater(t, sql.OpenDB(wrap(driver.NewConnector(config), f)))
		var list []int32
		require.NoError(t, db.QueryRow("select array[1, 2]").Scan(&list), f)
		require.Equal(t, []int32{1, 2}, list)
	}
}
