// Package migration turns files of SQL into the ordered steps that build a schema.
//
// It recognises a folder's migration tool from the layout and follows that tool's rules for which
// files count, their order, their down parts, their transactions and their session state. It also
// reads plain scripts and the output of pg_dump. It refuses what it can't follow, such as
// migrations in Go and templates that need values.
//
// The package reads only from an fs.FS. It never connects to a database; package sqlfile runs the
// steps. Open tools.go first, then read.go. config.go has the tools' settings.
//
// # Where the loader differs from the tools
//
// The warning about refused migrations assumes each tool's defaults, so with golang-migrate's x-multi-statement it
// may name a file that runs. Flyway, MyBatis, node-pg-migrate, Prisma and Supabase get no warning about a statement
// that can't run in a transaction. dbmate and sql-migrate fail with "unexpected transaction status idle" if a file
// ends their transaction, and only they get the warning about a file's own COMMIT, although another tool on the
// driver lib/pq may refuse it too.
//
// The loader ignores the checks of Atlas's txtar files, and the production and staging settings of Atlas, Quarkus and
// sql-migrate. It refuses a schema, search_path or role in a tool's URL. A variable of goose's ENVSUB gets its
// default, and is refused if it has none or if .env sets it. The simulator overrides DATABASE_URL in .env. If a
// migration refers to its tool's table of versions, that table is created empty, except for Atlas, MyBatis, Play and
// Sqitch.
//
// Prisma's folders run in the order of Prisma 6.6 to 7.10, which is that of JavaScript's localeCompare in English:
// 2_fix comes before 20260101000000_a, and a before B. Drizzle 1.0 has the same order. Before 6.6, Prisma sorts by
// bytes. Diesel's folders with short numbers, such as 9_a and 10_b, run by value, and by text only if the user names
// the tool. A folder whose only sign of a tool could be a plain comment, such as "-- Up Migration", is read as plain
// SQL if the tool would skip one of its files.
//
// Drizzle's migrations.schema is created before the first file, if the configuration gives it as a string, a constant
// of the same file, or the default of an environment variable. An imported or computed name, or one with spaces,
// isn't followed. The default schema drizzle is created only if a file uses it. A file's own CREATE SCHEMA of that
// name loads, although drizzle-kit would refuse it. In the DSQL mode, Drizzle's files don't share a transaction.
//
// In plain SQL, the summary warns of SET LOCAL and SET TRANSACTION outside a transaction, unless the user has named
// the tool plain. A transaction that a file leaves open is an error. limits.go bounds generated text, includes,
// nesting and symbolic links.
package migration
