// Package sqlfile runs files of SQL statement by statement, so that a mistake names its file,
// line and SQLSTATE.
//
// It reads plain scripts, the output of pg_dump, and the migrations of goose, dbmate,
// sql-migrate, tern and golang-migrate, of which it skips the down parts. It never writes a
// migration tool's table of versions, and expands no templates and no variables of psql. Open
// load.go first.
package sqlfile
