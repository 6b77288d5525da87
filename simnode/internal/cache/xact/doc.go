// Package xact numbers the transactions that ask for it (pg_current_xact_id) and knows how
// each has ended, so that pg_xact_status and pg_current_snapshot agree with the rows that a
// statement sees on any node. The other records of the log get their numbers later, in their
// order, when a number is next asked for; the column xmin shows them. The number of a
// record is forgotten once no row of it can be seen; the outcome of each number stays, as one bit.
//
// All nodes of a cluster share one Ledger in memory, which no fault reaches. It only takes
// notes: the commit protocol never asks it.
package xact
