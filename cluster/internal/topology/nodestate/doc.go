// Package nodestate decides what is known about each node, and which nodes an operation may use.
//
// A node's State is one value. Step moves it on an Event. Reconcile derives what follows from
// the states of all nodes together, and Rank orders the nodes for a Request. Only the reasons
// of type Prohibition forbid a node; everything else ranks it. Place says which work gathers on one writer,
// and writerorder.go how the order of the hosts can choose that writer.
//
// All functions are pure: the package has no clock, no lock and no I/O. Open state.go first.
package nodestate
