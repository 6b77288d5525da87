// Package catalog looks up the facts that package decision asks of a server's catalog:
// whether the application has overloaded a built-in function, and whether the database has
// tables on other servers.
//
// It owns the queries and the last answer about overloads. It queries only after a failure,
// and never decides an outcome. Open overloads.go or remotetables.go.
package catalog
