// Package search decides which run comes next. It sees each recorded run, and returns the plans with
// one more fault or with one race reversed. Plans with and without faults alternate.
//
// It is pure, and never judges a run. Open search.go first. faults.go lists and ranks the faults of a
// statement, and races.go finds the orders.
//
// # Faults
//
//   - A cut before the statement is tried at every statement.
//   - 40001 is tried at every statement but BEGIN, SET, savepoints, ROLLBACK, and reads of no table or only of
//     system catalogs.
//   - A cut after the statement is tried at every statement but BEGIN, SET, savepoints and ROLLBACK.
//   - A cut after the first row is tried at statements that return rows.
//   - A lagging node is tried at reads outside a transaction, and at read-only transactions. Workers get it only
//     with the option Lag.
//   - A worker is killed before every statement, and after every statement that may commit.
//
// A cut is a TCP reset. The search also tries an ordinary close, and error 57P01 followed by a close, because
// drivers treat these differently: after a close, database/sql with lib/pq sends an autocommit write again. Pings,
// SHOW and "select 1" get no faults. Single faults come first, beginning with those at commits.
//
// On Aurora DSQL connections are cut as usual, no node lags, and these faults take the place of 40001:
//
//   - OC000 is tried at each commit of a transaction that has written or locked rows, also in autocommit. So is
//     XX000 in place of the response to a commit that has succeeded.
//   - OC001 is tried at the first query of a transaction, unless that query commits a write.
//   - XX000, "server unavailable", is tried at every statement but BEGIN, SET, ROLLBACK, and reads of no table or
//     only of system catalogs.
//
// # Orders
//
// With several copies, statements run one at a time. The search knows which keys each statement has read, locked
// and written, and skips orders that can't differ (ADR 32). In front of PostgreSQL it doesn't see which keys a
// statement reads. Orders that differ only in which copy gets which value of a sequence aren't tried.
//
// A switch interrupts a copy that could continue, and orders with fewer switches come first. A copy that polls lets
// the others go first. A copy that stays silent is skipped with a note, since it may be waiting for a mutex.
//
// On DSQL no statement waits for a lock. So the search tries the orders of BEGIN, which takes the snapshot, and of
// COMMIT. It misses some of them if a service also sends BEGIN in the background.
package search
