// Package failover holds only tests: the bank on real servers that are stopped, killed and
// frozen, through the driver and through pgx in the same run. The servers are a cluster under
// Patroni, a single PostgreSQL server, and a mesh of PostgreSQL's own logical replication.
// The tests run at depth full, and log their figures. outage_test.go has the benchmark for several writers.
// Open bank_test.go first.
package failover
