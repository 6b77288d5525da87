// Package keyqueue lets one operation at a time work on a key, in the order in
// which they came. Two transactions that change the same row can't both win; the
// one that waits here for the other loses a moment, the one that doesn't loses
// everything it has done.
//
// It owns the queues, one for each key that is in use and none for any other, the lanes
// for work that is only believed to conflict, and what is counted of both. It starts no
// goroutine and knows no server and no node: an operation that leaves wakes the next one.
// Open keyqueue.go, then lane.go.
package keyqueue
