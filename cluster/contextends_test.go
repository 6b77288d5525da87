package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// failOnBrokenNode fails the test if broken connections count against a node before stop is called. The next
// probe would hide that from a later look at the node.
func failOnBrokenNode(t *testing.T, db *sql.DB) (stop func()) {
	var blamed atomic.Bool
	remove := drivertest.ClusterOf(t, db).Listen(cluster.EventListener{StateChanged: func(_ string, _ health.State, why health.Reason) {
		if why == health.ReasonReset || why == health.ReasonBreaker {
			blamed.Store(true)
		}
	}})
	return func() {
		remove()
		require.False(t, blamed.Load(), "a caller's deadline is no fault of the node")
	}
}

// The context may end while an operation waits for any of these; it comes back
// within the deadline, with the context's error, and nothing is left.
func TestContextEndsAtEveryWait(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	db := drivertest.OpenShared(t, "max_conns_per_node=1", "min_idle=1", "acquire_timeout=1m")
	defer failOnBrokenNode(t, db)()
	background := context.Background()
	_, err := db.Exec("drop table if exists awaited cascade; create table awaited (id int primary key); insert into awaited values (1)")
	require.NoError(t, err)
	holder, err := drivertest.OpenPgx(t).Begin()
	require.NoError(t, err)
	_, err = holder.Exec("select * from awaited for update")
	require.NoError(t, err)
	busy := func(t *testing.T) { // takes the only connection
		conn, err := db.Conn(background)
		require.NoError(t, err)
		_, err = conn.ExecContext(background, "select 1")
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, conn.Close()) })
	}
	for name, use := range map[string]func(t *testing.T, ctx context.Context) error{
		"a connection": func(t *testing.T, ctx context.Context) error {
			busy(t)
			_, err := db.ExecContext(ctx, "select 1")
			return err
		},
		"a connection, for a ping": func(t *testing.T, ctx context.Context) error {
			busy(t)
			return db.PingContext(ctx)
		},
		"an answer": func(t *testing.T, ctx context.Context) error {
			_, err := db.ExecContext(ctx, "delete from awaited where id = $1", 1)
			return err
		},
		"an answer by the simple protocol": func(t *testing.T, ctx context.Context) error {
			_, err := db.ExecContext(ctx, "select 1; delete from awaited")
			return err
		},
		"rows": func(t *testing.T, ctx context.Context) error {
			rows, err := db.QueryContext(ctx, "select g, pg_sleep(case when g > 500 then 30 else 0 end) from generate_series(1, 1000) g")
			if err != nil {
				return err
			}
			defer rows.Close()
			for rows.Next() {
			}
			return rows.Err()
		},
		"the first statement of a transaction": func(t *testing.T, ctx context.Context) error {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			_, err = tx.ExecContext(ctx, "delete from awaited")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(background, 60*time.Millisecond)
			defer cancel()
			began := time.Now()
			err := use(t, ctx)
			require.Less(t, time.Since(began), 20*time.Second)
			require.ErrorIs(t, err, context.DeadlineExceeded, fmt.Sprint(err))
		})
		drivertest.CheckIdle(t, db)
	}
	require.NoError(t, holder.Rollback())

	// A conflict that never ends is tried again until the next wait would pass
	// the deadline, and then reported as what it is.
	_, err = db.Exec(`create or replace function always() returns trigger language plpgsql as
		$$ begin raise exception 'again' using errcode = '40001'; end $$;
		create trigger always before insert on awaited for each row execute function always()`)
	require.NoError(t, err)
	var op *driver.OpError
	for limit := 400 * time.Millisecond; limit < 20*time.Second; limit *= 2 {
		ctx, cancel := context.WithTimeout(background, limit)
		began := time.Now()
		_, err = db.ExecContext(ctx, "insert into awaited values (2)")
		cancel()
		require.Less(t, time.Since(began), 20*time.Second)
		var unknown *driver.OutcomeUnknownError
		if errors.As(err, &op) && op.Attempts > 2 && op.SQLState == "40001" && !errors.As(err, &unknown) {
			break
		}
		// On a slow machine the deadline may pass while an attempt is under way, and
		// is too short for several.
	}
	require.ErrorAs(t, err, &op)
	require.Equal(t, "40001", op.SQLState)
	require.Equal(t, driver.DefinitelyAborted, op.Outcome)
	require.Greater(t, op.Attempts, 2)
	var n int
	require.NoError(t, db.QueryRow("select count(*) from awaited").Scan(&n))
	drivertest.RequireNoFault(t, db)
}

// A call returns at its deadline, and the node stays up however many deadlines pass.
func TestDeadlineIsNoFaultOfTheNode(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const timeout = 60 * time.Millisecond
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		db := drivertest.OpenWith(t, sim.DSN(), func(c *driver.Config) { c.DialFunc = sim.Dial })
		require.NoError(t, db.Ping())
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			_, err := db.ExecContext(ctx, "select pg_sleep(1)")
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, timeout, time.Since(began))
			require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
		}
	})
}
