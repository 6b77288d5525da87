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
// A seed chooses the interface, the exec mode and about 50 calls on a few texts. Between the calls, the program
// closes a Stmt, causes an error, alters a column, or changes search_path or the time zone in a transaction.
// Results, tags, SQLSTATEs and stored rows must be equal. The driver must also take no more round trips than pgx,
// and keep no further prepared statement or snapshot. Where the driver rightly has another result, pgx must give
// that result by another call. For example, if pgx fails on an outdated statement, it runs the program again and
// prepares that statement anew.
//
// pooler_test.go runs the same programs behind PgBouncer in session and transaction mode, and behind Pgpool-II with
// one server. There the oracle is pgx behind the same pooler, for results, stored rows and settings, but not for
// costs. The login sets a time zone and an application name, and a second client checks that its own settings stay.
// No pooler loses a statement.
//
//	go test ./internal/testonly/suites/parity -run 'TestPrograms$' -v -parity.seeds 300
//	go test ./internal/testonly/suites/parity -run TestProgramsBehindPoolers -v -parity.seeds 100
//
// A failure prints the shortest program that the test has found, and a command with -parity.seed.
//
// The programs have no faults, hooks, tracers or second caller. They never fill a statement cache,
// and don't choose an exec mode for a single call.
package parity
