// Command anywriter inspects clusters, runs the simulated one and installs the driver's tables.
//
//	anywriter status  shows each node, and where the driver would send work
//	anywriter doctor  explains why a data source name or a cluster doesn't work
//	anywriter verify  checks the driver's promises on a cluster
//	anywriter demo    transfers money on a cluster whose nodes are killed, frozen and cut off
//	anywriter sim     runs a cluster on loopback ports, for psql and your own programs
//	anywriter explore runs a program with faults and in different orders, and reports what goes wrong
//	anywriter drain   keeps new work off a server while a program switches over or restarts it
//	anywriter fence   creates, inspects or purges the table of the commit fence
//	anywriter mesh    creates the table in which the servers of a mesh record their writer
//	anywriter version prints the version
//
// It owns flags, output and exit codes, and nothing else: the cluster is
// simnode's, the driver is driver's, the bank and its oracle are sqltest's. Open
// main.go first; each command has a file of its name. Reports, diagnoses, the pages and the
// handling of other programs' processes are in internal.
package main
