package simnode_test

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
)

func TestAdvisoryLocksAreTheClusters(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, c := trio(t, simnode.Config{InMemory: true})
		free := func(conn *pgx.Conn, want string) {
			t.Helper()
			require.Equal(t, want, value(t, conn, "select pg_try_advisory_xact_lock(7)"))
		}
		exec(t, a, "select pg_advisory_lock(7)")
		exec(t, a, "select pg_advisory_lock(7)")
		free(a, "t")
		free(b, "f")
		free(c, "f")
		require.Equal(t, "t", value(t, b, "select pg_try_advisory_xact_lock(0, 7)"), "two integers are another lock")
		require.Equal(t, "t", value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "f")
		require.Equal(t, "t", value(t, a, "select pg_advisory_unlock(7)"))
		require.Equal(t, "f", value(t, a, "select pg_advisory_unlock(7)"))
		free(b, "t")

		// Of a transaction, back to a savepoint, and to its end.
		exec(t, a, "begin")
		exec(t, a, "savepoint one")
		exec(t, a, "select pg_advisory_xact_lock(7)")
		free(b, "f")
		exec(t, a, "rollback to one")
		free(b, "t")
		exec(t, a, "select pg_advisory_xact_lock_shared(7)")
		free(b, "f")
		require.Equal(t, "t", value(t, b, "select pg_try_advisory_lock_shared(7)"))
		exec(t, a, "commit")
		free(c, "f")

		// Of a session, and of a node.
		require.NoError(t, b.Close(context.Background()))
		synctest.Wait()
		free(c, "t")
		exec(t, a, "select pg_advisory_lock(7)")
		free(c, "f")
		undo := sim.Node(1).Kill()
		exec(t, c, "select pg_advisory_lock(7)")
		undo()
		ready(t, sim)
		free(connect(t, sim, 1), "f")
		exec(t, c, "discard all")
		free(connect(t, sim, 1), "t")
	})
}

func TestAdvisoryLockWaits(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim, a, b, _ := trio(t, simnode.Config{InMemory: true})
		exec(t, a, "create table steps(n int)")
		// The one who gets the lock sees what the others did under it.
		var all sync.WaitGroup
		for i := range 9 {
			conn := connect(t, sim, 1+i%3)
			all.Go(func() {
				for range 3 {
					exec(t, conn, "select pg_advisory_lock(1)")
					exec(t, conn, "insert into steps select count(*) from steps")
					exec(t, conn, "select pg_advisory_unlock(1)")
				}
			})
		}
		all.Wait()
		require.Equal(t, "27|351", value(t, a, "select count(distinct n) || '|' || sum(n) from steps"))

		exec(t, a, "select pg_advisory_lock(1)")
		exec(t, b, "set lock_timeout = 100")
		require.Equal(t, "canceling statement due to lock timeout", fails(t, b, "55P03", "select pg_advisory_lock(1)").Message)
		exec(t, b, "reset lock_timeout")
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := b.Exec(ctx, "select pg_advisory_lock(1)")
		require.Error(t, err)
		require.Less(t, time.Since(began), 2*time.Second)

		// Two sessions of one node that wait for each other.
		c, d := connect(t, sim, 1), connect(t, sim, 1)
		exec(t, c, "select pg_advisory_lock(2)")
		exec(t, d, "select pg_advisory_lock(3)")
		first := make(chan error, 1)
		go func() {
			_, err := c.Exec(context.Background(), "select pg_advisory_lock(3)")
			first <- err
		}()
		synctest.Wait()
		fails(t, d, "40P01", "select pg_advisory_lock(2)")
		exec(t, d, "select pg_advisory_unlock_all()")
		require.NoError(t, <-first)
	})
}
