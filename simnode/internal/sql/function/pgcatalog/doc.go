// Package pgcatalog makes the rows of PostgreSQL's system catalogs: what PostgreSQL brings
// along, from package pgdata, and what users made, from the descriptors that a transaction
// sees.
//
// It owns the rows of tables in pg_catalog, and of those views that tell of the session or
// the server. All other views are queries over these tables; package catalog has them. It
// stores nothing; a session keeps the rows of the tables until a descriptor changes.
//
// Open source.go first, then form.go (how a row is put together). search.go makes only the
// rows that a key asks for.
//
// A query for one object makes only that object's rows, so a migration that looks before each change
// doesn't pay for the other tables. After a change of the schema, these still make whole catalogs:
//
//   - a cursor, a FOR loop, and a statement that writes or calls a volatile function, because DDL may
//     run while they read;
//   - any condition but = or IN on a name or an OID, and a list that is long or names a built-in
//     object;
//   - in table_constraints and check_constraints before version 18, a constraint_name without table_name
//     that may be the computed name of a NOT NULL column.
//
// The catalogs lack internal triggers, TOAST tables, the partitions' rows of a foreign key, and PostgreSQL's text of
// system views and built-in functions. pg_locks leaves out indexes, catalogs and modes that a stronger mode covers; a
// lock without a pid belongs to a commit whose outcome is unknown. pg_current_wal_lsn counts the records that the
// node has applied, and not bytes.
package pgcatalog
