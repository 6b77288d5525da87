// Package relay passes the clients of a simulated node on to a real PostgreSQL server,
// which stands for the cluster's shared storage.
//
// Each client has a session of its own on the server, which also authenticates it. What
// both sides send goes through unchanged, with these exceptions: SHOW of the simulator's
// settings is answered for the node, a read-only node makes its sessions read-only, a
// login tells which node it reached and offers no channel binding, the seam acts on
// statements, other runs' and the user's databases and roles are refused, and while the node
// intercepts commits, transactions that would commit by themselves are ended by relay. The
// package doesn't know the node: a Config of functions speaks for it.
//
// Open session.go first. intercept.go and follow.go make the calls of the seam, commit.go and
// series.go end transactions, guard.go and logincheck.go refuse.
package relay
