// Package otel reports a cluster's work to OpenTelemetry. Import it as anyotel, and call
// [Instrument] with a pool or with the cluster behind a database:
//
//	c, err := driver.FromDB(db)
//	if err != nil {
//		log.Fatal(err)
//	}
//	stop, err := anyotel.Instrument(c, anyotel.Config{Name: "bank"})
//	if err != nil {
//		log.Fatal(err)
//	}
//	defer stop()
//
// It follows the semantic conventions for database clients. Each call has a span with its attempts
// below it, and there are metrics of operations and connections.
//
// It never records the arguments of a statement, and by default no literals or error messages. The
// package is a module of its own, so that the driver doesn't depend on OpenTelemetry.
//
// # Spans
//
// A statement's span is named like "INSERT accounts", and that of several commands like
// "DELETE carts INSERT orders". A batch is "BATCH INSERT accounts" if all its statements have
// that name, and otherwise "BATCH". Each attempt is an internal span named "attempt". BEGIN is
// part of the first statement. What runs directly on a *pgx.Conn has no span.
//
// Calls have the attributes db.system.name, db.namespace, db.operation.name,
// db.operation.batch.size, db.query.summary and db.query.text of the semantic conventions 1.37.
// db.operation.name is COMMIT, ROLLBACK, PREPARE, PING or BATCH for those methods. It is never
// taken from a statement's text, so a statement has only its db.query.summary.
// By default db.query.text has ? for each literal (strings, numbers, booleans, NULL and the
// values of SET), no comments, and 4 KiB at most. anywriter.attempts is the number of attempts.
// When [cluster.Cluster.RunTx] repeats a transaction, its statements are new calls.
//
// Calls and attempts have:
//   - db.response.status_code, server.address and server.port, as in the conventions.
//   - error.type: the SQLSTATE, or no_node, behind, connection, timeout, canceled or _OTHER.
//     A call that succeeds after a retry has none.
//   - anywriter.cluster and anywriter.node: [Config.Name], and the node's address.
//   - anywriter.outcome: Committed, NotSent, DefinitelyAborted or CommitSent. It is absent if
//     nothing was decided, as inside a transaction.
//
// Attempts also have:
//   - anywriter.attempt: the attempt's number.
//   - anywriter.hedge: true for the attempt of a hedged read on its second node. Either attempt
//     may lose.
//   - anywriter.abandoned: true for a loser that the driver has cancelled. It has no error.
//
// # Metrics
//
//   - db.client.operation.duration measures each call, by node, db.query.summary,
//     db.operation.name, outcome and error type. After 500 different summaries, a new one is
//     reduced to its operation, such as SELECT.
//   - anywriter.attempt.duration measures each attempt, by node, outcome and error type.
//   - db.client.connection.count, .max and .wait_time describe each node's pool, which is named
//     NAME/ADDRESS.
//   - db.client.connection.pending_requests and .timeouts describe the cluster.
//   - anywriter.node.up, .retries, .replication_lag, .replication_stopped, .lagging, .reserve and .overtaken
//     describe each node. They mean the same as the Prometheus metrics in the [monitoring guide].
//   - anywriter.node.graces_kept and .graces_expired count each node's calls that waited for cancel_grace.
//   - anywriter.writes_waiting is 1 while the writes of a mesh wait; see [cluster.Placement].
//   - anywriter.hedge.reads, .sent, .won, .denied and .cancelled are [cluster.HedgeStats].
//   - anywriter.causality.writes, .checks, .behind and .failed are [cluster.CausalityStats].
//   - anywriter.discovery.failures counts failed requests for the list of nodes.
//
// [monitoring guide]: https://github.com/anywriter/anywriter/blob/main/docs/guides/monitoring.md
package otel

// This exporter and that for Prometheus are modules of their own, because their clients have more dependencies than
// the driver, and most programs use at most one. They use only the public Stats, EventListener.Attempted and
// EventListener.Calling. The commands status and doctor, and the simulator's page, open the real driver too, so
// none of them can disagree with it.
//
// pgx's tracers can't serve instead: they know neither an attempt's outcome nor the attempts that found no node.
// The listener is called once, after the attempt, because with a call before it every return in between would have
// to end the span. So the span of an attempt is created when that has ended, and what pgx's tracers record stands
// below the operation's span. Without a listener, an attempt pays two atomic loads and no allocation.
