// Package status describes a cluster as a driver in this process sees it.
//
// A Report is a function of the driver's Stats (report.go). An Observer opens the cluster,
// waits for the nodes' first answers and adds what the servers count themselves
// (observer.go), and what package replication finds (replication.go). Its queries change no data.
package status
