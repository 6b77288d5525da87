// Package touched keeps the keys that a transaction has used, each with its mode and base, and
// lists them in order for the proposal.
//
// It knows no rows and takes no locks. A Keys belongs to one goroutine.
package touched
