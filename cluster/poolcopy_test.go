package cluster_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
)

// The source may be a query on another database.
func TestErrorOfCopySourceIsNotTheNodes(t *testing.T) {
	for _, code := range []string{"XXA00", "40003", "40001", "57P01", "25006"} {
		t.Run(code, func(t *testing.T) {
			onRig(t, "", func(t *testing.T, r *rig) {
				foreign := &pgconn.PgError{Severity: "ERROR", Code: code}
				_, err := r.CopyFrom(r.ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromFunc(func() ([]any, error) { return nil, foreign }))
				require.ErrorIs(t, err, foreign)
				require.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
				require.Same(t, r.node, r.served(t, func() { require.NoError(t, r.writeTwo("Exec")) }))
				require.False(t, cluster.IsRetryable(err))
			})
		})
	}
}

func TestCopySourceFindsItsTransactionBusy(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		tx := begin(t, r)
		var inner error
		n, err := tx.CopyFrom(r.ctx, pgx.Identifier{"items"}, []string{"id"}, pgx.CopyFromSlice(1, func(int) ([]any, error) {
			_, inner = tx.Exec(r.ctx, insertItem, 2)
			return []any{1}, nil
		}))
		require.NoError(t, err)
		require.NoError(t, tx.Commit(r.ctx))
		require.EqualValues(t, 1, n)
		require.Equal(t, cluster.NotSent, cluster.OutcomeOf(inner))
		requireItems(t, r, 1)
	})
}
