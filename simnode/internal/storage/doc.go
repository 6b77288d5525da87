// Package storage is the wing of the shared log. Package volume has the pure state machines of
// the head and the storage nodes, and package service runs them on the fabric.
//
// It imports quorum and world, and shares no memory with a node.
package storage
