package collection_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var onDSQL = simtest.Explorer{Schema: simtest.Files(os.DirFS("testdata"), "dsql.sql"), Stubs: payments, Options: []simtest.Option{simtest.OnDSQL()}}

func TestDSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	checkBugs(t, []bug{
		{name: "a COMMIT isn't retried", run: transferOnce, with: onDSQL, kind: report.NotRetried, faults: 1},
		{name: "write skew without SERIALIZABLE", run: leaveShift, with: onDSQL, copies: 2, kind: report.WriteSkew, switches: 1},
		{name: "FOR UPDATE of a missing row", run: bookRoom, with: onDSQL, copies: 2, kind: report.Duplicate, switches: 1},
		{name: "a call in a retried transaction", run: payInTransaction, with: onDSQL, kind: report.WrittenTwice, faults: 1},
		{name: "XX000 at a COMMIT is retried", run: orderUntilAvailable, with: onDSQL, kind: report.WrittenTwice, faults: 1},
	})
}

func TestCorrectOnDSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, programs := range map[string][]simtest.Func{
		"RunTx":                  copies(2, transferByRunTx),
		"a read without a retry": {sumBalances, transferByRunTx},
		"a write after a read":   copies(2, depositWithoutLock),
		"a unique key":           copies(2, orderOnce),
		"a call after its claim": copies(2, claimThenPay),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			findsNothing(t, onDSQL, programs...)
		})
	}
}

func transferOnce(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryIf(func(err error) bool { return fixed && conflict(err) }, func() error {
		return pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error { return execAll(ctx, tx, debit, credit) })
	})
}

func leaveShift(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		present, err := tx.Exec(ctx, "select id from doctors where on_call"+suffix(fixed, "for update"))
		if err != nil || present.RowsAffected() < 2 {
			return err
		}
		return exec(ctx, tx, "update doctors set on_call = false where id = $1", c.Number)
	})
}

func bookRoom(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		if fixed {
			if err := exec(ctx, tx, "select from rooms where id = 1 for update"); err != nil {
				return err
			}
		}
		taken, err := tx.Exec(ctx, "select from bookings where room = 1 and day = '2030-01-02' for update")
		if err != nil || taken.RowsAffected() > 0 {
			return err
		}
		return exec(ctx, tx, "insert into bookings (room, day) values (1, '2030-01-02')")
	})
}

func orderUntilAvailable(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryIf(func(err error) bool { return conflict(err) || hasCode(err, "XX000") }, func() error {
		return exec(ctx, c.Pool(), "insert into orders (key, item) values (nullif($1, ''), 'tea') on conflict do nothing", keyIf(fixed))
	})
}

func transferByRunTx(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, driver.RunTx(ctx, c.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, debit); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, credit)
		return err
	})
}

// sumBalances can't lose a conflict.
func sumBalances(ctx context.Context, c *simtest.Copy) (any, error) {
	var first, second int
	err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		return errors.Join(tx.QueryRow(ctx, getBalance).Scan(&first), tx.QueryRow(ctx, "select balance from accounts where id = 2").Scan(&second))
	})
	return first + second, err
}

// depositWithoutLock would lose an update at PostgreSQL's default level.
func depositWithoutLock(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error { return deposit(ctx, tx, getBalance) })
}

func orderOnce(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		return exec(ctx, tx, "insert into orders (key, item) values ('cart 7', 'tea') on conflict do nothing")
	})
}

func claimThenPay(ctx context.Context, c *simtest.Copy) (any, error) {
	claimed := false
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, "update bills set paid = true where id = 1 and not paid")
		claimed = tag.RowsAffected() == 1
		return err
	})
	if err != nil || !claimed {
		return nil, err
	}
	return nil, pay(ctx, c, "")
}

// On PostgreSQL the second copy would wait for the lock, and then find the bill paid.
func TestOnDSQLALockDoesNotGuardACall(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	with := onDSQL
	with.Replay = "v1.a1b3"
	r := with.Report(t, copies(2, func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
			due, err := tx.Exec(ctx, "select from bills where not paid for update skip locked")
			if err != nil || due.RowsAffected() == 0 {
				return err
			}
			return errors.Join(pay(ctx, c, ""), exec(ctx, tx, "update bills set paid = true"))
		})
	})...)
	require.NotNil(t, r.Finding, r)
	require.Equal(t, report.WrittenTwice, r.Finding.Kind, r)
	require.Contains(t, r.Finding.Text, "nothing waits for a lock")
	require.NotContains(t, r.Finding.Mend, "FOR UPDATE")
}

func TestOnDSQLEachOrderOfSnapshotsAndCommitsIsTried(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	var seen sync.Map
	// observe reads before its transaction and in it, and notes whether its commit has lost.
	observe := func(ctx context.Context, c *simtest.Copy) (any, error) {
		var before, within int
		if err := c.Pool().QueryRow(ctx, getBalance).Scan(&before); err != nil {
			return nil, err
		}
		return nil, retryIf(conflict, func() error {
			err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error { return tx.QueryRow(ctx, getBalance+" for update").Scan(&within) })
			var now int
			if (err == nil || conflict(err)) && c.Pool().QueryRow(ctx, getBalance).Scan(&now) == nil {
				seen.Store(fmt.Sprint(before, within, now, err == nil), true)
			}
			return err
		})
	}
	with := onDSQL
	with.Budget = explore.Budget{Runs: 60}
	require.Nil(t, with.Report(t, observe, transferByRunTx).Finding)
	for _, order := range []string{"100 100 100 true", "100 100 90 true", "100 100 90 false", "100 90 90 true", "90 90 90 true"} {
		_, ok := seen.Load(order)
		require.True(t, ok, order)
	}
}
