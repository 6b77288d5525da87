// Package checkpoint folds a prefix of the log into what it leaves behind: the live rows with
// the LSN of their last write, the parts of undecided transactions, the last record about each
// node and sequence, and the newest notifications. The storage folds and then cuts its log; a
// node loads a checkpoint in place of the records.
//
// It knows keys and bytes only, and does no I/O. A Checkpoint never changes, and shares its
// unchanged pages with the one that it was folded from.
//
// Open checkpoint.go first, then fold.go and page.go.
package checkpoint
