// Package meshinstall creates the table of package meshrecord on all servers of a mesh, for the command
// anywriter mesh install.
//
// It writes no record. The driver's election does that, so installing is safe beside running programs.
// Open install.go first. links.go finds the servers that the list lacks.
package meshinstall
