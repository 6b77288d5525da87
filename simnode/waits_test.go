package simnode_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func locksOf(t *testing.T, sim *simnode.Sim) hook.Locks {
	t.Helper()
	locks, err := sim.Locks(t.Context())
	require.NoError(t, err)
	return locks
}

// requireWait has one session hold something that another waits for, and then release it.
func requireWait(t *testing.T, sim *simnode.Sim, holder, waiter *pgx.Conn, hold, wait, release string) {
	t.Helper()
	simbed.Exec(t, holder, hold)
	waits, ended := make(chan uint32, 10), make(chan error)
	var after hook.Locks
	defer sim.Intercept(hook.Set{
		Wait: func(s hook.Session) { waits <- s.PID },
		After: func(s hook.Statement, _ hook.Result) {
			if s.PID == holder.PgConn().PID() {
				after = locksOf(t, sim)
			}
		},
	})()
	go func() { // ends with the statement
		_, err := waiter.Exec(context.Background(), wait)
		ended <- err
	}()
	require.Equal(t, waiter.PgConn().PID(), <-waits)
	require.Equal(t, map[uint32][]uint32{waiter.PgConn().PID(): {holder.PgConn().PID()}}, locksOf(t, sim).Waiting)
	simbed.Exec(t, holder, release)
	require.Empty(t, after.Waiting)
	require.NoError(t, <-ended)
}

func TestLocksTellEveryWait(t *testing.T) {
	for name, c := range map[string]struct{ hold, wait, release string }{
		"row":              {"begin; update t set n = 1", "update t set n = 2", "commit"},
		"large commit":     {"begin; update t set n = 1; insert into t select generate_series(2, 3000)", "update t set n = 2 where id = 1", "commit"},
		"unique key":       {"begin; insert into t values (2)", "insert into t values (2)", "rollback"},
		"savepoint":        {"begin; savepoint s; select from t for share", "delete from t", "rollback to s"},
		"foreign key":      {"create table c(id int references t); commit; begin; delete from t", "insert into c values (1)", "rollback"},
		"table":            {"begin; select from t", "alter table t add m int", "commit"},
		"name":             {"begin; create table u()", "create table u()", "rollback"},
		"sequence":         {"create sequence s; commit; begin; alter sequence s restart", "select nextval('s')", "commit"},
		"concurrently":     {"begin; update t set n = 1", "create index concurrently on t(n)", "commit"},
		"advisory":         {"select pg_advisory_lock(1)", "select pg_advisory_lock_shared(1)", "select pg_advisory_unlock(1)"},
		"advisory in a tx": {"begin; select pg_advisory_xact_lock(1, 2)", "select pg_advisory_xact_lock(1, 2)", "commit"},
		"database's name":  {"begin; alter database template1 rename to old", "create database old template template0", "rollback"},
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				requireWait(t, sim, simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1), c.hold, c.wait, c.release)
			})
		})
	}
}

func TestLocksOfOtherNodesAndOfAStandby(t *testing.T) {
	const lock, unlock = "select pg_advisory_lock(1)", "select pg_advisory_unlock(1)"
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		requireWait(t, sim, simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3), lock, lock, unlock)
	})
	simbed.Virtual(t, simnode.Config{SingleWriter: true}, func(t *testing.T, sim *simnode.Sim) {
		requireWait(t, sim, simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 2), lock, lock, unlock)
	})
}

func TestLocksTellAWaitForADatabasesSessions(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		first := simbed.Connect(t, sim, 1)
		simbed.Exec(t, first, "create database d")
		cfg := first.Config()
		cfg.Database = "d"
		inside, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		time.AfterFunc(time.Second, func() { _ = inside.Close(context.Background()) })
		var seen hook.Locks
		sim.Intercept(hook.Set{Wait: func(hook.Session) { seen = locksOf(t, sim) }})
		simbed.Exec(t, first, "drop database d")
		require.Equal(t, map[uint32][]uint32{first.PgConn().PID(): {inside.PgConn().PID()}}, seen.Waiting)
	})
}

func TestLocksCountAdvisoryLocks(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, `begin; lock t; select pg_advisory_lock(1), pg_advisory_lock(1), pg_advisory_xact_lock_shared(1),
			pg_advisory_xact_lock(0, 1)`)
		require.Equal(t, map[uint32]int{conn.PgConn().PID(): 2}, locksOf(t, sim).Advisory)
		simbed.Exec(t, conn, "commit")
		require.Equal(t, map[uint32]int{conn.PgConn().PID(): 1}, locksOf(t, sim).Advisory)
		simbed.Exec(t, conn, "discard all")
		require.Empty(t, locksOf(t, sim).Advisory)
	})
}
