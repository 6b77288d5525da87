// Package detached computes the keys and conditions of indexes outside any session, also where they
// call the functions of users. A node needs that while it applies the log.
//
// It never reads a table.
package detached
