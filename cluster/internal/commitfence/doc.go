// Package commitfence uses the fence table on the nodes of a topology.
//
// It owns the row that is sent with a commit, the examination of a node (fence.go), and
// the resolver that asks for a commit whose answer is lost (resolve.go). Package fence
// has the SQL. It knows no sessions, and doesn't decide which work needs a row.
package commitfence
