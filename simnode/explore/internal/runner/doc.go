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
package runner
