// Package cluster is the client's side of a cluster in which every node takes writes: a
// pool of server connections to each node, their health, the choice of a node for each
// operation, and further attempts of work that certainly had no effect.
//
// It owns sessions, their transactions, and the decision what an error means. It never
// returns driver.ErrBadConn, never relies on pgx's SafeToRetry, and never runs a write
// twice that may have been committed: it counts the bytes on each socket to know what
// was sent. It doesn't use database/sql; a Cluster has the everyday methods of pgxpool.Pool (pool.go).
//
// A statement's way begins in exec.go: lease.go gets a connection from
// internal/topology, send.go hands the statement to internal/exchange, judge.go decides
// the outcome, and retry.go whether another attempt follows.
package cluster
