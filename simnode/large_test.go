package simnode_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// requireSameCaches compares the caches of all nodes, row by row.
func requireSameCaches(t *testing.T, sim *simnode.Sim, nodes int) {
	t.Helper()
	time.Sleep(time.Second)
	want, at, err := sim.Node(1).CacheDigest()
	require.NoError(t, err)
	for i := 2; i <= nodes; i++ {
		digest, applied, err := sim.Node(i).CacheDigest()
		require.NoError(t, err)
		require.Equal(t, at, applied)
		require.Equal(t, want, digest, "node %d", i)
	}
}

// A transaction of many thousand rows commits whole, also into a table of its own, and
// others write meanwhile.
func TestLargeTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true, Latency: time.Millisecond})
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		_, err := two.Exec(t.Context(), "create table small (id int primary key); create table old (id int primary key, n int)")
		require.NoError(t, err)
		_, err = one.Exec(t.Context(), "insert into old select i, 0 from generate_series(1, 3000) i")
		require.NoError(t, err)

		done := make(chan error, 1)
		go func() { // ends with the transaction
			_, err := one.Exec(context.Background(), `begin;
				create table big (id int primary key, v text unique);
				insert into big select i, 'v' || i from generate_series(1, 6000) i;
				update old set n = 1 where id % 2 = 0;
				delete from old where id % 3 = 0;
				commit`)
			done <- err
		}()
		written := 0
		for len(done) == 0 {
			_, err := two.Exec(t.Context(), "insert into small values ($1)", written)
			require.NoError(t, err)
			written++
			if n := simbed.Ask(t, two, "select count(*) from old where n = 1"); n != 0 {
				require.Equal(t, 1000, n, "half a transaction is seen")
			}
		}
		require.NoError(t, <-done)
		require.Greater(t, written, 5, "nobody else could write meanwhile")
		for i := 1; i <= 3; i++ {
			conn := simbed.Connect(t, sim, i)
			require.Equal(t, 6000, simbed.Ask(t, conn, "select count(*) from big"))
			require.Equal(t, 1, simbed.Ask(t, conn, "select count(*) from big where v = 'v4711'"))
			require.Equal(t, 2000, simbed.Ask(t, conn, "select count(*) from old"))
			require.Equal(t, 1000, simbed.Ask(t, conn, "select sum(n) from old"))
		}
		_, err = two.Exec(t.Context(), "insert into big values (6001, 'v17')")
		require.Equal(t, "23505", simbed.SQLState(err))
		_, err = two.Exec(t.Context(), "update big set v = 'x' || id; delete from big where id <= 10")
		require.NoError(t, err)
		requireSameCaches(t, sim, 3)
	})
}

// A large transaction that loses, is cancelled, or whose node dies leaves nothing behind,
// and its rows can be written again.
func TestLargeTransactionThatFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const insert = "insert into t select i, 0 from generate_series(%d, 6000) i"
	for name, spoil := range map[string]func(t *testing.T, sim *simnode.Sim, cancel func()){
		"conflict": func(t *testing.T, sim *simnode.Sim, _ func()) {
			_, err := simbed.Connect(t, sim, 2).Exec(t.Context(), "insert into t values (5999, 7)")
			require.NoError(t, err)
		},
		"cancel": func(_ *testing.T, _ *simnode.Sim, cancel func()) { cancel() },
		"kill":   func(_ *testing.T, sim *simnode.Sim, _ func()) { sim.Node(1).Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := simbed.Start(t, simnode.Config{InMemory: true, Latency: time.Millisecond})
				one := simbed.Connect(t, sim, 1)
				_, err := one.Exec(t.Context(), "create table t (id int primary key, n int)")
				require.NoError(t, err)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				done := make(chan error, 1)
				go func() { // ends with the transaction
					_, err := one.Exec(ctx, fmt.Sprintf(insert, 1))
					done <- err
				}()
				time.Sleep(10 * time.Millisecond) // some parts are in, not all
				spoil(t, sim, cancel)
				require.Error(t, <-done)

				two := simbed.Connect(t, sim, 2)
				left := simbed.Ask(t, two, "select count(*) from t")
				require.LessOrEqual(t, left, 1)
				time.Sleep(10 * time.Second) // until those who hold its keys have asked
				_, err = two.Exec(t.Context(), "delete from t")
				require.NoError(t, err)
				_, err = two.Exec(t.Context(), fmt.Sprintf(insert, 1))
				require.NoError(t, err)
				require.Equal(t, 6000, simbed.Ask(t, two, "select count(*) from t"))
				if name == "kill" {
					require.NoError(t, sim.Node(1).Start())
				}
				requireSameCaches(t, sim, 3)
			})
		})
	}
}

// Many locks go to the log in parts like many rows, and count like few.
func TestManyLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, "create table t (id int primary key); insert into t select generate_series(1, 5000)")
		simbed.Exec(t, two, "begin; delete from t where id = 4711")
		_, before, err := sim.Node(1).CacheDigest()
		require.NoError(t, err)
		simbed.Exec(t, one, "select from t for update")
		_, after, err := sim.Node(1).CacheDigest()
		require.NoError(t, err)
		require.EqualValues(t, 7, after-before, "six parts, for two keys of each row, and the commit")
		_, err = two.Exec(t.Context(), "commit")
		require.Equal(t, "40001", simbed.SQLState(err))
	})
}

// Old versions are collected a few at a time. A row that comes back meanwhile stays.
func TestRowThatComesBackIsNotCollected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		conn, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create table t (id int primary key, n int); insert into t select generate_series(1, 400)")
		simbed.Exec(t, reader, "begin isolation level repeatable read; select 1 from t")
		simbed.Exec(t, conn, "update t set n = 1")
		simbed.Exec(t, conn, "delete from t")
		simbed.Exec(t, reader, "commit")
		for id := 1; id <= 5; id++ {
			simbed.Exec(t, conn, fmt.Sprintf("insert into t values (%d)", id))
		}
		require.Equal(t, 5, simbed.Ask(t, conn, "select count(*) from t"))
	})
}

// The keys of a large transaction are free when its client hears that it has lost.
func TestWriteAfterALargeTransactionHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true, Latency: time.Millisecond})
		one, two := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, "create table t (id int primary key)")
		simbed.Exec(t, one, "begin; insert into t select generate_series(1, 1000)")
		simbed.Exec(t, two, "insert into t values (1)")
		_, err := one.Exec(t.Context(), "commit")
		require.Equal(t, "40001", simbed.SQLState(err))
		simbed.Exec(t, two, "insert into t values (2)")
	})
}

// A cancel ends a commit whose parts are on their way. statement_timeout doesn't.
func TestCancelOfALargeCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const load = "begin; insert into t select generate_series(1, 6000)"
		sim := simbed.Start(t, simnode.Config{InMemory: true, Latency: time.Millisecond})
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create table t (id int primary key)")
		simbed.Exec(t, conn, load)
		other, cancel := simbed.Connect(t, sim, 1), fmt.Sprintf("select pg_sleep(0.01), pg_cancel_backend(%d)", conn.PgConn().PID())
		cancelling := other.PgConn().Exec(t.Context(), cancel)
		_, err := conn.Exec(t.Context(), "commit")
		require.NoError(t, cancelling.Close())
		require.Equal(t, "57014", simbed.SQLState(err))
		requireSameCaches(t, sim, 3)
		require.Zero(t, simbed.Ask(t, other, "select count(*) from t"))

		simbed.Exec(t, conn, load+"; set local statement_timeout = 10; commit")
		require.Equal(t, 6000, simbed.Ask(t, other, "select count(*) from t"))

		simbed.Exec(t, conn, "begin; delete from t")
		ending := other.PgConn().Exec(t.Context(), fmt.Sprintf("select pg_sleep(0.01), pg_terminate_backend(%d)", conn.PgConn().PID()))
		_, err = conn.Exec(t.Context(), "commit")
		require.NoError(t, ending.Close())
		require.Equal(t, "57P01", simbed.SQLState(err))
		require.Equal(t, 6000, simbed.Ask(t, other, "select count(*) from t"))
	})
}
