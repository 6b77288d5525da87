// Package xid finds out how a transaction has ended from its ID, which PostgreSQL
// remembers (pg_xact_status).
//
// An ID names one transaction only while the server runs: after a crash or a promotion,
// IDs that the surviving log doesn't mention are given out again. A Receipt therefore
// records the ID together with the run of the server that gave it, and Decide believes a
// status only if it must be that transaction's. ADR 22 has the argument.
//
// The package owns the SQL (server.go, inquiry.go) and the decision (decide.go), which is
// the file to open first. It chooses no node and repeats nothing.
package xid
