package cluster_test

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

const readWrite = pgx.LargeObjectModeRead | pgx.LargeObjectModeWrite

// The calls of LargeObjects are statements of the transaction, with its errors and outcomes.
func TestLargeObjectErrors(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t))
		t.Cleanup(p.close)
		ctx, tx := t.Context(), begin(t, p)
		objects := tx.LargeObjects()
		oid, err := objects.Create(ctx, 0)
		require.NoError(t, err)
		object, err := objects.Open(ctx, oid, readWrite)
		require.NoError(t, err)

		for range 2 {
			savepoint, err := tx.Begin(ctx)
			require.NoError(t, err)
			_, err = objects.Open(ctx, 1, readWrite)
			require.IsType(t, new(cluster.OpError), err)
			require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
			requireSQLState(t, err, "42704")
			requireSQLState(t, object.Truncate(0), "25P02")
			require.NoError(t, savepoint.Rollback(ctx))
			require.NoError(t, object.Truncate(3), "the objects outlive an error")
			ofSavepoint := savepoint.LargeObjects()
			require.Same(t, pgx.ErrTxClosed, ofSavepoint.Unlink(ctx, oid))
		}

		expired, cancel := context.WithDeadline(ctx, time.Unix(1, 0))
		defer cancel()
		for _, over := range []context.Context{ended(), expired} {
			err = objects.Unlink(over, oid)
			require.ErrorIs(t, err, over.Err())
			require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
		}
		require.NoError(t, tx.Rollback(ctx))
		require.Same(t, pgx.ErrTxClosed, object.Close())
	})
}

func TestLargeObjectKeepsEveryByte(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	content := make([]byte, 1<<20)
	for i := range content {
		content[i] = byte(i % 251)
	}
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		t.Run(mode, func(t *testing.T) {
			p := openOurPool(t, drivertest.SharedDSN(t)+"&default_query_exec_mode="+mode)
			t.Cleanup(p.close)
			require.NoError(t, pgx.BeginFunc(t.Context(), p, func(tx pgx.Tx) error {
				objects := tx.LargeObjects()
				oid, err := objects.Create(t.Context(), 0)
				require.NoError(t, err)
				object, err := objects.Open(t.Context(), oid, readWrite)
				require.NoError(t, err)
				n, err := object.Write(content)
				require.NoError(t, err)
				require.Equal(t, len(content), n)
				_, err = object.Seek(0, io.SeekStart)
				require.NoError(t, err)
				read, err := io.ReadAll(object)
				require.NoError(t, err)
				require.True(t, bytes.Equal(content, read))
				require.NoError(t, object.Close())
				return objects.Unlink(t.Context(), oid)
			}))
		})
	}
}
