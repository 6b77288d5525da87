package hotrow

import "time"

// RecordUnconfirmed is like RecordConflict for a conflict that may not be contention, because
// a function has raised it. It leaves the shape and the shared limiter alone. If serialize is
// set, operations that begin exactly like op get a limiter; otherwise no other operation is
// affected until Confirm.
func (r *Registry) RecordUnconfirmed(op *Op, t *Ticket, previous *Conflict, serialize bool) *Conflict {
	if r == nil || op.sql == "" {
		return nil
	}
	f, now := op.features(), time.Now()
	r.fillOpaque(&f, previous)
	recorded := &Conflict{count: 1, workStart: now, at: now, shape: f.shape, args: *f.args(), unconfirmed: &f}
	if t != nil {
		recorded.workStart, recorded.permits = t.workStart, t.permits
		// A conflict under an exclusive permit isn't counted. A competitor that started before
		// the limiter existed could cause enough of them to disable it.
		if serialize && !t.permits[0].Exclusive() {
			t.permits[0].RecordConflict(false, 0)
			recorded.permits[0] = nil
		}
		t.Cancel()
	}
	if previous != nil {
		recorded.count, recorded.workStart = previous.count+1, previous.workStart
	}
	if serialize {
		r.mu.Lock()
		defer r.mu.Unlock()
		recorded.limiter = r.addExactConflictLocked(&f, "", now).limiter
	}
	return recorded
}

// Confirm counts a conflict of RecordUnconfirmed as contention. It ignores other conflicts
// and nil.
func (r *Registry) Confirm(c *Conflict) {
	if c == nil || c.unconfirmed == nil {
		return
	}
	for _, p := range c.permits {
		if !p.Exclusive() { // it is too late for a pause
			p.RecordConflict(false, 0)
		}
	}
	r.addConflict(c.unconfirmed, "", false, c.permits[1] != nil, time.Now())
}

// MarkTransient records that a retry has succeeded after a conflict that was raised at site.
// sameInput reports whether the retry had sent the same statements and arguments.
func (r *Registry) MarkTransient(site uint64, sameInput bool) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.upsertLocked(transientID(site, sameInput), time.Now())
}

// IsTransient reports whether a retry has recently succeeded after a conflict that was raised
// at site. If sameInput is set, only retries with an unchanged input count.
func (r *Registry) IsTransient(site uint64, sameInput bool) bool {
	if r == nil {
		return false
	}
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.findLocked(transientID(site, true), now) != nil || !sameInput && r.findLocked(transientID(site, false), now) != nil
}

func transientID(site uint64, sameInput bool) uint64 {
	if sameInput {
		return mix(site, 1)
	}
	return site
}
