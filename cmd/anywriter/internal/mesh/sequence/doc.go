// Package sequence says whether the sequences of a mesh's servers can give out the same IDs, and how far a
// sequence must advance before its server gets the writes. No replication carries a sequence's value.
//
// sequence.go and ranges.go have the decisions, which are pure, read.go the queries, and follower.go
// the steps of anywriter mesh install. Open sequence.go first.
package sequence
