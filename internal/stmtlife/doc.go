// Package stmtlife follows the life of each sql.Stmt, for the statements that server connections keep.
//
// Package driver begins and ends a Lifetime, and the cache of a server connection asks it whether a
// statement may still run. A sql.Stmt is closed outside any checkout, so Close can't reach the connections
// itself. The package sends nothing. Open lifetime.go.
package stmtlife
