package simnode_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// running counts the server's sessions that sleep.
func running(t *testing.T, truth *pgx.Conn) (n int) {
	t.Helper()
	require.NoError(t, truth.QueryRow(t.Context(), "select count(*) from pg_stat_activity where state = 'active' and query = 'select pg_sleep(60)'").Scan(&n))
	return n
}

// TestPostgresNodeFaults hurts a node in front of PostgreSQL while a client's statement
// runs there.
func TestPostgresNodeFaults(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, truth := overPostgres(t)
	ctx := t.Context()
	node := sim.Node(1)
	dial := func(answers bool) error {
		limit := 200 * time.Millisecond
		if answers {
			limit = 20 * time.Second
		}
		brief, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		conn, err := pgx.Connect(brief, toNode(sim, 1))
		if err == nil {
			err = conn.Close(ctx)
		}
		return err
	}
	for name, c := range map[string]struct {
		hurt    func() simnode.Undo
		session string // the SQLSTATE of the statement that runs; "-" if it goes on
		login   string // that of a new client
		stays   bool   // the statement goes on
	}{
		"Kill":    {hurt: node.Kill},
		"Reset":   {hurt: func() simnode.Undo { node.Reset(); return func() {} }, login: "none"},
		"Freeze":  {hurt: node.Freeze, stays: true},
		"Isolate": {hurt: node.Isolate, stays: true},
		"Drain": {hurt: func() simnode.Undo {
			undo, err := node.Drain(ctx)
			require.NoError(t, err)
			return undo
		}, session: "57P01", login: "57P03"},
		"SetMaxConnections": {hurt: func() simnode.Undo {
			undo, err := node.SetMaxConnections(1)
			require.NoError(t, err)
			return undo
		}, stays: true, login: "53300"},
	} {
		t.Run(name, func(t *testing.T) {
			conn := connectTo(t, toNode(sim, 1))
			ended := make(chan error, 1)
			working, cancel := context.WithCancel(ctx)
			defer cancel()
			go func() { // ends with the statement
				_, err := conn.Exec(working, "select pg_sleep(60)")
				ended <- err
			}()
			require.Eventually(t, func() bool { return running(t, truth) == 1 }, 10*time.Second, time.Millisecond)
			undo := c.hurt()
			if !c.stays {
				err := <-ended
				require.Error(t, err)
				require.Equal(t, c.session, simbed.CodeOf(err), "%v", err)
				require.Eventually(t, func() bool { return running(t, truth) == 0 }, 10*time.Second, time.Millisecond, "the session's work ends with it")
			}
			if err := dial(!c.stays || c.login != ""); c.login == "none" {
				require.NoError(t, err)
			} else {
				require.Error(t, err)
				require.Equal(t, c.login, simbed.CodeOf(err), "%v", err)
			}
			undo()
			require.NoError(t, sim.WaitReady(ctx))
			if c.stays {
				require.Equal(t, 1, running(t, truth))
				cancel()
				<-ended
				require.Eventually(t, func() bool { return running(t, truth) == 0 }, 10*time.Second, time.Millisecond)
			}
			require.NoError(t, dial(true))
		})
	}
}

// TestPostgresReadOnlyNode refuses writes on sessions that exist, whatever they reset.
func TestPostgresReadOnlyNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, _ := overPostgres(t)
	ctx := t.Context()
	conn := connectTo(t, toNode(sim, 1))
	undo := sim.Node(1).SetReadOnly()
	role := ""
	for _, before := range []string{"select 1", "reset all", "discard all"} {
		_, err := conn.Exec(ctx, before)
		require.NoError(t, err)
		_, err = conn.Exec(ctx, "insert into t values (1)", pgx.QueryExecModeExec)
		require.Equal(t, "25006", simbed.CodeOf(err), "after %s: %v", before, err)
	}
	require.NoError(t, conn.QueryRow(ctx, "show simnode.role").Scan(&role))
	require.Equal(t, "read-only", role)
	_, err := connectTo(t, toNode(sim, 2)).Exec(ctx, "insert into t values (1)")
	require.NoError(t, err, "other nodes take writes")
	undo()
	_, err = conn.Exec(ctx, "insert into t values (2)", pgx.QueryExecModeExec)
	require.NoError(t, err)
}

// TestPostgresPartition cuts a node off from the others: its clients can read, and not write.
func TestPostgresPartition(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, _ := overPostgres(t)
	ctx := t.Context()
	conn := connectTo(t, toNode(sim, 1))
	undo := sim.Partition([]simnode.Endpoint{simnode.AtNode(1)}, []simnode.Endpoint{simnode.AtNode(2), simnode.AtNode(3)})
	_, err := conn.Exec(ctx, "insert into t values (1)")
	require.Equal(t, "40001", simbed.CodeOf(err), "%v", err)
	var refused *pgconn.PgError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, "no majority of votes", refused.Detail)
	var role string
	require.NoError(t, conn.QueryRow(ctx, "show simnode.role").Scan(&role))
	require.Eventually(t, func() bool {
		return conn.QueryRow(ctx, "show simnode.role").Scan(&role) == nil && role == "no majority"
	}, 10*time.Second, time.Millisecond)
	undo()
	require.NoError(t, sim.WaitReady(ctx))
	_, err = conn.Exec(ctx, "insert into t values (1)")
	require.NoError(t, err)
}

// TestPostgresMisused names what is wrong with a configuration, and what has no meaning.
func TestPostgresMisused(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{Password: "swordfish"})
	for want, cfg := range map[string]simnode.Config{
		"password authentication failed": {Postgres: server.DSN() + "&password=hunter2"},
		"the host in the URL":            {Postgres: "postgres://app:hunter2@%zz"},
		"Roles are set together":         {Postgres: server.DSN(), Roles: map[string]string{"a": "b"}},
		"which needs the simulated":      {Postgres: server.DSN(), Sabotage: simnode.LostWrite},
	} {
		_, err := simnode.Start(t.Context(), cfg)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
		require.NotContains(t, err.Error(), "swordfish")
	}
	sim := simbed.Start(t, simnode.Config{Postgres: server.DSN()})
	require.ErrorIs(t, sim.Node(1).SetLag(time.Second), simnode.ErrNotSimulated)
	_, _, err := sim.Node(1).CacheDigest()
	require.ErrorIs(t, err, simnode.ErrNotSimulated)
	_, err = sim.StopStorage(1)
	require.ErrorIs(t, err, simnode.ErrNotSimulated)
	_, err = sim.StopAZ(1)
	require.ErrorIs(t, err, simnode.ErrNotSimulated)
}
