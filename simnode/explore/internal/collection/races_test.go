package collection_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestRaces(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	noContention := simtest.Explorer{NoContention: true}
	checkBugs(t, []bug{
		{name: "lost update", run: readThenWrite, copies: 2, kind: report.LostUpdate, switches: 1},
		{name: "lost update of a copy that starts late", run: startLate, copies: 2, kind: report.LostUpdate, switches: 1, long: true},
		{name: "lost update after a conflict", run: retryWithOldValue, copies: 2, kind: report.LostUpdate, faults: 1, switches: 1, long: true},
		{name: "polled lock is released before COMMIT", run: unlockEarly, copies: 2, kind: report.LostUpdate, switches: 1, long: true},
		{name: "check, then insert", run: checkThenInsert, copies: 2, kind: report.Duplicate, switches: 1},
		{name: "write skew", run: goOffCall, copies: 2, kind: report.WriteSkew, switches: 1, with: within(50)},
		{name: "three copies take two seats", run: takeSeat, copies: 3, kind: report.Duplicate, switches: 1, with: within(300), long: true},
		{name: "a job is taken twice", run: takeJob, copies: 2, kind: report.LostUpdate, switches: 1},
		{name: "read skew", run: sumDuringTransfer, copies: 2, kind: report.NotSerial, switches: 1},
		{name: "deadlock", run: transferCrosswise, copies: 2, kind: report.Contention, switches: 1, with: noContention, needsOption: true},
		{name: "the next number", run: nextNumber, copies: 2, kind: report.Contention, switches: 1, with: noContention, needsOption: true},
	})
}

// suffix returns text in the fixed form of a program, and nothing in the other.
func suffix(fixed bool, text string) string {
	if fixed {
		return " " + text
	}
	return ""
}

// deposit reads the balance with query and writes it back with 10 more.
func deposit(ctx context.Context, tx pgx.Tx, query string) error {
	var balance int
	if err := tx.QueryRow(ctx, query).Scan(&balance); err != nil {
		return err
	}
	return exec(ctx, tx, setBalance, balance+10)
}

func readThenWrite(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, inTx(ctx, stdlibDB(ctx, c), func(tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, getBalance+suffix(fixed, "for update")).Scan(&balance); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, setBalance, balance+10*c.Number)
		return err
	})
}

// pause is a delay in a program under test, such as a backoff.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func startLate(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	pause(ctx, time.Duration(c.Number-1)*80*time.Millisecond)
	return readThenWrite(ctx, c, fixed)
}

// retryWithOldValue is right in every order, and after every fault of one copy alone.
func retryWithOldValue(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var balance *int
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		if balance == nil || fixed {
			if err := tx.QueryRow(ctx, getBalance+" for update").Scan(&balance); err != nil {
				return err
			}
		}
		return exec(ctx, tx, setBalance, *balance+10)
	})
}

func pollForLock(ctx context.Context, conn *pgx.Conn) error {
	for {
		var got bool
		if err := conn.QueryRow(ctx, "select pg_try_advisory_lock(7)").Scan(&got); err != nil || got {
			return err
		}
		pause(ctx, time.Millisecond)
	}
}

func unlockEarly(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, onConn(ctx, c, func(conn *pgx.Conn) error {
		if err := pollForLock(ctx, conn); err != nil {
			return err
		}
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if err := deposit(ctx, tx, getBalance); err != nil || fixed {
				return err // the lock ends with the connection
			}
			return exec(ctx, tx, "select pg_advisory_unlock(7)")
		})
	})
}

// insertIfFewer runs insert if count gives less than limit, and reports whether it did.
func insertIfFewer(ctx context.Context, c *simtest.Copy, locked bool, limit int, count, insert string, args ...any) (any, error) {
	var n int
	err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		if locked {
			if err := exec(ctx, tx, "select pg_advisory_xact_lock(7)"); err != nil {
				return err
			}
		}
		if err := tx.QueryRow(ctx, count).Scan(&n); err != nil || n >= limit {
			return err
		}
		return exec(ctx, tx, insert, args...)
	})
	return n < limit, err
}

func checkThenInsert(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return insertIfFewer(ctx, c, fixed, 1, "select count(*) from customers where email = 'bob@example.com'",
		"insert into customers (email, since) values ('bob@example.com', now())")
}

func takeSeat(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return insertIfFewer(ctx, c, fixed, 2, "select count(*) from lines", "insert into lines values ($1, 'seat')", c.Number)
}

func goOffCall(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	options := &driver.TxOptions{Isolation: sql.LevelRepeatableRead}
	if fixed {
		options.Isolation = sql.LevelSerializable
	}
	return nil, driver.RunTx(ctx, c.SQL(), options, func(ctx context.Context, tx *sql.Tx) error {
		var onCall int
		if err := tx.QueryRowContext(ctx, "select count(*) from doctors where on_call").Scan(&onCall); err != nil || onCall < 2 {
			return err
		}
		_, err := tx.ExecContext(ctx, "update doctors set on_call = false where id = $1", c.Number)
		return err
	})
}

func takeJob(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var job int
	err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, "select id from jobs where worker is null order by id limit 1"+suffix(fixed, "for update")).Scan(&job)
		if err != nil {
			return err
		}
		return exec(ctx, tx, "update jobs set worker = $1 where id = $2", c.Number, job)
	})
	return job, err
}

func sumDuringTransfer(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if c.Number == 2 {
		return transferInSteps(ctx, c, true)
	}
	options := pgx.TxOptions{AccessMode: pgx.ReadOnly}
	if fixed {
		options.IsoLevel = pgx.RepeatableRead
	}
	var first, second int
	err := pgx.BeginTxFunc(ctx, c.Pool(), options, func(tx pgx.Tx) error {
		return errors.Join(
			tx.QueryRow(ctx, getBalance).Scan(&first),
			tx.QueryRow(ctx, "select balance from accounts where id = 2").Scan(&second))
	})
	return first + second, err
}

func transferCrosswise(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		if c.Number == 1 || fixed {
			return execAll(ctx, tx, debit, credit)
		}
		return execAll(ctx, tx, credit, debit)
	})
}

func nextNumber(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var number int
	err := retryIf(func(err error) bool { return fixed && hasCode(err, "23505") }, func() error {
		if err := c.Pool().QueryRow(ctx, "select coalesce(max(number), 0) + 1 from orders").Scan(&number); err != nil {
			return err
		}
		return exec(ctx, c.Pool(), "insert into orders (item, number) values ('tea', $1)", number)
	})
	return number, err
}
