// Package traffic has the HTTP requests and responses of a recording as values: their routes, what is
// compared of them, the errors that they report inside status 200, and the secrets in them.
//
// It is pure. Package recorder does the I/O. Open exchange.go first.
package traffic
