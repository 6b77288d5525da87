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
package pgcatalog
