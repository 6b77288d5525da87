// Package advisory is a session's advisory locks: their names, and how often it has taken each.
//
// The locks themselves are keys of package lock, which makes them hold in the whole cluster, finds
// their deadlocks, and frees those of a lost node. Taking one writes nothing to the log.
//
// Open session.go.
package advisory
