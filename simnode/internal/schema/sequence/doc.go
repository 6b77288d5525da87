// Package sequence hands out the values of sequences and the OIDs of new relations.
//
// The position of a sequence is in Counters, which all nodes share; its descriptor in the
// catalog says only where it begins and how it steps. A Session draws from the counters through
// its node's Stock: one value at a time, as many as CACHE says, or out of a block of the node.
// OIDs come from the log, in blocks, by an Allocator. The package never reads the catalog and
// never talks to the storage itself: descriptors and a Fetch are passed in.
//
// Open session.go first, then counters.go. docs/internals/adr/0029 has the reasons.
package sequence
