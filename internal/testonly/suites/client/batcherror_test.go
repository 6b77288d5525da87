package client_test

import (
	"database/sql/driver"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func TestBatchErrorNamesItsStatementAsPgxDoes(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, params := range []string{"errors=wrapped", "errors=pgx", "errors=unwrapped", "default_query_exec_mode=describe_exec"} {
			pool := drivertest.ClusterOf(t, drivertest.OpenShared(t, params))
			failure := func(texts []string, bad int, args ...any) pgx.ErrPreprocessingBatch {
				var b pgx.Batch
				for _, text := range texts {
					b.Queue(text)
				}
				b.QueuedQueries[bad].Arguments = args
				var found pgx.ErrPreprocessingBatch
				require.ErrorAs(t, pool.SendBatch(t.Context(), &b).Close(), &found, params)
				require.Equal(t, texts[bad], found.SQL(), params)
				return found
			}
			for bad := range 3 {
				texts := []string{"select 1", "select 2", "select 3"}
				texts[bad] = "select 1 1"
				err := failure(texts, bad)
				require.EqualError(t, err, `error preprocessing batch (prepare): ERROR: syntax error at or near "1" (SQLSTATE 42601)`)
				requireSQLState(t, err, "42601")
			}
			texts := []string{"select 1", "select $1::int"}
			require.EqualError(t, failure(texts, 1, 1, 2), "error preprocessing batch (build): mismatched param and argument count")
			err := failure(texts, 1, refusingValuer{})
			require.ErrorContains(t, err, "error preprocessing batch (build)")
			require.ErrorIs(t, err, errMine)
		}
	})
}

type refusingValuer struct{}

func (refusingValuer) Value() (driver.Value, error) { return nil, errMine }
