// Package dials answers whether a node may be dialed now.
//
// A Governor owns every reason to say no: the node is cut off, too many dials are in
// progress, it has just come back (pace.go), it has no room for another connection
// (crowd.go), its dials hang (watch.go), or its breaker is open (breaker.go). Pools and
// socket sets ask it and keep no such state. It never dials. Open governor.go first.
package dials
