// Package pgxfield gives access to unexported fields of pgx. [Find] looks each one up by its
// name and type. Another version of pgx may lack any of them, so every method of [Fields]
// has a fallback that uses only pgx's public API:
//
//	field                                   without it
//	pgx.Conn.preparedStatements             a tracer records the calls of Conn.Prepare
//	pgx.Batch.txOptions                     a batch with BeginTx is refused
//	pgx.LargeObjects.tx                     the methods of LargeObjects return an error
//	pgconn.Config.clientCertificateLoaders  the caller reads the certificate's file
//
// No other package reads pgx's unexported state. Open pgxfield.go first.
package pgxfield
