// Package queue infers how a worker uses its job queue, from a run without faults and the restarts
// that follow it. It knows no queue library.
//
// A [Model] says which statements poll for jobs, which tables hold them, and which tables and
// columns are the queue's bookkeeping. A [Tracker] follows one run: it removes the bookkeeping from
// each commit, and computes the changes of rows that let leases and back-offs expire.
//
// The package is pure: it does no I/O and reads no clock. Start at learn.go.
package queue
