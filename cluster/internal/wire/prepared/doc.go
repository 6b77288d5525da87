// Package prepared lets a server describe statements, and keeps them prepared by name
// if the connection has a server session of its own.
//
// Behind a pooler in transaction mode each flush may reach another server session, in
// which a prepared statement is missing, or belongs to another client. So the first
// description on a connection also asks for the session's process ID, which shows
// whether there is a pooler. If there is, no statement is kept by name, unless the program
// says that its pooler keeps names (poolernames.go). The package owns that decision.
//
// It also remembers the statements of each connection (cache.go), those that the application
// has prepared through pgx (names.go), and the texts that a server has accepted (checked.go).
// It runs no statement. Open prepared.go.
//
// pgx doesn't export the names of pgx.Conn.Prepare. A tracer records them, and Prepare with a cancelled context
// shows whether pgx still has one. After a Prepare has failed in its Describe step, a deallocated name keeps
// working until the next Prepare.
package prepared
