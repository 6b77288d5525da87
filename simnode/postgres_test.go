package simnode_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// overPostgres starts a cluster in front of a PostgreSQL server, with a table t, and a
// connection to the server itself.
func overPostgres(t *testing.T) (*simnode.Sim, *pgx.Conn) {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{Password: "swordfish"})
	sim, err := simnode.Start(t.Context(), simnode.Config{Postgres: server.DSN()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, sim.Close()) })
	truth := connectTo(t, server.DSN())
	_, err = truth.Exec(t.Context(), "create table t (id int primary key deferrable initially deferred)")
	require.NoError(t, err)
	return sim, truth
}

func connectTo(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// toNode is a data source name of one node.
func toNode(sim *simnode.Sim, n int) string {
	hosts := make([]string, 0, len(sim.Nodes()))
	for _, node := range sim.Nodes() {
		hosts = append(hosts, node.Addr())
	}
	return strings.Replace(sim.DSN(), strings.Join(hosts, ","), sim.Node(n).Addr(), 1)
}

func count(t *testing.T, conn *pgx.Conn) (n int) {
	t.Helper()
	require.NoError(t, conn.QueryRow(t.Context(), "select count(*) from t").Scan(&n))
	return n
}

// TestPostgresPassesEverythingOn uses what a client can ask of PostgreSQL through a node.
func TestPostgresPassesEverythingOn(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, _ := overPostgres(t)
	ctx := t.Context()
	conn, other := connectTo(t, toNode(sim, 1)), connectTo(t, toNode(sim, 2))
	for name, run := range map[string]func(t *testing.T) error{
		"identity": func(t *testing.T) error {
			require.Equal(t, "2", other.PgConn().ParameterStatus("simnode.node_id"))
			var role string
			err := other.QueryRow(ctx, "show simnode.role").Scan(&role)
			require.Equal(t, "writer", role)
			return err
		},
		"PL/pgSQL": func(*testing.T) error {
			_, err := conn.Exec(ctx, "do $$ begin perform 1; commit; perform 2; end $$")
			return err
		},
		"COPY": func(t *testing.T) error {
			rows := make([][]any, 100_000)
			for i := range rows {
				rows[i] = []any{i}
			}
			if _, err := conn.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id"}, pgx.CopyFromRows(rows)); err != nil {
				return err
			}
			tag, err := other.PgConn().CopyTo(ctx, io.Discard, "copy t to stdout")
			require.EqualValues(t, len(rows), tag.RowsAffected())
			return err
		},
		"a large value": func(t *testing.T) error {
			const size = 5 << 20
			var n int
			err := conn.QueryRow(ctx, "select length($1::text)", strings.Repeat("x", size)).Scan(&n)
			require.Equal(t, size, n)
			var back string
			require.NoError(t, conn.QueryRow(ctx, "select repeat('y', $1)", size).Scan(&back))
			require.Len(t, back, size)
			return err
		},
		"LISTEN": func(t *testing.T) error {
			if _, err := conn.Exec(ctx, "listen news"); err != nil {
				return err
			}
			if _, err := other.Exec(ctx, "notify news, 'hello'"); err != nil {
				return err
			}
			n, err := conn.WaitForNotification(ctx)
			require.Equal(t, "hello", n.Payload)
			return err
		},
		"cancel": func(t *testing.T) error {
			working, cancel := context.WithCancel(ctx)
			defer cancel()
			victim, ended := connectTo(t, toNode(sim, 3)), make(chan error, 1)
			go func() { // ends with the statement
				_, err := victim.Exec(working, "select pg_sleep(60)")
				ended <- err
			}()
			// PostgreSQL ignores a cancel request that overtakes its statement.
			require.Eventually(t, func() bool { return running(t, other) == 1 }, 10*time.Second, time.Millisecond)
			cancel()
			require.ErrorIs(t, <-ended, context.Canceled)
			require.Eventually(t, func() bool { return running(t, other) == 0 }, 10*time.Second, time.Millisecond)
			return nil
		},
		"batch": func(*testing.T) error {
			b := &pgx.Batch{}
			for range 50 {
				b.Queue("select $1::int", 1)
			}
			return conn.SendBatch(ctx, b).Close()
		},
	} {
		t.Run(name, func(t *testing.T) { require.NoError(t, run(t)) })
	}
}

// writes are the ways in which a client can commit a row.
var writes = map[string]func(ctx context.Context, conn *pgx.Conn, id int) error{
	"Query": func(ctx context.Context, conn *pgx.Conn, id int) error {
		_, err := conn.Exec(ctx, fmt.Sprintf("insert into t values (%d)", id))
		return err
	},
	"prepared": func(ctx context.Context, conn *pgx.Conn, id int) error {
		_, err := conn.Exec(ctx, "insert into t values ($1)", id)
		return err
	},
	"unnamed": func(ctx context.Context, conn *pgx.Conn, id int) error {
		_, err := conn.Exec(ctx, "insert into t values ($1)", pgx.QueryExecModeDescribeExec, id)
		return err
	},
	"transaction": func(ctx context.Context, conn *pgx.Conn, id int) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, "insert into t values ($1)", id)
			return err
		})
	},
	"pipeline": func(ctx context.Context, conn *pgx.Conn, id int) error {
		p := conn.PgConn().StartPipeline(ctx)
		for _, sql := range []string{"begin", fmt.Sprintf("insert into t values (%d)", id), "commit"} {
			p.SendQueryParams(sql, nil, nil, nil, nil)
		}
		if err := p.Sync(); err != nil {
			return err
		}
		return p.Close()
	},
	"COPY": func(ctx context.Context, conn *pgx.Conn, id int) error {
		_, err := conn.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id"}, pgx.CopyFromRows([][]any{{id}}))
		return err
	},
	"text with COMMIT": func(ctx context.Context, conn *pgx.Conn, id int) error {
		_, err := conn.Exec(ctx, fmt.Sprintf("begin; insert into t values (%d); commit", id))
		return err
	},
}

// TestPostgresCommitFaults loses replies to commits before and after their commit point,
// and takes the majority away.
func TestPostgresCommitFaults(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, truth := overPostgres(t)
	ctx := t.Context()
	id := 0
	for name, write := range writes {
		t.Run(name, func(t *testing.T) {
			attempt := func(conn *pgx.Conn) (wrote int, err error) {
				before := count(t, truth)
				id++
				err = write(ctx, conn, id)
				return count(t, truth) - before, err
			}
			for point, want := range map[simnode.CommitPoint]int{simnode.BeforeCommit: 0, simnode.AfterCommit: 1} {
				_, err := sim.Node(1).DropCommitReply(point, 1)
				require.NoError(t, err)
				conn := connectTo(t, toNode(sim, 1))
				wrote, err := attempt(conn)
				require.Error(t, err)
				require.Empty(t, simbed.CodeOf(err), "the connection is cut: %v", err)
				require.Equal(t, want, wrote, "%v", point)
			}
			conn := connectTo(t, toNode(sim, 1))
			undo, undoOther := sim.Node(2).Kill(), sim.Node(3).Kill()
			wrote, err := attempt(conn)
			require.Equal(t, "40001", simbed.CodeOf(err), "%v", err)
			require.ErrorContains(t, err, "could not serialize access")
			require.Zero(t, wrote)
			var n int
			require.NoError(t, conn.QueryRow(ctx, "select 1").Scan(&n), "reads go on, on the same connection")
			undo()
			undoOther()
			require.NoError(t, sim.WaitReady(ctx))
			wrote, err = attempt(conn)
			require.NoError(t, err)
			require.Equal(t, 1, wrote)
			// With a fault that takes no votes away, everything works as before.
			defer sim.Node(3).Freeze()()
			wrote, err = attempt(conn)
			require.NoError(t, err)
			require.Equal(t, 1, wrote)
			_, err = conn.Exec(ctx, "insert into t values (1), (1)")
			require.Equal(t, "23505", simbed.CodeOf(err), "found at the end of the transaction")
			_, err = conn.Exec(ctx, "vacuum t")
			require.NoError(t, err)
		})
	}
}
