// Package pgxsuite runs pgx's own tests on this driver. It reads them from the module cache, changes
// what they open, and compiles them in an overlay of the go command, so none is copied into the
// repository. A list of exceptions names each test that fails or is left out, with the reason.
//
// The tests get a PostgreSQL server of their own, and none of the caller's variables that name another.
// Before an upgrade of pgx, read its new tests for addresses in their source, and leave those tests out.
//
// Open suite.go first, then exceptions.go.
//
// The lists are in testdata/pgxsuite of the packages cluster and driver. Through cluster run the tests of pgx's
// root package, of pgtype and of pgxpool. A planted fault shows that their calls reach the driver.
//
//	ANYWRITER_PG_REQUIRE=1 ANYWRITER_TEST_DEPTH=full go test ./cluster -run PgxSuite
package pgxsuite
