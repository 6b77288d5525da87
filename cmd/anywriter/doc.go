// Command anywriter runs the simulated cluster and administers the commit fence.
//
//	anywriter demo    transfers money on a cluster whose nodes are killed, frozen and cut off
//	anywriter sim     runs a cluster on loopback ports, for psql and your own programs
//	anywriter fence   creates, inspects or purges the table of the commit fence
//
// It owns flags, output and exit codes, and nothing else: the cluster is
// simnode's, the driver is driver's, the bank and its oracle are sqltest's. Open
// main.go first; demo.go, sim.go and fence.go are the commands.
package main
