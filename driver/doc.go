// Package driver is a database/sql driver for clusters of PostgreSQL-compatible servers. Open a
// database with all its nodes, and run transactions with [RunTx]:
//
//	db, err := sql.Open("anywriter", "postgres://app:secret@n1,n2,n3/bank")
//	if err != nil {
//		log.Fatal(err)
//	}
//	defer db.Close()
//
//	err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
//		_, err := tx.ExecContext(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
//		return err
//	})
//
// The driver sends each statement or transaction to a healthy node. RunTx runs its function again
// after a conflict or the loss of a node. The driver never repeats a write that may have been
// committed, and returns an [*OutcomeUnknownError] instead. [OutcomeOf] tells what any error means
// for the write.
//
// # Opening a database
//
// Use [sql.Open] unless the program needs hooks, a logger or a custom dialer. For those, call
// [ParseConfig], change the [Config], and pass the result of [NewConnector] to [sql.OpenDB].
// A program for pgx's pool imports [github.com/anywriter/anywriter/cluster/pgxpool], and gets a DB on
// that pool from [OpenDBFromPool].
//
// [FromDB] returns the cluster behind a database, for statistics and events.
//
// # Running transactions
//
// Use RunTx. Use [Retry] only if other code, such as an ORM, begins and commits the transaction.
// A single statement needs neither, because the driver retries it when that is safe.
//
// See the [tutorial] and the [configuration reference].
//
// [tutorial]: https://github.com/anywriter/anywriter/blob/main/docs/tutorials/driver.md
// [configuration reference]: https://github.com/anywriter/anywriter/blob/main/docs/reference/configuration.md
package driver

// Where to look:
//
//   - wrapper.go: how the end of a checkout is noticed behind a wrapper, and why an error matches ErrBadConn
//   - setup.go: how a wrapper's SET follows its handle
//   - scancolumn.go: how a column is scanned
//   - cost_test.go: what an operation costs
