// Package browser tests the pages of the anywriter command in Chromium.
//
// The tests build the command and run it as a user does. They speak the DevTools protocol
// over a pipe (chromium_test.go). The package is a module of its own, so that the main
// module's tests need no browser. They also need psql.
// The flag -screenshots names a directory for pictures.
package browser
