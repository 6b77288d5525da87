// Package faultsql defines the schema simnode: the SQL functions that inject faults, such as
// "select simnode.kill(2)", and the views of nodes, storage and faults.
//
// It checks arguments, decides whether a call acts before or after its response, and maps errors to
// SQLSTATEs. It keeps no state and runs no SQL: package adminsql does that. Open schema.go first.
//
// A fault begins at once, or right after the response if it would cut the caller off. The node answers a call
// outside the database, so the call meets no statement fault, works without the storage, and leaves nothing in a
// dump. The errors are 42501 for a role that isn't a superuser, 22023 for a bad argument, and 0A000 for a fault
// that isn't available in front of PostgreSQL. view.go has the columns of the views.
package faultsql
