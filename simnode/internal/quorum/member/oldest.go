package member

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// Oldest takes in the lowest base that this node's transactions can propose, for the heartbeats,
// and returns the lowest of all nodes that may be alive. A silent peer counts with its last word.
func (t *Tracker) Oldest(own txlog.LSN) txlog.LSN {
	t.oldest = own
	for i := range t.peers {
		if p := &t.peers[i]; p.released == 0 || len(p.fences) > 0 {
			own = min(own, p.oldest)
		}
	}
	return own
}
