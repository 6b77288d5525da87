// Package meshrecord holds what the servers of a mesh store about its one writer. Each server keeps one
// Record about itself, in each database, in the table anywriter.writer.
//
// The package owns the record's format, the table's definition, the query that reads a record together
// with the server's replication state, and the statement that changes a record. The driver and the
// command share them. Only Read does I/O. The package decides nothing: election says which record a server
// should have. Open record.go first, then table.go and report.go.
package meshrecord
