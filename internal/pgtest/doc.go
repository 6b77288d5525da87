// Package pgtest is empty. Open internal/testonly/pgtest instead.
//
// The tests of released exporters import this path. Without a package here, go mod tidy fails in a
// program that has such an exporter and a later driver.
package pgtest
