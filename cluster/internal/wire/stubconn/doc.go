// Package stubconn makes pgx connections that have no server, for methods of pgx's interfaces
// that must return a concrete type of pgx: a closed Conn, LargeObjects (largeobjects.go), and
// ErrPreprocessingBatch (batcherror.go). pgx creates a connection only by a login, so the responses
// come from memory. No goroutine outlives a call. Open stubconn.go first.
package stubconn
