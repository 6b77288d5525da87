// Package prometheus exports a cluster's Stats as Prometheus metrics.
//
// The collector takes one snapshot per scrape. It adds nothing to the cost of a statement
// and never asks a server. The package is a module of its own, so that the driver doesn't
// depend on the Prometheus client. metrics.go lists the metrics.
package prometheus
