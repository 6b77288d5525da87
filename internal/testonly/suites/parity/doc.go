// Package parity has only tests. They run generated programs on pgx and on the driver, each with one
// connection to a healthy PostgreSQL server, and compare the two after every call. They use only the
// public API, and set no key of the driver but the exec mode and the size of the pool.
//
// Open parity_test.go first. program_test.go draws a program from the texts of statements_test.go.
// sqlclient_test.go and pgxclient_test.go make its calls through the two interfaces. After each call,
// run_test.go records the session's state (server_test.go) and the round trips (network_test.go).
// oracle_test.go compares the records. excuses_test.go has the allowed differences, and history_test.go
// the facts on which they depend. Those that change a result are rows of docs/reference/pgx-differences.md.
//
// pooler_test.go runs the same programs behind PgBouncer and Pgpool-II, beside a second client.
//
// The programs have no faults, hooks, tracers or second caller. They never fill a statement cache,
// and don't choose an exec mode for a single call.
package parity
