// Package systems has the functions that tell of the system: its catalogs, settings, transactions and locks.
// Table gives their code by the source of each function in PostgreSQL, as package function
// wants it. It owns the code only: which signatures exist is package pgdata's.
package systems
