// Package stock is the matrix of stock deployments: the clusters that people run, with their default timers,
// crossed with a kill, a lost machine and a planned switchover. It has the cells, their load and their oracle,
// and starts no server. Only tests import it. Open matrix.go first, then run.go.
//
// Two tests give it a [Site]. TestStockInVirtualTime in internal/testonly/suites/differential has fake servers,
// and TestStockDeployments in sqltest/internal/network has real ones, whose packets are really dropped.
//
// # The load
//
// A program begins 20 calls a second, whether or not earlier ones have ended. It uses a DB and a pool in turn,
// for reads, autocommit writes and plain transactions. It sets no key and no deadline, and retries nothing.
// Behind PgBouncer a machine is also lost while every connection of a small pool is in a transaction.
//
// # What must hold
//
//   - A failover fails only calls that were in flight on the failed server, and a drained switchover fails none.
//   - No call still waits 30 s after new ones succeed.
//   - No write is stored twice, and none whose error says that it had no effect.
//   - Each acknowledged write is stored. Replication is asynchronous, so a failover may lose the old primary's last
//     commits. A switchover and a restart lose none.
package stock
