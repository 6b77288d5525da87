package simtest_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// addItem is a function of a program that has moved to anywriter's pool. It counts its attempts.
func addItem(ctx context.Context, pool *pgxpool.Pool) (node, attempts int, err error) {
	err = pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
		attempts++
		return tx.QueryRow(ctx, "insert into items(n) values (1) returning current_setting('simnode.node_id')::int").Scan(&node)
	})
	return node, attempts, err
}

func TestClusterPoolUsesAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, nodes := simtest.New(t, items), map[int]bool{}
		require.Same(t, db.ClusterPool(), db.ClusterPool())
		for i := 0; len(nodes) < 3; i++ {
			require.Less(t, i, 1000, "only nodes %v get transactions", nodes)
			node, _, err := addItem(t.Context(), db.ClusterPool())
			require.NoError(t, err)
			nodes[node] = true
		}
	})
}

func TestClusterPoolMeetsFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, attempts, err := addItem(t.Context(), simtest.New(t, items, simtest.FailFirstAttempts(true)).ClusterPool())
		require.NoError(t, err)
		require.Equal(t, 2, attempts)
	})
}

func TestAConnectionOfClusterPoolMustBeReleased(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var conn *pgxpool.Conn
	inner := runInner(t, func(t testing.TB) {
		var err error
		conn, err = simtest.New(t, items).ClusterPool().Acquire(context.Background())
		require.NoError(t, err)
	})
	conn.Release()
	require.True(t, inner.failed)
	require.Contains(t, inner.log.String(), "a connection of ClusterPool was never released")
}

func TestExploreWithClusterPool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	add := func(ctx context.Context, c *simtest.Copy) (any, error) {
		_, _, err := addItem(ctx, c.ClusterPool())
		return nil, err
	}
	r := simtest.Explorer{Schema: items}.Report(t, add)
	require.Nil(t, r.Finding, r.String())

	r = simtest.Explorer{Schema: items}.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		if _, err := add(ctx, c); err != nil {
			return add(ctx, c)
		}
		return nil, nil
	})
	require.Equal(t, report.WrittenTwice, r.Finding.Kind)
}
