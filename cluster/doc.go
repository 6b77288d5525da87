// Package cluster is a connection pool for clusters of PostgreSQL-compatible servers, with the
// interface of pgxpool. Call [New] with all nodes, and run transactions with [Cluster.RunTx]:
//
//	pool, err := cluster.New(ctx, "postgres://app:secret@n1,n2,n3/bank")
//	if err != nil {
//		log.Fatal(err)
//	}
//	defer pool.Close()
//
//	err = pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error {
//		_, err := tx.Exec(ctx, "update accounts set balance = balance - $1 where id = $2", 30, 1)
//		return err
//	})
//
// The pool probes the nodes, sends each operation to a healthy one, and retries work that certainly
// had no effect. It never repeats a write that may have been committed, and returns an
// [*OutcomeUnknownError] instead. [OutcomeOf] tells what any error means for the write.
//
// Programs that use database/sql import [github.com/anywriter/anywriter/driver] instead.
//
// # Opening a pool
//
//   - Use New if the data source name holds all settings.
//   - Use [ParseConfig] and [Open] to set hooks, a logger or other fields of [Config].
//   - A program for pgx's pool imports [github.com/anywriter/anywriter/cluster/pgxpool] instead.
//
// # Running transactions
//
//   - Use [Cluster.RunTx]. A single statement doesn't need it.
//   - Use [Conn.RunTx] if the transaction needs the session state of an acquired connection.
//   - Use [Cluster.Retry] if other code, such as an ORM, begins and commits the transaction. The
//     function [Retry] does the same for code that has no reference to the pool.
//
// See the [guide to transactions] and the [configuration reference].
//
// [guide to transactions]: https://github.com/anywriter/anywriter/blob/main/docs/guides/transactions.md
// [configuration reference]: https://github.com/anywriter/anywriter/blob/main/docs/reference/configuration.md
package cluster

// Where to look:
//
//   - tx.go: Begin, Commit and Rollback
//   - pool.go, checkout.go: pgx's interface, batches and COPY
//   - workload.go, onewriter.go: which work needs the one writer, or Citus's coordinator
//   - setup.go: how a wrapper's SET follows its handle
//   - attempt.go (guard): why a hedge or a repeated read is read-only
//   - effects.go, commitcounter.go, raw.go: how Retry learns of commits in goroutines and on raw connections
//   - errors.go: the error types; errorclassify.go: OutcomeOf and IsRetryable
//   - errorfailure.go: how the error of a failed attempt gets its outcome and its explanatory note
//   - errors.go (isOrdinary), errorpublic.go (callerError): which errors have pgx's text, or come unwrapped
//   - listener.go: when a listener moves, reconnects or gives up
//   - stats.go, events.go: where metrics and spans come from
//   - debuglog.go: what the debug log says of retries and breakers
//   - runtx.go: what RunTx does with a closure; placement.go: the one writer's work in words
//   - dbsetting.go, idlesetups.go: whether a setting on the DB or Pool stays, fails or ends
//   - dblock.go: which session gets a lock or an unlock on the DB
//   - driverapi.go: how the packages driver and pgxpool reach unexported functions
//
// Public types are declared here and converted at the boundary, because go doc shows no fields of an alias. So a
// new field of NodeStats, Candidate or NoNodeError is declared twice.
