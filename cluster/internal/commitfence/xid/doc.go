// Package xid finds out how a transaction has ended from its ID, whose status PostgreSQL keeps
// (pg_xact_status).
//
// An ID is unique only while the server runs: after a crash or a promotion, the server reuses
// IDs that the surviving WAL doesn't mention. A Receipt therefore records the ID together with
// the run of the server that assigned it, and Decide accepts a status only if it must belong
// to that transaction. ADR 9 has the argument.
//
// The package owns the SQL (server.go, lookup.go) and the decision. It never picks a node and
// never retries. Open decide.go first.
//
// The tests with a cluster are in internal/testonly/suites/xidfence.
package xid
