// Package system has what Aurora DSQL adds to PostgreSQL: the schema sys, jobs, the role admin and
// the mappings of IAM identities.
//
// A cluster begins with Image, which sys.sql defines. Jobs and mappings are entries of the catalog, so
// they commit, roll back and reach other nodes like any DDL. The package starts no goroutine: a job
// runs with its statement, or after a hold in the first session that takes a snapshot.
//
// Open system.go first, then jobs.go. The tests are in package dsql, in the files that begin
// with "system".
package system
