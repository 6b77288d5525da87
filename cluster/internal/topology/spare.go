package topology

import "errors"

// errNoSpare ends the search for a Request with Spare. It doesn't count as an operation
// without a node, because the operation has one.
var errNoSpare = errors.New("no other node has a free connection")

// Readers returns the number of nodes to which read_from lets reads go, well or not.
func (t *Topology) Readers() int {
	n := 0
	for _, g := range t.view.Load().reads {
		n += len(g.nodes)
	}
	return n
}
