// Package pgdata is what PostgreSQL 15 says of itself in its catalogs: its types,
// functions, operators, casts and aggregates, and the columns of the catalogs. The
// simulated nodes choose among overloaded functions by these tables and answer
// queries of pg_catalog from them. Version has what differs in PostgreSQL 16 to 18.
//
// It owns the facts only: package types reads and writes the values of a type, package
// core has the code of functions. The tables are text files written by
// TestData -write from a running PostgreSQL; they are read when first needed, and
// nothing changes afterwards. TestPgvectorData -write writes those of pgvector.
//
// The data, with the lists of stop words and the rules of unaccent, is the work of the
// PostgreSQL Global Development Group; the file NOTICE of the repository has its licence.
// PostgreSQL's comments on its objects and the bodies of its SQL functions are left out.
//
// Open types.go and procs.go first.
// version.go has what differs in later versions; see also the callers of catalog.ServerVersion.
//
// Versions 16 to 18 keep the messages of 15, most of its built-in objects, and the objects of its extensions. An
// extension's description is the simulator's own, so a dump's COMMENT ON EXTENSION differs. pg_stat_io is empty, and
// the row of transaction_timeout in pg_settings lacks its bounds. With 18, a password in MD5 causes no warning, and
// the system catalogs' own columns have no NOT NULL rows in pg_constraint.
package pgdata
