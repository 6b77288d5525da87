// Package sysviews has the queries behind the views of pg_catalog and information_schema.
//
// They are written for the catalogs of the simulated nodes (package pgcatalog) and name
// the same columns as PostgreSQL's own views; pgdata.Relations has the types that these
// must have. It owns the texts only and reads nothing.
//
// The queries are in catalog.sql and information.sql, each below a line that names its
// view, or the views that are all the same.
package sysviews
