// Package recorder is the HTTP side of exploring each request of an API. A Recorder stands between a
// client and the service, and keeps each request with its response. Send repeats such a request.
//
// It listens on the loopback, and connects only to the service. It knows nothing of the database.
// Open recorder.go first.
package recorder
