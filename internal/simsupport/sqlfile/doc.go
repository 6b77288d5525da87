// Package sqlfile runs files of SQL statement by statement, so that a mistake names its file,
// line and SQLSTATE.
//
// Package migration decides which files run, in which order and in which transactions. This package
// only sends that plan to a server. On the simulator's DSQL mode it lists every statement that
// DSQL refuses (dsql.go). Open run.go; query.go has the statements that a tool sends as one query,
// by the field sends in package migration.
//
// The tests are in package simnode, in the files that begin with "sqlfile".
package sqlfile
