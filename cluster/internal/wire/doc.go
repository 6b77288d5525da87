// Package wire groups the parts of PostgreSQL's protocol, and of pgx, that are used on one
// connection: bundle (several commands in a flush), prepared (statements), copystream
// (COPY), syncrep (a warning at COMMIT), trace (pgx's tracers), pgxfield (an unexported
// field), typeoid (its registered types), argtype (arguments that only pgx may read) and stubconn
// (a connection without a server). Package exchange puts them together. Open bundle first.
//
// An upgrade of pgx can affect argmemo, pgxfield and stubconn. Outside this folder it can affect newmethods.go in
// package native, change.go in package hook, and clone.go and rootcerts.go in package dsn.
package wire
