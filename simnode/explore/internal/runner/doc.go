// Package runner executes one record.Plan. It starts the copies of the program on a cluster, holds
// their statements at a gate so that one runs at a time, injects the faults, and records the run.
//
// It owns the sockets, goroutines and timers of an exploration, and sees the cluster only through
// package hook. It judges nothing. A Subject says what a copy is: a function, a process, a worker or
// a request to a service. Open runner.go first, then subject.go, schedule.go and hooks.go. The
// files of the two larger subjects begin at service.go and worker.go. A Journal follows the database
// while requests are recorded.
//
// The tests need the simulator, so they are in package explore, in runner_test.go.
//
// Where to look:
//
//   - workerround.go, recovery.go: when a worker counts as idle, and how its job is delivered again
//   - servicerequests.go, servicegate.go: which request a service's statement belongs to
//
// # Workers
//
// The package knows no queue library and no web framework (ADR 36). A worker's run has rounds, and the first round
// has the faults. The runner then moves the queue's stored times back, and restarts the worker until the rows stop
// changing. If a job is still left, it releases the jobs that a library would take back on a timer, and at last
// advances the database's clock.
//
// It waits about a quarter of the timeout for progress, three fifths of it for a handler that pauses, and four
// fifths for a queue that takes an expired claim back by itself.
//
// # Services
//
// A service's PORT is a free port from 10000 to 29999. The service is restarted to confirm a finding, after a run
// that has damaged it or has left a transaction open, and for each run if its own state makes runs differ. Some
// damage shows in no row. So a request without faults must succeed after each distinct fault, and a fault at each
// statement is repeated often enough to exhaust a pool that leaks.
//
// Background statements get no faults, and their writes aren't compared. If a timer sends the same statement as a
// request, the search is incomplete or has no verdict.
//
// During a recording, SERVICE_URL leads to a proxy that passes requests to the service one at a time. The service
// has the same SERVICE_URL as the client, so links and redirects work. The client gets the end of a response only
// when the database is saved, so a test may then clean it. A write that closely follows a response belongs to its
// request (watch.go in package profile).
package runner
