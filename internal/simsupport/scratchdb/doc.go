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
package scratchdb
