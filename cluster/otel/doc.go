// Package otel reports a cluster's work to OpenTelemetry, by the semantic conventions for
// database clients: a span for each call, with its attempts below it, and metrics of
// operations and connections.
//
// It never records the arguments of a statement, and by default no literals or error
// messages. The package is a module of its own, so that the driver doesn't depend on
// OpenTelemetry. Open instrument.go first.
package otel
