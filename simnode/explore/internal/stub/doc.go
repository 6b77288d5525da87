// Package stub is an HTTP server that stands in for a service outside the database, such as a
// payment provider. It listens on the loopback, gives every request the same response, and reports
// the requests that may have an effect. It never forwards a request.
//
// Headers aren't recorded, except for the key of an idempotent call.
package stub
