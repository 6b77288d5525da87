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
// The decisions are pure functions: [Step] moves a node's state, and [Judge] interprets a silence
// with the help of a [Detector]. The package knows nothing of pools, SQL or load balancing.
package health
