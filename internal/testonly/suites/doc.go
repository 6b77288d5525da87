// Package suites groups the tests of the whole client. They use it as a program does, through its public packages.
//
// Package client checks statements, transactions and their errors. Package scenarios checks what the driver does
// with its nodes, one situation at a time, and xidfence checks commit_fence=xid on servers that crash.
//
// The others generate their inputs. Package differential compares the driver with pgx under faults, and parity on
// a healthy server. Packages truth and cutmatrix compare each reported outcome with the rows that were stored.
//
// Open scenarios first.
package suites
