// Package reloption checks the parameters that tables, views and indexes take in WITH.
//
// It owns their names and ranges, as PostgreSQL 15's manual has them under CREATE TABLE, CREATE VIEW
// and CREATE INDEX. It never stores one or gives it an effect.
//
// Open check.go first.
package reloption
