package client_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

const insertChained = "insert into chained values ($1)"

func commitBy(t *testing.T, on beginner, commitQuery string, id int) {
	t.Helper()
	tx, err := on.BeginTx(t.Context(), pgx.TxOptions{CommitQuery: commitQuery})
	require.NoError(t, err)
	mustExec(t, tx, insertChained, id)
	require.NoError(t, tx.Commit(t.Context()))
}

func TestCommitQueryMayLeaveATransactionOpen(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		pools := map[string]*anyPool{"pgxpool": openPgxpool(t, dsn), "cluster": openOurPool(t, dsn), "fenced": openOurPool(t, dsn+xidFence)}
		for _, p := range pools {
			defer p.close()
		}
		for name, p := range pools {
			for _, chain := range []string{"commit and chain", "commit; begin"} {
				mustExec(t, p, "drop table if exists chained; create table chained (id int)")
				p.withConn(t, func(c poolConn) {
					commitBy(t, c, chain, 1)
					mustExec(t, c, insertChained, -1)
					mustExec(t, c, "rollback")

					commitBy(t, c, chain, 2)
					commitBy(t, c, chain, 3) // Begin continues the open transaction
					mustExec(t, c, insertChained, -2)
					require.NoError(t, begin(t, c).Rollback(t.Context()))

					commitBy(t, c, chain, 4)
					mustExec(t, c, insertChained, 5)
					require.NoError(t, begin(t, c).Commit(t.Context()))

					tx, err := c.BeginTx(t.Context(), pgx.TxOptions{CommitQuery: "commit and chain"})
					require.NoError(t, err)
					require.Error(t, errorOnly(tx.Exec(t.Context(), "select 1/0")))
					require.ErrorIs(t, tx.Commit(t.Context()), pgx.ErrTxCommitRollback)
					mustExec(t, c, insertChained, -3)
					mustExec(t, c, "rollback")

					commitBy(t, c, chain, 6)
				})
				commitBy(t, p, chain, 7)
				require.Equal(t, []int{1, 2, 3, 4, 5, 6, 7}, scanned[[]int](t, p, "select array_agg(id order by id) from chained"), "%s: %s", name, chain)
			}
		}
	})
}

// pgx has no RunTx, and commits nothing if CommitQuery doesn't.
func TestCommitQueryLosesNoWork(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		pool := drivertest.ClusterOf(t, drivertest.OpenShared(t))
		mustExec(t, pool, "drop table if exists chained; create table chained (id int)")
		require.NoError(t, pool.AcquireFunc(t.Context(), func(c *cluster.Conn) error {
			commitBy(t, c, "commit and chain", 1)
			mustExec(t, c, insertChained, 2)
			err := c.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, insertChained, 3)) })
			commitBy(t, c, "set constraints all immediate", 4)
			return err
		}))
		require.Equal(t, []int{1, 2, 3, 4}, scanned[[]int](t, pool, "select array_agg(id order by id) from chained"))
	})
}
