// Package texts has the functions of texts and bytes: regular expressions, formatting, hashes, full text search.
// Table gives their code by the source of each function in PostgreSQL, as package function
// wants it. It owns the code only: which signatures exist is package pgdata's.
package texts
