// Package sqlfile runs files of SQL statement by statement, so that a mistake names its file,
// line and SQLSTATE.
//
// Package migration decides which files run, in which order and in which transactions. This package
// only sends that plan to a server. On the simulator's DSQL mode it lists every statement that
// DSQL refuses (dsql.go). Open run.go; query.go has the statements that a tool sends as one query,
// by the field sends in package migration.
//
// The tests are in package simnode, in the files that begin with "sqlfile".
//
// dbmate, Diesel, golang-migrate, Postgrator and sqlx send a whole file as one query, and so does tern unless the
// file has disable-tx. goose and sql-migrate send a block or a line, Drizzle the text between two breakpoints, and
// Atlas the text up to a file's own delimiter. Such a query is one transaction, even with dbmate's transaction:false
// or after a COMMIT, so LOCK TABLE and SET LOCAL work there. A file in the format of pg_dump runs statement by
// statement, whatever its tool sends. Prisma before 7.4 also sends a file as one query, and gets no warning about a
// new enum value.
//
// In its tool's transaction, a file's use of a new enum value is refused with 55P04. A statement that fails only
// because of its query's transaction still loads, with a warning. In the DSQL mode, so does a change of the schema
// beside another one or a write. The file's own ROLLBACK doesn't undo the statements that its query has before BEGIN:
// the loader commits them, and warns. The loader repeats no transaction that it has committed, so a later statement
// that fails because of its SET LOCAL or ON COMMIT DROP is refused, as by the tool.
package sqlfile
