// Package driver is a database/sql driver, registered as "anywriter", for
// clusters of PostgreSQL-compatible servers in which every node takes writes:
//
//	db, err := sql.Open("anywriter", "postgres://app:secret@n1:5432,n2:5432,n3:5432/bank")
//
// RunTx runs a transaction, and runs it again after a conflict or the loss of a
// node. OutcomeOf says what is known about work that ended in an error, and an
// *OutcomeUnknownError that it may have been committed. FromDB returns the cluster
// behind a *sql.DB, with statistics, events and SetNodes. The README of the
// repository links to the manual.
//
// The package connects database/sql with package cluster: connections that hold a
// server connection only while they are in use (conn.go), value conversion (rows.go,
// columntypes.go), transactions (tx.go) and their retry (runtx.go). It never picks
// nodes and never judges errors. It never returns driver.ErrBadConn, after which
// database/sql would run a statement again without the application's knowledge. Open
// conn.go first, then tx.go.
package driver
