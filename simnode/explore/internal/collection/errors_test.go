package collection_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestErrors(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	checkBugs(t, []bug{
		{name: "of a write is swallowed", run: swallowWrite, kind: report.LostWrite, faults: 1},
		{name: "of BEGIN is swallowed", run: swallowBegin, kind: report.LostWrite, faults: 1},
		{name: "of COMMIT is swallowed", run: deferCommit, kind: report.LostWrite, faults: 1},
		{name: "of the rows is ignored in a list", run: listSome, kind: report.PartialResult, faults: 1},
		{name: "of the rows is ignored in a sum", run: sumSome, kind: report.PartialResult, faults: 1},
		{name: "is taken for no rows", run: errorAsZero, kind: report.WrongResult, faults: 1},
		{name: "resets a time of the initial data", run: resetSince, kind: report.WrongRows, faults: 1},
		{name: "is compensated although the write took effect", run: refund, kind: report.WrongAfterError, faults: 1},
		{name: "is checked too late", run: useNilRows, kind: report.Panic, faults: 1},
	})
}

func TestTransactions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	checkBugs(t, []bug{
		{name: "forgotten COMMIT", run: forgetCommit, kind: report.OpenTransaction},
		{name: "forgotten rollback", run: forgetRollback, kind: report.OpenTransaction, faults: 1, long: true},
		{name: "waits for its own row lock", run: writeBesideTx, kind: report.Hang, timeout: 2 * time.Second, long: true},
		{name: "waits for its own connection", run: logBesideTx, kind: report.Hang, faults: 1, timeout: 2 * time.Second, long: true},
		{name: "two writes outside one", run: transferInSteps, kind: report.HalfDone, faults: 1, with: simtest.Explorer{AllOrNothing: true}, needsOption: true},
		{name: "credits a missing account", run: creditMissing, kind: report.Invariant, with: simtest.Explorer{Invariant: moneyIsKept}, needsOption: true},
	})
}

func TestStaleReads(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	checkBugs(t, []bug{
		{name: "on another connection, then a write", run: copyStale, kind: report.StaleRead, faults: 1},
		{name: "in the result", run: returnStale, kind: report.StaleRead, faults: 1, with: simtest.Explorer{Lag: true}, needsOption: true},
	})
}

func swallowWrite(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if _, err := c.SQL().ExecContext(ctx, "insert into charges (cents) values (500)"); err != nil && fixed {
		return nil, err
	}
	return "charged", nil
}

func swallowBegin(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	tx, err := c.Pool().Begin(ctx)
	if err != nil && fixed {
		return nil, err
	} else if err != nil {
		return nil, nil
	}
	defer tx.Rollback(ctx)
	if err := exec(ctx, tx, debit); err != nil {
		return nil, err
	}
	return nil, tx.Commit(ctx)
}

func deferCommit(ctx context.Context, c *simtest.Copy, fixed bool) (_ any, err error) {
	tx, err := stdlibDB(ctx, c).BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback()
		} else if failure := tx.Commit(); fixed {
			err = failure
		}
	}()
	_, err = tx.ExecContext(ctx, debit)
	return nil, err
}

func listSome(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	rows, err := stdlibDB(ctx, c).QueryContext(ctx, balances)
	if err != nil {
		return nil, err
	}
	all, err := scanInts(rows)
	if err == nil && fixed {
		err = rows.Err()
	}
	return all, err
}

// scanInts reads and closes rows. The caller must check rows.Err.
func scanInts(rows *sql.Rows) (all []int, err error) {
	defer rows.Close()
	for rows.Next() {
		var n int
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, nil
}

func sumSome(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	rows, err := c.Pool().Query(ctx, balances)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	sum := 0
	for rows.Next() {
		var balance int
		if err := rows.Scan(&balance); err != nil {
			return nil, err
		}
		sum += balance
	}
	if err := rows.Err(); err != nil && fixed {
		return nil, err
	}
	return nil, exec(ctx, c.Pool(), "insert into charges (cents) values ($1)", sum)
}

func errorAsZero(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var balance int
	err := stdlibDB(ctx, c).QueryRowContext(ctx, getBalance).Scan(&balance)
	if fixed && err != nil && !errors.Is(err, sql.ErrNoRows) {
		return nil, err
	}
	return balance, nil
}

// resetSince writes a time into a column in which other times vary from run to run.
func resetSince(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	since := time.Now()
	if err := c.Pool().QueryRow(ctx, "select since from customers where id = 1").Scan(&since); err != nil && fixed {
		return nil, err
	}
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		if err := exec(ctx, tx, "update customers set email = 'ann@example.org', since = $1 where id = 1", since); err != nil {
			return err
		}
		return exec(ctx, tx, "insert into customers (email, since) values ('bob@example.org', $1)", time.Now())
	})
}

func refund(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if fixed {
		return transferInSteps(ctx, c, true)
	}
	if err := exec(ctx, c.Pool(), debit); err != nil {
		return nil, err
	}
	if err := exec(ctx, c.Pool(), credit); err != nil {
		return nil, errors.Join(err, exec(ctx, c.Pool(), "update accounts set balance = balance + 10 where id = 1"))
	}
	return nil, nil
}

func useNilRows(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	rows, err := stdlibDB(ctx, c).QueryContext(ctx, balances)
	if err != nil && fixed {
		return nil, err
	}
	all, failure := scanInts(rows)
	return all, errors.Join(err, failure, rows.Err())
}

func forgetCommit(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	tx, err := c.SQL().BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	if _, err := tx.ExecContext(ctx, debit); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}
	if fixed {
		return nil, tx.Commit()
	}
	return nil, nil
}

func forgetRollback(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	tx, err := c.Pool().Begin(ctx)
	if err != nil {
		return nil, err
	}
	if fixed {
		defer tx.Rollback(ctx)
	}
	if err := execAll(ctx, tx, debit, credit); err != nil {
		return nil, err
	}
	return nil, tx.Commit(ctx)
}

func writeBesideTx(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		var on execer = c.Pool()
		if fixed {
			on = tx
		}
		if err := exec(ctx, tx, debit); err != nil {
			return err
		}
		return exec(ctx, on, "update accounts set version = version + 1 where id = 1")
	})
}

// logBesideTx reads what it needs for its error while the transaction has the only connection.
func logBesideTx(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	db := stdlibDB(ctx, c)
	db.SetMaxOpenConns(1)
	return nil, inTx(ctx, db, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, debit)
		if err == nil {
			return nil
		}
		if fixed {
			_ = tx.Rollback()
		}
		var balance int
		_ = db.QueryRowContext(ctx, getBalance).Scan(&balance)
		return fmt.Errorf("debit at a balance of %d: %w", balance, err)
	})
}

func transferInSteps(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if fixed {
		return nil, retryTx(ctx, c, func(tx pgx.Tx) error { return execAll(ctx, tx, debit, credit) })
	}
	return nil, execAll(ctx, c.Pool(), debit, credit)
}

func creditMissing(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, "update accounts set balance = balance + 10 where id = 9")
		if err != nil || fixed && tag.RowsAffected() == 0 {
			return err
		}
		return exec(ctx, tx, debit)
	})
}

func moneyIsKept(ctx context.Context, c *simtest.Copy) error {
	var sum int
	if err := c.Pool().QueryRow(ctx, "select sum(balance) from accounts").Scan(&sum); err != nil || sum == 300 {
		return err
	}
	return fmt.Errorf("the accounts hold %d, not 300", sum)
}

func copyStale(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, onConn(ctx, c, func(writer *pgx.Conn) error {
		var balance int
		if err := writer.QueryRow(ctx, debit+" returning balance").Scan(&balance); err != nil {
			return err
		}
		if !fixed {
			if err := c.Pool().QueryRow(ctx, getBalance).Scan(&balance); err != nil {
				return err
			}
		}
		return exec(ctx, writer, addNote, fmt.Sprint("the balance is ", balance))
	})
}

func returnStale(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var balance int
	err := c.Pool().QueryRow(ctx, debit+" returning balance").Scan(&balance)
	if err == nil && !fixed {
		err = c.Pool().QueryRow(ctx, getBalance).Scan(&balance)
	}
	return balance, err
}
