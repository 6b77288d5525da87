// Package bundle sends several commands to a server in one flush and reads their results in
// order.
//
// It owns the commands until they are sent, and the server's first error. It never decides
// which commands share a flush, what an error means, or what is retried. Open bundle.go.
package bundle
