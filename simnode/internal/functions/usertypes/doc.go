// Package usertypes has the functions of enums, and what their operators call. Table gives
// their code by the source of each function in PostgreSQL, as package library wants it.
package usertypes
