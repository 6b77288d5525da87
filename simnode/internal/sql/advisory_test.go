package sql_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simtest"
)

func TestAdvisoryLocksAreTheClusters(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, c := simtest.Trio(t, simnode.Config{InMemory: true})
		free := func(conn *pgx.Conn, want string) {
			t.Helper()
			require.Equal(t, want, simtest.Value(t, conn, "select pg_try_advisory_xact_lock(7)"))
		}
		simtest.Exec(t, a, "select pg_advisory_lock(7)")
		simtest.Exec(t, a, "select pg_advisory_lock(7)")
		free(a, "t")
		free(b, "f")
		free(c, "f")
		require.Equal(t, "t", simtest.Value(t, b, "select pg_try_advisory_xact_lock(0, 7)"), "two integers are another lock")
		require.Equal(t, "t", simtest.Value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "f")
		require.Equal(t, "t", simtest.Value(t, a, "select pg_advisory_unlock(7)"))
		require.Equal(t, "f", simtest.Value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "t")

		// Of a transaction, back to a savepoint, and to its end.
		simtest.Exec(t, a, "begin")
		simtest.Exec(t, a, "savepoint one")
		simtest.Exec(t, a, "select pg_advisory_xact_lock(7)")
		free(b, "f")
		simtest.Exec(t, a, "rollback to one")
		free(b, "t")
		simtest.Exec(t, a, "select pg_advisory_xact_lock_shared(7)")
		free(b, "f")
		require.Equal(t, "t", simtest.Value(t, b, "select pg_try_advisory_lock_shared(7)"))
		simtest.Exec(t, a, "commit")
		free(c, "f")

		// Of a session, and of a node.
		require.NoError(t, b.Close(context.Background()))
		synctest.Wait()
		free(c, "t")
		simtest.Exec(t, a, "select pg_advisory_lock(7)")
		free(c, "f")
		undo := sim.Node(1).Kill()
		simtest.Exec(t, c, "select pg_advisory_lock(7)")
		undo()
		simtest.Ready(t, sim)
		free(simtest.Connect(t, sim, 1), "f")
		simtest.Exec(t, c, "discard all")
		free(simtest.Connect(t, sim, 1), "t")
	})
}

func TestAdvisoryLockWaits(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, _ := simtest.Trio(t, simnode.Config{InMemory: true})
		simtest.Exec(t, a, "create table steps(n int)")
		// The one who gets the lock sees what the others did under it.
		var all sync.WaitGroup
		for i := range 9 {
			conn := simtest.Connect(t, sim, 1+i%3)
			all.Go(func() {
				for range 3 {
					simtest.Exec(t, conn, "select pg_advisory_lock(1)")
					simtest.Exec(t, conn, "insert into steps select count(*) from steps")
					simtest.Exec(t, conn, "select pg_advisory_unlock(1)")
				}
			})
		}
		all.Wait()
		require.Equal(t, "27|351", simtest.Value(t, a, "select count(distinct n) || '|' || sum(n) from steps"))

		simtest.Exec(t, a, "select pg_advisory_lock(1)")
		simtest.Exec(t, b, "set lock_timeout = 100")
		require.Equal(t, "canceling statement due to lock timeout", simtest.Fails(t, b, "55P03", "select pg_advisory_lock(1)").Message)
		simtest.Exec(t, b, "reset lock_timeout")
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := b.Exec(ctx, "select pg_advisory_lock(1)")
		require.Error(t, err)
		require.Less(t, time.Since(began), 2*time.Second)

		// Two sessions of one node that wait for each other.
		c, d := simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 1)
		simtest.Exec(t, c, "select pg_advisory_lock(2)")
		simtest.Exec(t, d, "select pg_advisory_lock(3)")
		first := make(chan error, 1)
		go func() {
			_, err := c.Exec(context.Background(), "select pg_advisory_lock(3)")
			first <- err
		}()
		synctest.Wait()
		simtest.Fails(t, d, "40P01", "select pg_advisory_lock(2)")
		simtest.Exec(t, d, "select pg_advisory_unlock_all()")
		require.NoError(t, <-first)
	})
}
