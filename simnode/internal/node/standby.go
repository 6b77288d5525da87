package node

// Serves is nil when the node can take a snapshot now. In eventual mode that needs no lease, so
// it holds also while the node lags or is cut off. Otherwise it is the error of Reads.
func (n *Node) Serves() error {
	if n.ended() == nil && n.mayRead() {
		return nil
	}
	return n.Reads()
}
