package sql_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// TestCopyBinary writes rows by pgx's CopyFrom and reads them on another node, as rows and
// as binary data that a further COPY takes.
func TestCopyBinary(t *testing.T) {
	_, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
	simbed.Exec(t, a, "create table t (id int8 primary key, v text, at timestamptz, n numeric, raw bytea)")
	simbed.Exec(t, a, "create table u (like_t int8 primary key, v text, at timestamptz, n numeric, raw bytea)")
	rows := make([][]any, 1000)
	for i := range rows {
		rows[i] = []any{int64(i), "row", time.Unix(int64(i), 0), nil, []byte{byte(i), 0}}
	}
	n, err := a.CopyFrom(t.Context(), pgx.Identifier{"t"}, []string{"id", "v", "at", "n", "raw"}, pgx.CopyFromRows(rows))
	require.NoError(t, err)
	require.EqualValues(t, len(rows), n)
	require.Equal(t, "1000", simbed.Value(t, b, "select count(*) from t where at = to_timestamp(id)"))

	var data bytes.Buffer
	tag, err := b.PgConn().CopyTo(t.Context(), &data, "copy t to stdout binary")
	require.NoError(t, err)
	require.Equal(t, "COPY 1000", tag.String())
	tag, err = c.PgConn().CopyFrom(t.Context(), bytes.NewReader(data.Bytes()), "copy u from stdin binary")
	require.NoError(t, err)
	require.Equal(t, "COPY 1000", tag.String())
	require.Equal(t, "1000", simbed.Value(t, a, "select count(*) from t join u on id = like_t and t.raw = u.raw"))

	simbed.Exec(t, c, "delete from u")
	_, err = c.PgConn().CopyFrom(t.Context(), bytes.NewReader(data.Bytes()[:100]), "copy u from stdin binary")
	require.Contains(t, simbed.ServerError(t, err, "22P04").Where, "COPY u, line")
	require.Equal(t, "0", simbed.Value(t, c, "select count(*) from u"))
}

func TestVersion18EndOfCopyMarker(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	postgres, err := pgconn.Connect(t.Context(), refereeOf(t, 18).DSN())
	require.NoError(t, err)
	defer postgres.Close(t.Context())
	simulator := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1, ServerVersion: 18}), 1).PgConn()
	for _, conn := range []*pgconn.PgConn{postgres, simulator} {
		require.NoError(t, conn.Exec(t.Context(), "create table t (v text)").Close())
		_, err := conn.CopyFrom(t.Context(), strings.NewReader("a\\.\nb\n"), "copy t from stdin")
		simbed.ServerError(t, err, "22P04")
		for format, want := range map[string]string{"text": "COPY 1", "csv": "COPY 3"} {
			tag, err := conn.CopyFrom(t.Context(), strings.NewReader("a\n\\.\nb\n"), "copy t from stdin (format "+format+")")
			require.NoError(t, err)
			require.Equal(t, want, tag.String(), format)
		}
	}
}

// TestCopyGivenUp ends a COPY from the client's side: nothing of it stays.
func TestCopyGivenUp(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
	conn := simbed.Connect(t, sim, 1)
	simbed.Exec(t, conn, "create table t (id int primary key)")
	broken := io.MultiReader(bytes.NewReader([]byte("1\n2\n")), failingReader{})
	_, err := conn.PgConn().CopyFrom(t.Context(), broken, "copy t from stdin")
	require.Contains(t, simbed.ServerError(t, err, "57014").Message, "COPY from stdin failed")

	// A client that vanishes in the middle leaves nothing, either.
	gone := simbed.Connect(t, sim, 2)
	ctx, cancel := context.WithCancel(t.Context())
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() { // ends with the connection
		_, err := gone.PgConn().CopyFrom(ctx, r, "copy t from stdin")
		done <- err
	}()
	_, err = w.Write([]byte("3\n"))
	require.NoError(t, err)
	cancel()
	_ = w.CloseWithError(io.ErrClosedPipe)
	require.Error(t, <-done)
	require.Equal(t, "0", simbed.Value(t, conn, "select count(*) from t"))
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

// COPY's errors have PostgreSQL's fields, which name the row's partition and its oldest key.
func TestCopyNamesWhatARowViolates(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const schema = `create schema old; create table plain (k int unique, n int); alter table plain add primary key (n);
		create table split (k int, n int check (n > 0), unique (k, n)) partition by list (k); alter table split add primary key (n, k);
		create table old.one partition of split for values in (1)`
	refusals := func(conn *pgconn.PgConn) (all [][]string) {
		require.NoError(t, conn.Exec(t.Context(), schema).Close())
		for _, table := range []string{"plain", "split", "old.one"} {
			for _, rows := range []string{"1,1\n1,1\n", "1,\n", "1,0\n1,0\n"} {
				_, err := conn.CopyFrom(t.Context(), strings.NewReader(rows), "copy "+table+" from stdin csv")
				var e *pgconn.PgError
				require.ErrorAs(t, err, &e)
				all = append(all, []string{e.Code, e.Message, e.Detail, e.SchemaName, e.TableName, e.ColumnName, e.ConstraintName})
			}
		}
		return all
	}
	server, err := pgconn.Connect(t.Context(), referee(t).DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, server.Close(t.Context())) }()
	sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
	require.Equal(t, refusals(server), refusals(simbed.Connect(t, sim, 1).PgConn()))
}

// One run inserts all rows of a COPY, with each row as its parameters. Nothing that it has computed of one row may serve the next.
func TestCopyConvertsEachRowAnew(t *testing.T) {
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{InMemory: true, Nodes: 1}), 1)
	simbed.Exec(t, conn, "create table t (id int primary key, price numeric(8, 2), name varchar(9), n int default 1 + 1)")
	var data strings.Builder
	for i := range 500 {
		fmt.Fprintf(&data, "%d\t%[1]d.125\tname%[1]d\n", i)
	}
	// The list is long enough to be hashed.
	for where, want := range map[string]string{"": "500", "where 0 = any (array[id % 2, 1, 2, 3, 4, 5, 6, 7])": "250"} {
		simbed.Exec(t, conn, "delete from t")
		_, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(data.String()), "copy t (id, price, name) from stdin "+where)
		require.NoError(t, err)
		require.Equal(t, want, simbed.Value(t, conn, "select count(*) from t where price = id + 0.13 and name = 'name' || id and n = 2"), where)
	}
}
