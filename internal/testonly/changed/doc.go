// Command changed finds the tests that differ from those of an earlier commit, for .ci/run quick:
//
//	changed list COMMIT
//	changed repeat COMMIT DURATIONS
//
// It runs in the repository's root, and reads the working tree. A test also counts as changed if a
// declaration that it uses has changed in the folder's test files. A change of only testdata or of
// package drivertest doesn't count.
//
// list prints the module's folder, the package and the name of each changed test. repeat runs those in
// virtual time again and again, for up to a minute. It plans by the times of one run, in the file that the
// command slowest writes. Open main.go first.
package main
