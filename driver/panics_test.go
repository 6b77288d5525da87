package driver_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

type panicking struct{}

func (panicking) Value() (sqldriver.Value, error) { panic("valuer") }

func TestPanickingValuer(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=2")
		db.SetMaxOpenConns(2)
		for _, mode := range []string{"", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			if mode != "" {
				db = drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			}
			for range 3 {
				_, err := db.Exec("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
				_, err = db.Query("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				stmt, err := db.Prepare("select $1::text")
				require.NoError(t, err)
				_, err = stmt.Query(panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.NoError(t, stmt.Close())
				tx, err := db.Begin()
				require.NoError(t, err)
				_, err = tx.Exec("select $1::text", panicking{})
				require.ErrorContains(t, err, "valuer", mode)
				require.NoError(t, tx.Rollback())
			}
			drivertest.CheckIdle(t, db)
		}
	})
}

// explosive is a context that panics when it is asked by the driver, and not by
// database/sql, while it is armed.
type explosive struct {
	context.Context
	armed *bool
}

func (e explosive) Done() <-chan struct{} {
	if *e.armed && bytes.Contains(debug.Stack(), []byte("pgconn")) {
		panic("context")
	}
	return e.Context.Done()
}

// Panics in code of the application come back as errors, or go on, or are logged
// (those of a listener), and leave neither a lease nor a handle behind: where database/sql doesn't guard itself
// (BeginTx, Commit, Ping, Query) a panic that gets through would.
func TestPanicsOfTheApplication(t *testing.T) {
	drivertest.SharedDSN(t)
	drivertest.CheckGoroutines(t)
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=2")
		db.SetMaxOpenConns(2)
		var panicked *cluster.PanicError
		for range 4 {
			armed := false
			ctx, cancel := context.WithCancel(context.Background())
			tx, err := db.BeginTx(explosive{ctx, &armed}, nil)
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			armed = true
			err = tx.Commit()
			require.ErrorAs(t, err, &panicked)
			require.ErrorContains(t, err, "committing")
			_, err = db.QueryContext(explosive{ctx, &armed}, "select 1")
			require.ErrorAs(t, err, &panicked)
			_, err = db.ExecContext(explosive{ctx, &armed}, "select 1")
			require.ErrorAs(t, err, &panicked)
			cancel()
			drivertest.CheckIdle(t, db)
		}
		config, err := driver.ParseConfig(drivertest.Patient(drivertest.SharedDSN(t)))
		require.NoError(t, err)
		config.Events.Picked = func(string) { panic("listener") }
		listening := sql.OpenDB(driver.NewConnector(config))
		defer listening.Close()
		listening.SetMaxOpenConns(2)
		for range 4 {
			require.NoError(t, listening.Ping(), "a listener's panic is nobody else's")
			var one int
			require.NoError(t, listening.QueryRow("select 1").Scan(&one))
			_, err = listening.Exec("select 1")
			require.NoError(t, err)
			drivertest.CheckIdle(t, listening)
		}
		require.NoError(t, db.Close())
	})
}
