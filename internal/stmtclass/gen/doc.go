//go:build unix

// Command gen writes procs_gen.go, the names of PostgreSQL's built-in functions
// with their volatility, as a real server's pg_proc has them. It starts a
// throw-away server in single-user mode; the flag -bin names the directory of
// its binaries. Run it with go generate.
//
// Given the directories of PostgreSQL 16 and of each later version, it writes the functions that
// those have added instead:
//
//	go run ./gen -out later_gen.go $pg16/bin $pg17/bin $pg18/bin
package main
