// Package oracle judges a recorded run without an assertion of the user's: by comparing it with
// runs in which nothing failed and the copies came one after the other.
//
// It is pure: if it lacks such a reference, it returns the plan to run. It says which anomaly a
// run shows; package explain puts that into words. Every rule that accepts a difference is in the
// table of exemption.go. Open oracle.go first, then references.go. damage.go says what a race damages.
//
// Its tests judge the runs in testdata, which TestExemptions of package explore has recorded. The tests
// that make new runs are in that package, in the files that begin with "oracle".
package oracle
