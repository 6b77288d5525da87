// Package mesh gives the commands that operate a mesh a session on each of its servers, and reads how the servers
// are linked. It knows PostgreSQL's own subscriptions, pglogical and Spock.
//
// The sessions don't pass through the driver, because the commands must reach servers that get no work. The
// package decides nothing; its subpackages do:
//
//	schema     the servers' tables, columns, constraints and indexes, and how they differ
//	sequence   whether two servers' sequences collide, and how far one must advance
//	check      anywriter mesh check
//	handover   anywriter mesh handover
//
// Package drain uses a Server too, on any PostgreSQL.
//
// Open mesh.go first, then server.go and links.go.
package mesh
