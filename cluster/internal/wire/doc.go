// Package wire groups the parts of PostgreSQL's protocol, and of pgx, that are used on one
// connection: bundle (several commands in a flush), prepared (statements), copystream
// (COPY), syncrep (a warning at COMMIT), trace (pgx's tracers) and pgxfield (its unexported
// fields). Package exchange puts them together. Open bundle first.
package wire
