// Package scratchdb creates temporary databases on a user's PostgreSQL server, and makes sure that
// they are dropped even if the process is killed.
//
// An Owner holds an advisory lock for as long as it lives, and the names of its databases contain
// the lock's key and a checksum. A database with such a name and no lock is a leftover, which the
// next Owner drops. Each database has a Scope, which says what a run there may use, and records the
// databases and roles that the run creates. The package never drops anything else.
//
// Open owner.go first, then scope.go.
// watch.go and commit.go also keep a run from the server's other databases and roles.
//
// # What a run may do
//
// A run includes its schema and its setup commands. It may copy a template such as template1. It can log in as any
// role, alter only roles that some run has created, and drop only its own. A DO block or a function that does more
// fails at the commit. A run's roles stay if another run, or a database that stays, needs them. Package simtest and
// Explore also refuse ALTER SYSTEM.
//
// The guard doesn't cover these:
//
//   - Foreign tables, COPY … PROGRAM, pg_terminate_backend, tablespaces and replication slots.
//   - Unless the URL's role is a superuser: a write to pg_parameter_acl, a write to a shared catalog through a view
//     or a rule, and a password that a block or a function changes.
//   - A command on a database or a role inside a function that is written in C, that comes from a template which
//     the run hasn't built, or that only a view, a default, a constraint, an operator or an event trigger calls.
//   - Such a command that EXECUTE takes from an argument, or assembles in a procedure, a trigger or a nested call.
package scratchdb
