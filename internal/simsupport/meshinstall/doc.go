// Package meshinstall creates the table of package meshrecord on all servers of a mesh, for the command
// anywriter mesh install.
//
// It makes no server the writer. The driver's election does that, so installing is safe beside running programs.
// Open install.go first. links.go finds the servers that the list lacks, spock.go checks Spock's settings, and
// firstlisted.go moves the writes to the first listed server.
package meshinstall
