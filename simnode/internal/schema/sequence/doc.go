// Package sequence hands out the values of sequences and the OIDs of new relations.
//
// The position of a sequence is in Counters, which all nodes share; its descriptor in the
// catalog says only where it begins and how it steps. A Session draws from the counters through
// its node's Stock: one value at a time, as many as CACHE says, or out of a block of the node.
// OIDs come from the log, in blocks, by an Allocator. The package never reads the catalog and
// never talks to the storage itself: descriptors and a Fetch are passed in.
//
// Open session.go first, then counters.go. ADR 26 has the reasons.
//
// # Rules of the counters
//
//   - A node draws only while it holds a read lease, which shows that the storage answers. Without one it first
//     sends a request to the log, and fails with 57P03 if that gets no answer. A node whose commits fail for lack
//     of a quorum still draws values.
//   - ALTER SEQUENCE keeps the counter, so a node with an old descriptor repeats no value. nextval waits for an
//     open ALTER SEQUENCE, as in PostgreSQL, but unique values don't depend on that lock.
//   - RESTART begins a second counter, which replaces the first when it has committed.
//   - A rollback of ALTER SEQUENCE takes back the values drawn since, unless another session has drawn too.
//   - Without blocks, a killed node leaves no gap.
package sequence
