// Package hotrow learns from conflicts which work is contended, and gives that work its
// lanes. It knows work by the statement that it begins with: exactly, with its arguments,
// and by its shape. A row that the server names joins different statements.
//
// It owns the memory of conflicts, which is bounded and forgets, and the reading of an
// error's DETAIL. It knows no node and keeps only hashes of statements and arguments.
// Open hotrow.go, then claim.go.
package hotrow
