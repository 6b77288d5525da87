// Package hotrow learns from conflicts which work is contended, and assigns limiters to that
// work. It identifies work by its first statement, both exactly (text and arguments) and by
// shape (the text without literals). Different statements share a limiter if the server names
// the same row in their conflicts. Where that statement may not identify the rows, only frequent
// conflicts count; see rate.go. An argument that can't be read safely is known only once it has been
// sent, so only retries queue by its value; see Op.
//
// The Registry is bounded, and its entries expire. It picks no node and stores only hashes of
// statements and arguments. Open hotrow.go, then ticket.go.
package hotrow
