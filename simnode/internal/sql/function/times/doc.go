// Package times has the functions of dates, times and intervals.
// Table gives their code by the source of each function in PostgreSQL, as package function
// wants it. It owns the code only: which signatures exist is package pgdata's.
package times
