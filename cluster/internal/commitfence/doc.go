// Package commitfence uses the fence table and transaction IDs on the nodes of a topology.
//
// It owns the row that is sent with a commit, the examination of a node (means.go), and
// the resolver that asks for a commit whose answer is lost (resolve.go). Package fence
// has the table's SQL, and package xid that of IDs. It knows no sessions, and doesn't
// decide which work is fenced.
package commitfence
