package simnode_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// pipeline sends all its steps before it reads an answer. A step is "sync", a simple query
// if it ends in a semicolon, or else a statement of the extended protocol. The result is
// the first SQLSTATE and the last transaction status.
func pipeline(t *testing.T, conn *pgx.Conn, steps ...string) (code string, status byte) {
	t.Helper()
	front, turns := conn.PgConn().Frontend(), 0
	for _, step := range steps {
		switch {
		case step == "sync":
			front.Send(&pgproto3.Sync{})
			turns++
		case strings.HasSuffix(step, ";"):
			front.Send(&pgproto3.Query{String: step})
			turns++
		default:
			front.Send(&pgproto3.Parse{Query: step})
			front.Send(&pgproto3.Bind{})
			front.Send(&pgproto3.Execute{})
		}
	}
	require.NoError(t, front.Flush())
	for turns > 0 {
		answer, err := conn.PgConn().ReceiveMessage(t.Context())
		require.NoError(t, err)
		switch m := answer.(type) {
		case *pgproto3.ErrorResponse:
			code = cmp.Or(code, m.Code)
		case *pgproto3.ReadyForQuery:
			turns, status = turns-1, m.TxStatus
		}
	}
	return code, status
}

// TestFaultsMeetEveryWayToCommit checks that no order of messages takes a write past a fault.
func TestFaultsMeetEveryWayToCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const write = "insert into t values (1)"
	ways := map[string][]string{
		"pipelined queries":            {"begin;", write + ";", "commit;"},
		"a query behind SET":           {"set application_name = a;", write + ";"},
		"a series behind a query":      {"reset all;", write, "sync"},
		"a series behind Sync":         {"sync", write, "sync"},
		"pipelined series":             {"begin", "sync", write, "sync", "end", "sync"},
		"a series after ROLLBACK":      {"begin", "select 1", "rollback", write, "sync"},
		"after an implicit ROLLBACK":   {"select 1", "rollback", write, "sync"},
		"a series after COMMIT":        {"begin", "select 1", "commit", write, "sync"},
		"a text after ROLLBACK":        {"begin;", "rollback; " + write + ";"},
		"a text after SET":             {"set application_name = a; " + write + ";"},
		"a query that ends a series":   {"set application_name = a", write + ";"},
		"COMMIT that ends a series":    {"begin", "select 1", write + "; commit;"},
		"a chain":                      {"begin;", write + ";", "commit and chain;"},
		"EXECUTE":                      {"prepare p as " + write + ";", "execute p;"},
		"PREPARE and EXECUTE":          {"prepare p as " + write + "; execute p;"},
		"a function":                   {"select w();"},
		"a function beside set_config": {"select set_config('a.b', 'c', false), w();"},
		"a function beside a lock":     {"select pg_advisory_lock_shared(1), w();"},
		"COPY TO":                      {"copy (" + write + " returning id) to stdout;"},
		"failed, then a text":          {"rollback to s; " + write + "; commit;"},
		"failed, then a series":        {"rollback to s", write, "commit", "sync"},
		"failed, then a new one":       {"rollback", write, "sync"},
	}
	check := func(t *testing.T, sim *simnode.Sim, truth *pgx.Conn) {
		_, err := truth.Exec(t.Context(), "create function w() returns int language sql as '"+write+" returning id'")
		require.NoError(t, err)
		for name, steps := range ways {
			for _, want := range []string{"40001", "25006"} {
				t.Run(name+"/"+want, func(t *testing.T) {
					pipeline(t, truth, "delete from t;")
					conn := connectTo(t, toNode(sim, 1))
					if want == "25006" {
						defer sim.Node(1).SetReadOnly()()
					} else {
						undo, err := sim.Node(1).RejectCommits(1)
						require.NoError(t, err)
						defer undo()
					}
					if strings.HasPrefix(name, "failed") {
						pipeline(t, conn, "begin;", "savepoint s;", "select 1/0;")
					}
					code, _ := pipeline(t, conn, steps...)
					require.Equal(t, want, code)
					require.Zero(t, count(t, truth))
				})
			}
		}
		t.Run("a held cursor whose query fails commits nothing", func(t *testing.T) {
			code, _ := pipeline(t, connectTo(t, toNode(sim, 1)), "declare c cursor with hold for select 1 / (w() - 1);")
			require.Equal(t, "22012", code)
			require.Zero(t, count(t, truth))
		})
		t.Run("only a commit is rejected", func(t *testing.T) {
			conn := connectTo(t, toNode(sim, 1))
			_, err := sim.Node(1).RejectCommits(1)
			require.NoError(t, err)
			code, _ := pipeline(t, conn, "begin;", "do 'begin end';", "do 'begin end'", "sync", "savepoint s; "+write+";")
			require.Empty(t, code)
			code, _ = pipeline(t, conn, "commit;")
			require.Equal(t, "40001", code)
		})
		for _, steps := range [][]string{{"commit;"}, {"commit", "sync"}} {
			t.Run("a COMMIT that fails ends its transaction", func(t *testing.T) {
				conn := connectTo(t, toNode(sim, 1))
				_, err := sim.Node(1).Fail(simnode.Commands("commit"), "53100", 1)
				require.NoError(t, err)
				pipeline(t, conn, "begin;", "insert into t values (2);")
				code, status := pipeline(t, conn, steps...)
				require.Equal(t, "53100 I", code+" "+string(status))
			})
		}
	}
	t.Run("postgres", func(t *testing.T) {
		sim, truth := overPostgres(t)
		check(t, sim, truth)
	})
	t.Run("simulated", func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, sim.Close()) })
		truth := connectTo(t, toNode(sim, 2))
		pipeline(t, truth, "create table t (id int primary key);")
		check(t, sim, truth)
	})
}
