// Package service runs the shared volume on the fabric: three heads and six storage
// nodes in three AZs, each a thin shell around the state machine of package
// volume.
//
// It owns their goroutines, their clock and what a stopped process keeps. It is
// the supervisor that reports exited processes, and the operator that changes the
// members and replaces storage nodes. It decides nothing about the log: that is
// volume's. Nodes never import it; they know the volume's addresses and talk in
// encoded messages.
//
// Open volume.go first; head.go and storage.go are the two shells.
package service
