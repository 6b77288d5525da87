// Package oracle judges a recorded run without an assertion of the user's: by comparing it with
// runs in which nothing failed and the copies came one after the other.
//
// It is pure: if it lacks such a reference, it returns the plan to run. It says which anomaly a
// run shows; package explain puts that into words. Every rule that accepts a difference is in the
// table of exemption.go. Open oracle.go first, then references.go. damage.go says what a race damages.
//
// Its tests judge the runs in testdata, which TestExemptions of package explore has recorded. The tests
// that make new runs are in that package, in the files that begin with "oracle".
//
// A run is right if it ends like some serial order of its copies. Any other difference is a finding, unless an
// exemption accepts it. Each exemption has its reason, and the case in which it hides a bug. For half-done work,
// the calls of stubs don't count when a retry's rows are compared.
//
// # Limits
//
//   - A route that stores the loser of a race as "failed", but stores nothing for a request that comes second, gets
//     a false finding.
//   - If a response has an old balance beside one that is read after the commit, a wrong old balance can pass as
//     probably harmless. So can a booking number that two responses share, if it comes from a view or a function.
//   - A correct request that reads its balance after the commit gets a false lost update if its lookup returns more
//     than 3 rows, or a value of more than 256 bytes, from a table that it inserts into.
package oracle
