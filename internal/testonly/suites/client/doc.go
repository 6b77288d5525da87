// Package client has only tests. They check package cluster from outside: its statements,
// transactions, retries and errors, through the Pool and through database/sql.
//
// Open pool_test.go first.
package client
