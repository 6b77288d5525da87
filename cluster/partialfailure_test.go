package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

// TestConcurrentIndexThatFails holds that an index built in several transactions,
// which stays behind as invalid when one of them fails, isn't reported as undone and
// isn't built a second time.
func TestConcurrentIndexThatFails(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
		for _, text := range []string{
			"drop table if exists steps cascade", "create table steps (v int)", "insert into steps values (1), (1)",
		} {
			_, err := control.Exec(text)
			require.NoError(t, err)
		}
		invalid := func(name string) (n int) {
			t.Helper()
			require.NoError(t, control.QueryRow("select count(*) from pg_index where not indisvalid and indexrelid = to_regclass($1)", name).Scan(&n))
			return n
		}
		for again := range 2 { // the second time with a cached statement
			name := fmt.Sprintf("steps_%d", again)
			_, err := db.Exec("create unique index concurrently " + name + " on steps (v)")
			requireUnknown(t, err, "23505")
			require.Equal(t, 1, invalid(name))
		}
		_, err := db.Exec("reindex index concurrently steps_0")
		requireUnknown(t, err, "23505")

		// What is refused at once has done nothing.
		for text, state := range map[string]string{
			"create index concurrently on steps (v":                           "42601",
			"set default_transaction_read_only = on; vacuum steps":            "25001",
			"alter table steps detach partition nosuch concurrently, alter v": "42601",
		} {
			_, err := db.Exec(text)
			var op *driver.OpError
			require.ErrorAs(t, err, &op, text)
			require.Equal(t, []any{state, driver.DefinitelyAborted}, []any{op.SQLState, op.Outcome}, text)
		}
		tx, err := db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("vacuum steps")
		require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "in a transaction: %v", err)
		require.NoError(t, tx.Rollback())
		drivertest.CheckIdle(t, db)
	})
}

func requireUnknown(t *testing.T, err error, state string) {
	t.Helper()
	var unknown *driver.OutcomeUnknownError
	require.ErrorAs(t, err, &unknown)
	require.Equal(t, []any{state, 1}, []any{unknown.SQLState, unknown.Attempts})
	require.ErrorContains(t, err, "what it did in those before stands")
	require.False(t, driver.IsRetryable(err))
}

// TestConcurrentIndexInDeadlock ends such a statement by 40P01, for which anything
// else is tried again: the second attempt would meet the index of the first.
func TestConcurrentIndexInDeadlock(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
	for _, text := range []string{"drop table if exists stepslock cascade", "create table stepslock (v int)"} {
		_, err := control.Exec(text)
		require.NoError(t, err)
	}
	write := func() *sql.Tx {
		tx, err := control.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		// The server looks for deadlocks in the session of the index alone.
		require.NoError(t, errorOnly(tx.Exec("set local deadlock_timeout = '5min'; insert into stepslock values (1)")))
		return tx
	}
	awaitLockWait := func(text string) {
		require.Eventually(t, func() bool {
			var waits int
			require.NoError(t, control.QueryRow("select count(*) from pg_stat_activity where query = $1 and wait_event_type = 'Lock'", text).Scan(&waits))
			return waits == 1
		}, 30*time.Second, time.Millisecond)
	}
	const build, lock = "create index concurrently stepslock_v on stepslock (v)", "lock table stepslock in share update exclusive mode"
	// The server looks only once in each wait, so the index's wait must be the one that closes the
	// cycle. The first writer holds the index back until the second waits for it.
	first := write()
	built, locked := make(chan error, 1), make(chan error, 1)
	go func() { built <- errorOnly(db.ExecContext(ctx, build)) }() // ends when the server has found the deadlock
	awaitLockWait(build)
	tx := write()
	go func() { locked <- errorOnly(tx.ExecContext(ctx, lock)) }() // ends with the index's statement
	awaitLockWait(lock)
	require.NoError(t, first.Commit())
	require.NoError(t, <-locked, "the other one was the victim")
	err := <-built
	requireUnknown(t, err, "40P01")
	var server *pgconn.PgError
	require.ErrorAs(t, err, &server)
	require.NoError(t, tx.Commit())
	var valid bool
	require.NoError(t, control.QueryRow("select indisvalid from pg_index where indexrelid = 'stepslock_v'::regclass").Scan(&valid))
	require.False(t, valid, "the index is left over")
}

// TestOtherStepsThatFail cuts statements short that wait between their steps for a
// transaction which still uses what they are about, and looks at what is left.
func TestOtherStepsThatFail(t *testing.T) {
	longtest.NeedsRealTime(t) // it polls while a statement runs
	db, control := drivertest.OpenShared(t), drivertest.OpenPgx(t)
	for _, text := range []string{
		"drop table if exists stepsof cascade", "create table stepsof (v int) partition by list (v)",
		"create table stepsof_1 partition of stepsof for values in (1)",
		"create index stepsof_i on stepsof_1 (v)",
	} {
		_, err := control.Exec(text)
		require.NoError(t, err)
	}
	reader, err := control.Begin()
	require.NoError(t, err)
	defer reader.Rollback()
	_, err = reader.Exec("select from stepsof")
	require.NoError(t, err)
	for text, left := range map[string]string{
		"drop index concurrently stepsof_i":                           "select not indisvalid from pg_index where indexrelid = 'stepsof_i'::regclass",
		"alter table stepsof detach partition stepsof_1 concurrently": "select inhdetachpending from pg_inherits where inhrelid = 'stepsof_1'::regclass",
	} {
		failed := make(chan error, 1)
		go func() { // ends when the statement is cancelled
			_, err := db.ExecContext(t.Context(), text)
			failed <- err
		}()
		require.Eventually(t, func() bool { // it waits for the reader, who is in nobody's way before
			var cancelled int
			require.NoError(t, control.QueryRow("select count(pg_cancel_backend(pid)) from pg_stat_activity where query = $1 and wait_event_type = 'Lock'", text).Scan(&cancelled))
			return cancelled == 1
		}, 30*time.Second, time.Millisecond)
		requireUnknown(t, <-failed, "57014")
		var half bool
		require.NoError(t, control.QueryRow(left).Scan(&half))
		require.True(t, half, text)
	}
}

// A procedure, a block or a VACUUM that the server refuses for what stands in the text
// has done nothing, in whatever way the text was sent; one that fails inside may have.
func TestRefusedBeforeItRan(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenShared(t, "default_query_exec_mode="+mode)
			_, err := db.Exec("create or replace procedure stepper(int) language plpgsql as 'begin commit; perform 1 / $1; end'")
			require.NoError(t, err)
			for text, want := range map[string]driver.Outcome{
				"call nosuch()": driver.DefinitelyAborted, "call stepper('a')": driver.DefinitelyAborted,
				"vacuum (nosuch) pg_class": driver.DefinitelyAborted, "do 'rubbish'": driver.DefinitelyAborted,
				"call stepper(0)": driver.CommitSent, "do 'begin commit; perform nosuch(); end'": driver.CommitSent,
			} {
				for range 2 {
					_, err := db.Exec(text)
					require.Equal(t, want, driver.OutcomeOf(err), "%s: %s: %v", mode, text, err)
				}
			}
			drivertest.CheckIdle(t, db)
		}
	})
}
