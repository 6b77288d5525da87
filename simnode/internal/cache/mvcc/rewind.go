package mvcc

import "github.com/anywriter/anywriter/simnode/internal/base/txlog"

// Rewind makes the transaction work as on a node that has applied the log only up to lsn, or up to
// Horizon if older versions are gone. 0 ends that from the next snapshot on.
func (t *Txn) Rewind(lsn txlog.LSN) {
	if t.upTo = 0; lsn == 0 || t.finished {
		return
	}
	s := t.store
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	horizon := t.pinned
	for _, pin := range s.pins {
		horizon = min(horizon, pin)
	}
	t.upTo = max(lsn, horizon)
	t.snapshot = t.applied()
	t.pinned, t.began = min(t.pinned, t.snapshot), min(t.began, t.snapshot)
	s.pins[t] = t.pinned
}

// applied returns the newest LSN that the transaction may look at.
func (t *Txn) applied() txlog.LSN {
	if t.upTo != 0 {
		return min(t.upTo, t.store.Applied())
	}
	return t.store.Applied()
}
