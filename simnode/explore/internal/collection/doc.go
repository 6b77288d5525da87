// Package collection holds the explorer to small programs, through the public API of
// package simtest. It has only tests.
//
// Each program with a bug must give its anomaly, its replay token must show the anomaly
// again, and its fixed form must give nothing. The correct programs tempt an alarm and
// must give nothing either. Open collection_test.go first.
package collection
