package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
)

// runAlone runs the job unless another session has the lock, and reports whether it did.
func runAlone(ctx context.Context, db *sql.DB, id int64, job func(*sql.Conn) error) (bool, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	var locked bool
	err = conn.QueryRowContext(ctx, "select pg_try_advisory_lock($1)", id).Scan(&locked)
	if err != nil || !locked {
		return false, err
	}
	defer conn.ExecContext(ctx, "select pg_advisory_unlock($1)", id)
	return true, job(conn)
}

// An advisory lock on a sql.Conn keeps a job from running twice at once.
func Example_advisoryLock() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()

	const interestJob = 7
	nothing := func(*sql.Conn) error { return nil }
	_, err := runAlone(ctx, db, interestJob, func(conn *sql.Conn) error {
		fmt.Println(runAlone(ctx, db, interestJob, nothing)) // as another instance would
		_, err := conn.ExecContext(ctx, "update accounts set balance = balance + 1")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(runAlone(ctx, db, interestJob, nothing))
	// Output:
	// false <nil>
	// true <nil>
}
