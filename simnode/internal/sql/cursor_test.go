package sql_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// withTwoSessions runs a test with two sessions of one node, and with two of PostgreSQL.
func withTwoSessions(t *testing.T, test func(t *testing.T, a, b *pgx.Conn)) {
	t.Run("simulator", func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: refereeVersion})
		test(t, simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1))
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		dsn := referee(t).DSN()
		var conns [2]*pgx.Conn
		for i := range conns {
			conn, err := pgx.Connect(t.Context(), dsn)
			require.NoError(t, err)
			defer conn.Close(t.Context())
			conns[i] = conn
		}
		test(t, conns[0], conns[1])
	})
}

// replies sends messages and sums up the answers: first values, SQLSTATEs and suspensions.
func replies(t *testing.T, conn *pgx.Conn, messages ...pgproto3.FrontendMessage) string {
	f := conn.PgConn().Frontend()
	for _, m := range messages {
		f.Send(m)
	}
	require.NoError(t, f.Flush())
	var out []string
	for {
		m, err := f.Receive()
		require.NoError(t, err)
		switch m := m.(type) {
		case *pgproto3.DataRow:
			out = append(out, string(m.Values[0]))
		case *pgproto3.ErrorResponse:
			out = append(out, m.Code)
		case *pgproto3.PortalSuspended:
			out = append(out, "suspended")
		case *pgproto3.ReadyForQuery:
			return fmt.Sprint(out)
		}
	}
}

func TestCursorsBesideAnotherSession(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	withTwoSessions(t, func(t *testing.T, a, b *pgx.Conn) {
		want := func(conn *pgx.Conn, sql, answer string) {
			t.Helper()
			require.Equal(t, answer, replies(t, conn, &pgproto3.Query{String: sql}), sql)
		}
		want(a, "create table t (id int primary key, v int); insert into t select g, g from generate_series(1, 50) g", "[]")

		want(a, "begin; declare c cursor for select id from t order by id for update; fetch 2 c", "[1 2]")
		want(b, "select id from t order by id limit 1 for update skip locked", "[3]")
		want(b, "delete from t where id = 3", "[]")
		want(a, "fetch c; commit", "[4]")

		want(b, "begin; lock table t", "[]")
		want(a, "set local lock_timeout = 1; declare c cursor for select * from t", "[55P03]")
		want(b, "rollback", "[]")

		// Later statements take newer snapshots, and later commits collect garbage.
		want(a, "begin; declare c cursor for select v from t; fetch c", "[1]")
		for range 3 {
			want(b, "update t set id = id + 100, v = 0", "[]")
			want(a, "select max(v) from t", "[0]")
		}
		want(a, "fetch last c; delete from t where current of c returning id; commit", "[50 350]")

		want(a, "begin; declare c cursor for select generate_series(1, 1e15::int8); fetch c", "[1]")
		want(a, "set local statement_timeout = 20; move all c", "[57014]")
		want(a, "rollback; begin", "[]")

		require.Equal(t, "[3 4 suspended]", replies(t, a,
			&pgproto3.Parse{Query: "select 12 / (5 - generate_series(1, 1000000000))"}, &pgproto3.Bind{DestinationPortal: "p"},
			&pgproto3.Execute{Portal: "p", MaxRows: 2}, &pgproto3.Sync{}))
		want(a, "fetch p", "[6]")
		require.Equal(t, "[12 22012]", replies(t, a, &pgproto3.Execute{Portal: "p", MaxRows: 9}, &pgproto3.Sync{}))

		// The session ends with a paused query: TestMain looks for its goroutine.
		want(a, "rollback; begin; declare c cursor for select generate_series(1, 9), generate_series(1, 9); fetch c", "[1]")
	})
}

// A cast of a constant may depend on a setting, which can change between two fetches.
func TestEachFetchCastsInThePresentTimeZone(t *testing.T) {
	withTwoSessions(t, func(t *testing.T, conn, _ *pgx.Conn) {
		simbed.Exec(t, conn, `begin; set timezone = 'UTC';
			declare c cursor for select (timestamptz '2020-01-01 00:00Z')::date from generate_series(1, 9); move 4 c`)
		require.Equal(t, "[2020-01-01]", replies(t, conn, &pgproto3.Query{String: "fetch c"}))
		require.Equal(t, "[2019-12-31]", replies(t, conn, &pgproto3.Query{String: "set timezone = 'America/Lima'; fetch c; rollback"}))
	})
}

func TestCursorsKeepFewRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	const wide = "(select repeat('x', 10000) || g as x from generate_series(1, 1000000000) g offset 0) w"
	for _, query := range []string{
		"select x from " + wide,
		"select x from " + wide + ", generate_series(1, 1000000000)",
		"select lag(x) over (), count(x) over (rows between 5 preceding and 5 following) from " + wide,
	} {
		before := heap()
		simbed.Exec(t, conn, "begin; declare c cursor for "+query+"; move 10000 c") // 100 MB
		require.Less(t, heap()-before, int64(30<<20), query)
		simbed.Exec(t, conn, "rollback")
	}
}
