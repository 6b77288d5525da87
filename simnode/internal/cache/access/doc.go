// Package access notes what one session reads, locks and writes, for hook.Set.Detailed.
//
// Two statements whose accesses don't conflict give the same results in either order. So a
// statement also reports the locks that it releases, and in a SERIALIZABLE transaction all that
// the transaction has read. The package knows of a key only that its first bytes name its table.
//
// Open log.go.
package access
