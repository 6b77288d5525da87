// Package serverversion has the rules for choosing the simulated version of PostgreSQL, which the
// simulator, Explore and the command share. Open serverversion.go.
package serverversion
