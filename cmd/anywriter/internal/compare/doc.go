// Package compare measures a single writer beside a multi-writer cluster, each with plain pgx
// and with this project's driver, under one load and one series of faults.
//
// It owns the load, the faults and the table. Every figure comes from the run; only the times of
// promotion and of the endpoints are assumed, and the table names them. Open run.go first.
package compare
