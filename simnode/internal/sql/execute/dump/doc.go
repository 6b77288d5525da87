// Package dump writes a database, and what a commit does to it, as the text of package hook.
//
// Both write values in the same way: in UTC and in the ISO style, whatever a session has set. The
// package reads at a transaction's snapshot. It takes no lock and writes nothing.
//
// Open rows.go, then schema.go.
package dump
