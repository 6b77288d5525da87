package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

func TestConflictAfterRowsInAUsedSession(t *testing.T) {
	drivertest.InVirtualTime(t, nil, func(t *testing.T, _ *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOnly(db.Exec("create table t (id int primary key, n int); insert into t values (1, 0)")))
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { // ends with its updates
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				conn, err := db.Conn(ctx)
				if !assert.NoError(t, err) {
					return
				}
				defer conn.Close()
				assert.NoError(t, errorOnly(conn.ExecContext(ctx, "select 1")))
				for range 10 {
					assert.NoError(t, conn.QueryRowContext(ctx, "update t set n = n + 1 where id = 1 returning n").Scan(new(int)))
				}
			})
		}
		all.Wait()
		var n int
		require.NoError(t, db.QueryRow("select n from t").Scan(&n))
		require.Equal(t, 80, n)
	})
}

// Another attempt would wait again, because the victim still holds its session's lock.
func TestDeadlockOfSessionLocksIsReported(t *testing.T) {
	longtest.NeedsRealTime(t) // its statements wait for each other
	t.Parallel()
	db := drivertest.OpenDSN(t, pgtest.Start(t, pgtest.Options{Settings: map[string]string{"deadlock_timeout": "50ms"}}).DSN())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var conns [2]*sql.Conn
	for i := range conns {
		var err error
		conns[i], err = db.Conn(ctx)
		require.NoError(t, err)
		require.NoError(t, errorOnly(conns[i].ExecContext(ctx, "select pg_advisory_lock($1)", i)))
	}
	var errs [2]error
	var all sync.WaitGroup
	for i, conn := range conns {
		all.Go(func() { // ends when one of the two has given up
			defer conn.Close()
			_, errs[i] = conn.ExecContext(ctx, "select pg_advisory_lock($1)", 1-i)
		})
	}
	all.Wait()
	require.Contains(t, errs, nil)
	require.ErrorContains(t, errors.Join(errs[:]...), "40P01")
}
