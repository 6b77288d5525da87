// Package suites groups the tests of the whole client. They use it as a program does, through its public packages.
//
// Package client checks statements, transactions and their errors. Package scenarios checks what the driver does
// with its nodes, one situation at a time, and xidfence checks commit_fence=xid on servers that crash.
//
// The others generate their inputs. Package differential compares the driver with pgx under faults, and parity on
// a healthy server. Packages truth and cutmatrix compare each reported outcome with the rows that were stored.
//
// Open scenarios first. The tests that lose packets are in sqltest/internal/network.
//
// # Time limits
//
// On a busy machine the driver rightly gives nodes more time, because it counts a node's silence from the last
// stall of its own process. A strict limit in real time would fail there, and a wide limit would prove nothing. So
// safety is checked in every run, and time limits are checked in virtual time. Only the fault matrix in
// sqltest/availability has tight limits in real time. Its waits count from Stats().LastStall.
package suites
