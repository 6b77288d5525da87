// Package health decides which nodes can be given work, by health checks and circuit breakers.
// Most programs only read the [State] that the driver reports for each node:
//
//	for _, node := range pool.Stats().Nodes {
//		if node.State == health.Down {
//			log.Printf("%s is down: %v", node.Addr, node.Reason)
//		}
//	}
//
// A [Monitor] probes each node several times a second, and so finds nodes that are dead or frozen.
// Each node also has a circuit [Breaker], which opens when the node's connections keep breaking
// although its probes may succeed. A node that returns gets its share of the work back gradually.
//
// To use the package without the driver, describe each [Node] with a probe function, call
// [NewMonitor] and [Monitor.Start], and read [Monitor.View]. Report the connection errors of real
// operations to [Monitor.Observe].
//
// The package knows nothing of pools, SQL or load balancing.
//
// The documentation uses these terms:
//   - A probe is a small request that checks a node's health.
//   - A silence is the time for which a probe has waited without any data from the node.
//   - To cut a node off is to refuse new connections to it and close its open connections, so that
//     operations don't hang on it.
//   - Slow start is the time after a recovery during which a node's share of the work grows.
package health
