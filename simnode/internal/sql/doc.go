// Package sql is the wing that gives statements their meaning and runs them, in three
// stages: execute imports query, and query imports function.
//
// It knows nothing of the protocol between nodes. The tests in this folder run SQL
// through a whole cluster, and most compare the answers with PostgreSQL's.
package sql
