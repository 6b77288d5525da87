// Package drain keeps new work off a PostgreSQL server during a planned switchover or restart.
//
// The signal is a temporary replication slot, for which the driver's probes ask. The slot ends with its session, and
// with any error in it. So a drain has one session, which is idle while the operator's program runs, and whose
// idle_session_timeout ends the drain even if this process is frozen or cut off.
//
// The package never stops or promotes a server, ends no other session, and runs no program itself. Open drain.go
// first; choose.go finds the server, and check.go has the checks that precede any change.
package drain
