// Package drivertest opens the driver on a simulated cluster or on PostgreSQL servers, and
// waits for what it finds out about them. Only tests import it.
package drivertest
