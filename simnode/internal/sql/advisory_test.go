package sql_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestAdvisoryLocksAreTheClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, a, b, c := simbed.Trio(t, simnode.Config{InMemory: true})
		free := func(conn *pgx.Conn, want string) {
			t.Helper()
			require.Equal(t, want, simbed.Value(t, conn, "select pg_try_advisory_xact_lock(7)"))
		}
		simbed.Exec(t, a, "select pg_advisory_lock(7)")
		simbed.Exec(t, a, "select pg_advisory_lock(7)")
		free(a, "t")
		free(b, "f")
		free(c, "f")
		require.Equal(t, "t", simbed.Value(t, b, "select pg_try_advisory_xact_lock(0, 7)"), "two integers are another lock")
		require.Equal(t, "t", simbed.Value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "f")
		require.Equal(t, "t", simbed.Value(t, a, "select pg_advisory_unlock(7)"))
		require.Equal(t, "f", simbed.Value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "t")

		// Of a transaction, back to a savepoint, and to its end.
		simbed.Exec(t, a, "begin")
		simbed.Exec(t, a, "savepoint one")
		simbed.Exec(t, a, "select pg_advisory_xact_lock(7)")
		free(b, "f")
		simbed.Exec(t, a, "rollback to one")
		free(b, "t")
		simbed.Exec(t, a, "select pg_advisory_xact_lock_shared(7)")
		free(b, "f")
		require.Equal(t, "t", simbed.Value(t, b, "select pg_try_advisory_lock_shared(7)"))
		simbed.Exec(t, a, "commit")
		free(c, "f")

		// Of a session, and of a node.
		require.NoError(t, b.Close(context.Background()))
		synctest.Wait()
		free(c, "t")
		simbed.Exec(t, a, "select pg_advisory_lock(7)")
		free(c, "f")
		undo := sim.Node(1).Kill()
		simbed.Exec(t, c, "select pg_advisory_lock(7)")
		undo()
		simbed.Ready(t, sim)
		free(simbed.Connect(t, sim, 1), "f")
		simbed.Exec(t, c, "discard all")
		free(simbed.Connect(t, sim, 1), "t")
	})
}

func TestAdvisoryLockWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, a, b, _ := simbed.Trio(t, simnode.Config{InMemory: true})
		simbed.Exec(t, a, "create table steps(n int)")
		// The one who gets the lock sees what the others did under it.
		var all sync.WaitGroup
		for i := range 9 {
			conn := simbed.Connect(t, sim, 1+i%3)
			all.Go(func() {
				for range 3 {
					simbed.Exec(t, conn, "select pg_advisory_lock(1)")
					simbed.Exec(t, conn, "insert into steps select count(*) from steps")
					simbed.Exec(t, conn, "select pg_advisory_unlock(1)")
				}
			})
		}
		all.Wait()
		require.Equal(t, "27|351", simbed.Value(t, a, "select count(distinct n) || '|' || sum(n) from steps"))

		simbed.Exec(t, a, "select pg_advisory_lock(1)")
		simbed.Exec(t, b, "set lock_timeout = 100")
		require.Equal(t, "canceling statement due to lock timeout", simbed.Fails(t, b, "55P03", "select pg_advisory_lock(1)").Message)
		simbed.Exec(t, b, "reset lock_timeout")
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := b.Exec(ctx, "select pg_advisory_lock(1)")
		require.Error(t, err)
		require.Less(t, time.Since(began), 2*time.Second)

		// Two sessions of one node that wait for each other.
		c, d := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
		simbed.Exec(t, c, "select pg_advisory_lock(2)")
		simbed.Exec(t, d, "select pg_advisory_lock(3)")
		first := make(chan error, 1)
		go func() {
			_, err := c.Exec(context.Background(), "select pg_advisory_lock(3)")
			first <- err
		}()
		synctest.Wait()
		simbed.Fails(t, d, "40P01", "select pg_advisory_lock(2)")
		simbed.Exec(t, d, "select pg_advisory_unlock_all()")
		require.NoError(t, <-first)
	})
}
