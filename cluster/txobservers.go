package cluster

import "context"

// txObservers are the RunTx and the Retry that a session's transaction belongs to. The zero
// value is neither.
type txObservers struct {
	// watch is the RunTx that follows the transaction until it ends, or nil.
	watch *txWatch
	// loop is the Retry in whose function the transaction was begun, or nil.
	loop *retryLoop
	// counted is set while loop counts the transaction as one without a request to commit.
	counted bool
	// streamingIn is the Retry that counts the session's open results as a commit, or nil.
	streamingIn *retryLoop
}

// begin finds the observers of a transaction in the context of its Begin.
func (t *txObservers) begin(ctx context.Context, c *Cluster) {
	w, _ := ctx.Value(watchKey{}).(*txWatch)
	if w == nil {
		return
	}
	t.loop = w.loop
	if w.loop != nil {
		w.loop.cluster.CompareAndSwap(nil, c)
	}
	switch {
	case !w.single:
		w.loop.begun.Add(1)
		t.counted = true
	case !w.begun:
		w.begun, t.watch = true, w
	}
}

// commitRequested tells the Retry that the transaction may be committed from now on.
func (t *txObservers) commitRequested() {
	if t.counted {
		t.loop.commits.Add(1)
		t.counted = false
	}
}

// leaveLoop forgets the Retry when the transaction has ended.
func (t *txObservers) leaveLoop() { t.loop, t.counted = nil, false }
