// Package verify checks the driver's promises on a user's cluster.
//
// Run creates a schema, checks that the nodes act as one database (fresh.go, markers.go), races
// transactions under the user's routing (races.go), runs sqltest's workloads while it cuts their
// connections (load.go, cutter.go), compares the outcomes with each node's rows, and drops the
// schema. It only collects facts: judge, a pure function, turns them into a Report (verdict.go).
// A check that the server refuses is skipped (refusals.go). Where logical replication copies no
// DDL, the run uses a schema that the user has created (keptschema.go). Open verify.go first.
//
// The package writes nothing outside its schema, and never acts on a server or on another
// client's session. With commit_fence=xid or auto, the driver may end the server session of a
// connection that the run has cut.
package verify
