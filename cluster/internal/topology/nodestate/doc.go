// Package nodestate decides what is known about each node, and which nodes an operation may use.
//
// A node's State is one value. Step moves it on an Event. Reconcile derives what follows from
// the states of all nodes together, and Rank orders the nodes for a Request. Only the reasons
// of type Prohibition forbid a node; everything else ranks it. TargetOf says which work gathers on
// one writer, and writerorder.go how the order of the hosts can choose that writer.
//
// All functions are pure: the package has no clock, no lock and no I/O. Open state.go first.
//
// Where to look:
//
//   - reconcile.go: how the nodes of a list are known to belong together
//   - elected.go: where package election chooses the one writer instead of the tenures
//   - tenure.go: whether a writer keeps its position in the order of the writers; contact.go has the
//     evidence, and pinning.go chooses the one writer from it
//   - maxlag.go: when a node counts as lagging
//   - nextprobe.go: what the prober does next; content.go: what a probe asks for
//   - silence.go: when a silent node's sessions are cut
//   - offline.go: what happens to a node that isn't online
//   - addresschange.go: what happens when an address leads to another server
//   - timeline.go: how work is kept off an old primary
//   - version.go: the version whose functions count as built in
package nodestate
