// Package topology finds a server connection for an operation.
//
// It owns the nodes with their pools and probers, what they say of their identity and
// role, the immutable view that operations pick from, the queue for connections, and
// leases. It knows nothing of statements, transactions or retries: a caller describes
// what it needs in a Request, gets a Lease from Acquire, reports each Result to it, and
// releases it.
//
// topology.go declares the state. An operation's way is acquire.go, take.go, lease.go.
// News of a node takes the way prober.go, identity.go, role.go, publish.go.
package topology
