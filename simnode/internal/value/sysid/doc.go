// Package sysid has the values of the types by which PostgreSQL names what is inside it:
// transactions (xid, xid8), commands (cid), places of rows (tid) and of the log (pg_lsn).
package sysid
