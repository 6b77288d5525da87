// Package drivertest has the fixtures that the tests of several packages share. It opens
// the driver on a simulated cluster, on PostgreSQL servers, behind a fault proxy or on
// servers in memory, and waits for what the driver finds out about them. It also has the
// checks that run behind each wrapper. Only tests import it. db.go is the file to open first.
package drivertest
