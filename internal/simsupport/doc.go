// Package simsupport groups what only the simulator and the command use. The client imports none of it.
//
// Packages migration, sqlfile, migrationwatch and waiver load a schema, diskcache keeps the result for
// other processes, and scratchdb makes temporary databases on a real server.
//
// Packages secret, shellword and stubserver serve Explore. Package serverversion checks the choice of a
// version. Package meshinstall creates the table in which the servers of a mesh record their writer.
//
// Open sqlfile first.
package simsupport
