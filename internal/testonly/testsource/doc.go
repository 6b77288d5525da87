// Package testsource reads the source of a folder's tests, and finds the tests that depend on a name. It
// tells which tests a change affects, and which tests may be skipped or run in virtual time.
//
// It compares names and doesn't check types, so a local variable counts as a use of the declaration with
// the same name. It never builds or runs a test. Open folder.go first.
package testsource
