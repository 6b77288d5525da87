// Package stubserver is the HTTP server behind Explore's stubs. It gives every request the same
// response, listens only on the loopback, and forwards nothing. Open server.go first.
package stubserver
