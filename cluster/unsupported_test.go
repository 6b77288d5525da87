package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestAbsentOnSimulator holds what becomes of features that the simulator lacks:
// each is a definite abort with 0A000 that isn't retried, outside a transaction and
// inside.
func TestAbsentOnSimulator(t *testing.T) { virtualtime.Test(t, absentOnSimulator) }

func absentOnSimulator(t *testing.T) {
	sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
	db := drivertest.OpenSim(t, sim, true)
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.Exec("create table here (id int primary key)")
	require.NoError(t, err)
	check := func(what string, err error) {
		t.Helper()
		require.ErrorContains(t, err, "0A000", what)
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), what)
		require.False(t, driver.IsRetryable(err), what)
	}
	for _, query := range []string{
		"prepare transaction 'x'",
		"create rule r as on delete to here do instead nothing", "select '((0,0),1)'::circle", "alter system set work_mem = '1MB'", "create foreign data wrapper w",
	} {
		_, err := db.Exec(query)
		check(query, err)
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec(query)
		check("in a transaction: "+query, err)
		require.NoError(t, tx.Rollback())
	}
	_, err = db.Exec("copy here from stdin")
	require.ErrorContains(t, err, "CopyFrom")
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
}
