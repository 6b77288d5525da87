// Package jsons has the functions of json and jsonb.
// Table gives their code by the source of each function in PostgreSQL, as package function
// wants it. It owns the code only: which signatures exist is package pgdata's.
package jsons
