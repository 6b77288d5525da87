package collection_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestRetries(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	checkBugs(t, []bug{
		{name: "after a lost COMMIT", run: chargeAgain, kind: report.WrittenTwice, faults: 1},
		{name: "of an autocommit update", run: debitAgain, kind: report.WrittenTwice, faults: 1},
		{name: "of a text with a time in it", run: logAgain, kind: report.WrittenTwice, faults: 1},
		{name: "appends to a slice", run: appendAcrossRetry, kind: report.WrongResult, faults: 1},
		{name: "adds to a sum beside a UUID", run: sumAcrossRetry, kind: report.WrongRows, faults: 1},
		{name: "stores the id of a rolled-back row", run: storeDeadID, kind: report.WrongRows, faults: 1},
		{name: "returns the id of a rolled-back row", run: returnDeadID, kind: report.WrongResult, faults: 1},
		{name: "once in an aborted transaction", run: retryInAborted, kind: report.LostWrite, faults: 1},
		{name: "for ever in an aborted transaction", run: spinInAborted, kind: report.Hang, faults: 1, timeout: 2 * time.Second, long: true},
		{name: "forgets the last error", run: runOutOfAttempts, kind: report.LostWrite, faults: 2},
		{name: "loses the lock with the connection", run: lockAndReconnect, kind: report.LostLock, faults: 1},
	})
}

func chargeAgain(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	db, insert := stdlibDB(ctx, c), "insert into charges (cents) values (500)"
	if fixed {
		insert = "insert into charges (key, cents) values ('request 7', 500) on conflict (key) do nothing"
	}
	return nil, retryIf(anyError, func() error {
		return inTx(ctx, db, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, insert)
			return err
		})
	})
}

func debitAgain(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	again := anyError
	if fixed {
		again = conflict
	}
	return nil, retryIf(again, func() error { return exec(ctx, c.Pool(), debit) })
}

// logAgain sends a text that no other run sends.
func logAgain(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	again := anyError
	if fixed {
		again = driver.IsRetryable
	}
	return nil, retryIf(again, func() error {
		_, err := c.SQL().ExecContext(ctx, fmt.Sprintf("insert into sessions (started) values ('%s')", time.Now().Format(time.RFC3339Nano)))
		return err
	})
}

func appendAcrossRetry(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var all []int
	err := driver.RunTx(ctx, c.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
		if fixed {
			all = nil
		}
		var balance int
		if err := tx.QueryRowContext(ctx, getBalance).Scan(&balance); err != nil {
			return err
		}
		all = append(all, balance)
		_, err := tx.ExecContext(ctx, debit)
		return err
	})
	return all, err
}

// sumAcrossRetry writes its wrong sum into a text that differs in every run.
func sumAcrossRetry(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	receipt, sum := newUUID(), 0
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		if fixed {
			sum = 0
		}
		var balance int
		if err := tx.QueryRow(ctx, getBalance).Scan(&balance); err != nil {
			return err
		}
		sum += balance
		return exec(ctx, tx, addNote, fmt.Sprintf("receipt %s: %d cents", receipt, sum))
	})
}

// order inserts an order with a line. It uses the first id that it has ever got for the line
// if firstInLine is set, and as its result if firstInResult is set.
func order(ctx context.Context, c *simtest.Copy, firstInLine, firstInResult bool) (any, error) {
	var ids []int64
	pick := func(first bool) int64 {
		if first {
			return ids[0]
		}
		return ids[len(ids)-1]
	}
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		var id int64
		if err := tx.QueryRow(ctx, addOrder).Scan(&id); err != nil {
			return err
		}
		ids = append(ids, id)
		return exec(ctx, tx, addLine, pick(firstInLine))
	})
	if err != nil {
		return nil, err
	}
	return pick(firstInResult), nil
}

func storeDeadID(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return order(ctx, c, !fixed, false)
}

func returnDeadID(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return order(ctx, c, false, !fixed)
}

// retryInAborted doesn't notice that the server answers its COMMIT with ROLLBACK.
func retryInAborted(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, onConn(ctx, c, func(conn *pgx.Conn) error {
		if fixed {
			return retryIf(conflict, func() error {
				return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return exec(ctx, tx, debit) })
			})
		}
		if err := exec(ctx, conn, "begin"); err != nil {
			return err
		}
		if conflict(exec(ctx, conn, debit)) {
			_ = exec(ctx, conn, debit)
		}
		return exec(ctx, conn, "commit")
	})
}

func spinInAborted(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		for {
			err := exec(ctx, tx, debit)
			if fixed || !conflict(err) && !hasCode(err, "25P02") {
				return err
			}
			pause(ctx, 5*time.Millisecond)
		}
	})
}

func runOutOfAttempts(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var err error
	for range 2 {
		if err = exec(ctx, c.Pool(), debit); !conflict(err) {
			return nil, err
		}
	}
	if fixed {
		return nil, err
	}
	return nil, nil
}

// lockAndReconnect retries a write that is safe to repeat, but the pool's next connection
// doesn't hold the lock.
func lockAndReconnect(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if fixed {
		return nil, retryIf(anyError, func() error {
			return onConn(ctx, c, func(conn *pgx.Conn) error {
				return execAll(ctx, conn, "select pg_advisory_lock(7)", "update jobs set worker = 1")
			})
		})
	}
	db := stdlibDB(ctx, c)
	db.SetMaxOpenConns(1)
	if _, err := db.ExecContext(ctx, "select pg_advisory_lock(7)"); err != nil {
		return nil, err
	}
	defer db.ExecContext(ctx, "select pg_advisory_unlock(7)")
	return nil, retryIf(anyError, func() error {
		_, err := db.ExecContext(ctx, "update jobs set worker = 1")
		return err
	})
}
