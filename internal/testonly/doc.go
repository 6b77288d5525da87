// Package testonly groups what only this repository's tests use.
//
// The fixtures are drivertest (the driver on a simulated cluster), pgtest (real servers), pgxsuite (pgx's own
// tests), stock (the matrix of stock deployments), virtualtime, longtest (the depths of tests) and repeater (a driver
// with a defect). Package tidy checks the repository's rules. The command changed serves CI, and testsource reads
// the source of tests.
// The folder suites has the tests of the whole client.
// The modules apps and browser test other people's libraries and the command's pages.
//
// Open drivertest first.
package testonly
