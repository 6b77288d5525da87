// Command compat runs the tests of the last release on today's code, and compares their failures with
// a list of announced changes:
//
//	compat [-skip NAMES] RELEASE LIST CHANGELOG PACKAGE_DIRECTORY...
//
// It runs in the root of a temporary tree that the stage compat of .ci/run has put together, because it
// deletes the tests and fixtures that don't compile. It changes nothing else in them.
//
// Open main.go first. build.go deletes what doesn't compile, run.go runs the rest in spite of
// crashes, and list.go has the verdict.
package main
