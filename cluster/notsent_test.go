package cluster_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// COPY … FROM STDIN makes the server wait for data that nobody sends: it is
// refused before it is sent, by every protocol and inside a transaction.
func TestCopyFromStdinIsRefused(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			_, err := db.Exec("drop table if exists copied cascade; create table copied (v int)")
			require.NoError(t, err)
			for _, text := range []string{"copy copied from stdin", "select 1; copy copied from stdin"} {
				_, err = db.Exec(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				_, err = db.Query(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec(text)
				require.ErrorContains(t, err, "CopyFrom", mode)
				require.NoError(t, tx.Rollback())
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

func TestUnknownHintedNodeIsNotSent(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		_, err := db.ExecContext(driver.WithNode(context.Background(), "nobody:1"), "select 1")
		require.ErrorContains(t, err, `"nobody:1"`)
		require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	})
}
