// Package stubconn makes pgx connections that have no server, for methods of pgx's interfaces
// that must return a concrete type of pgx: a closed Conn, LargeObjects (largeobjects.go), and
// ErrPreprocessingBatch (batcherror.go). pgx creates a connection only by a login, so the responses
// come from memory. No goroutine outlives a call. Open stubconn.go first.
//
// This has a price. Tx.LargeObjects sets up such a connection, whose tracer relays each statement to the real
// transaction. Data that is read is copied twice more, and the text of a timeout gets a further prefix "timeout: ".
// After an error, the driver overwrites that pgx.Conn with a new one. An ErrPreprocessingBatch for an argument that
// can't be encoded has other words than with pgx.
package stubconn
