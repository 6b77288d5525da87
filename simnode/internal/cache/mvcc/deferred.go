package mvcc

import (
	"context"
	"slices"
)

// deferral is something that a constraint or a trigger does at the end of the transaction.
type deferral struct {
	constraint uint32 // OID
	table      uint32 // whose change has caused it; 0 for none
	run        func(context.Context) error
	done       bool
}

// timing is what SET CONSTRAINTS has said. It is never changed, only replaced.
type timing struct {
	all   bool // of those that aren't in some
	said  bool // all is set
	some  []uint32
	modes []bool
}

// Defer keeps something that COMMIT does before anything else, or SET CONSTRAINTS IMMEDIATE
// for its constraint. A rollback to a savepoint before it takes it back. Until then it is
// pending on table.
func (t *Txn) Defer(constraint, table uint32, f func(context.Context) error) {
	t.deferred = append(t.deferred, &deferral{constraint: constraint, table: table, run: f})
}

// Pending reports whether something that was deferred for a table is still to be done.
func (t *Txn) Pending(table uint32) bool {
	return slices.ContainsFunc(t.deferred, func(d *deferral) bool { return d.table == table && !d.done })
}

// IsDeferred reports whether a constraint waits for the end of the transaction; initially is
// what its definition says.
func (t *Txn) IsDeferred(constraint uint32, deferrable, initially bool) bool {
	if !deferrable {
		return false
	}
	if i := slices.Index(t.timing.some, constraint); i >= 0 {
		return t.timing.modes[i]
	}
	if t.timing.said {
		return t.timing.all
	}
	return initially
}

// SetConstraints is SET CONSTRAINTS for some constraints, or for all with nil. What is
// immediate from now on is caught up with at once.
func (t *Txn) SetConstraints(ctx context.Context, constraints []uint32, deferred bool) error {
	before := t.timing
	t.undo.Push(undoStep{other: func() { t.timing = before }})
	next := timing{all: deferred, said: true}
	if constraints != nil {
		next = timing{all: before.all, said: before.said, some: slices.Clone(before.some), modes: slices.Clone(before.modes)}
		for _, oid := range constraints {
			if i := slices.Index(next.some, oid); i >= 0 {
				next.modes[i] = deferred
				continue
			}
			next.some, next.modes = append(next.some, oid), append(next.modes, deferred)
		}
	}
	t.timing = next
	if deferred {
		return nil
	}
	return t.runDeferred(ctx, func(d *deferral) bool { return constraints == nil || slices.Contains(constraints, d.constraint) })
}

// RunDeferred does all that was deferred, in order.
func (t *Txn) RunDeferred(ctx context.Context) error {
	return t.runDeferred(ctx, func(*deferral) bool { return true })
}

func (t *Txn) runDeferred(ctx context.Context, wanted func(*deferral) bool) error {
	for i := 0; i < len(t.deferred); i++ { // more may come meanwhile
		d := t.deferred[i]
		if d.done || !wanted(d) {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		d.done = true
		t.undo.Push(undoStep{other: func() { d.done = false }})
		if err := d.run(ctx); err != nil {
			return err
		}
	}
	return nil
}
