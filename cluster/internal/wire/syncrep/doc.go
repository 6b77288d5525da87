// Package syncrep recognises commits for which a PostgreSQL server hasn't waited for
// its synchronous standbys. If the wait is cancelled, the server can't undo the commit:
// it sends a warning and then reports success.
//
// It keeps the last such warning of each connection. Package cluster decides what it
// means for the work. Open syncrep.go.
package syncrep
