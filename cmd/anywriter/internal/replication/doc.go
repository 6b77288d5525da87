// Package replication finds the faults in which every server answers, and yet commits can't finish
// or their changes don't reach the other servers.
//
// A CommitWatcher finds commits that wait for a synchronous standby (commits.go). CheckTables finds
// tables that logical replication leaves out or hasn't copied yet (tables.go), CheckLinks the
// subscriptions that a mesh lacks (links.go), and CheckSchemas its servers' differing columns (schemas.go).
// They say what the role couldn't see, and change no data. Open finding.go first.
package replication
