// Package bundle sends several commands to a server in one flush and reads their results in
// order.
//
// It owns the commands until they are sent, and the server's first error. It never decides
// which commands share a flush, what an error means, or what is retried. Open bundle.go.
//
// pgx has no batch that can be reused, so each flush fills a new pgconn.Batch, which costs a transaction three
// allocations. Encoding the messages below pgconn would save them, but would depend on undocumented behaviour of
// its reader.
package bundle
