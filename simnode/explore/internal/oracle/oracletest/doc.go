// Package oracletest stores the runs that an exploration has given its oracle, so that the tests of
// package oracle can judge them again without the simulator. Only tests may import it.
//
// After a change of a program in TestExemptions, or of what a run records, this command records the
// files in the oracle's testdata again:
//
//	ANYWRITER_TEST_DEPTH=long go test ./simnode/explore -run TestExemptions -update
//
// Open exploration.go first.
package oracletest
