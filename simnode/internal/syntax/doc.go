// Package syntax is the wing that reads SQL and PL/pgSQL into trees, with PostgreSQL's own
// grammar. It looks up no name.
//
// It imports only base.
package syntax
