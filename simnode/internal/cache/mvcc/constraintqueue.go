package mvcc

import (
	"context"
	"slices"
)

// ConstraintQueue has the checks and triggers that wait for the end of a transaction. They run in
// the order of Defer, each once, unless a rollback takes that run back. The zero value is empty.
type ConstraintQueue struct {
	deferred []*deferral
	timing   timing
	undo     undoLog // undo takes back each run and each SET CONSTRAINTS.
}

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
func (q *ConstraintQueue) Defer(constraint, table uint32, f func(context.Context) error) {
	q.deferred = append(q.deferred, &deferral{constraint: constraint, table: table, run: f})
}

// Pending reports whether something that was deferred for a table is still to be done.
func (q *ConstraintQueue) Pending(table uint32) bool {
	return slices.ContainsFunc(q.deferred, func(d *deferral) bool { return d.table == table && !d.done })
}

// IsDeferred reports whether a constraint waits for the end of the transaction; initially is
// what its definition says.
func (q *ConstraintQueue) IsDeferred(constraint uint32, deferrable, initially bool) bool {
	if !deferrable {
		return false
	}
	if i := slices.Index(q.timing.some, constraint); i >= 0 {
		return q.timing.modes[i]
	}
	if q.timing.said {
		return q.timing.all
	}
	return initially
}

// SetTiming is SET CONSTRAINTS for some constraints, or for all with nil. What is
// immediate from now on is caught up with at once.
func (q *ConstraintQueue) SetTiming(ctx context.Context, constraints []uint32, deferred bool) error {
	before := q.timing
	q.undo = append(q.undo, func() { q.timing = before })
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
	q.timing = next
	if deferred {
		return nil
	}
	return q.runDeferred(ctx, func(d *deferral) bool { return constraints == nil || slices.Contains(constraints, d.constraint) })
}

// HasDeferred reports whether the transaction has deferred any check or trigger.
func (q *ConstraintQueue) HasDeferred() bool { return len(q.deferred) > 0 }

// RunDeferred does all that was deferred, in order.
func (q *ConstraintQueue) RunDeferred(ctx context.Context) error {
	return q.runDeferred(ctx, func(*deferral) bool { return true })
}

func (q *ConstraintQueue) runDeferred(ctx context.Context, wanted func(*deferral) bool) error {
	for i := 0; i < len(q.deferred); i++ { // more may come meanwhile
		d := q.deferred[i]
		if d.done || !wanted(d) {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		d.done = true
		q.undo = append(q.undo, func() { d.done = false })
		if err := d.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

type constraintMark struct{ deferred, undo int }

func (q *ConstraintQueue) mark() constraintMark { return constraintMark{len(q.deferred), len(q.undo)} }

func (q *ConstraintQueue) rollbackTo(m constraintMark) {
	q.undo.rollbackTo(m.undo)
	q.deferred = q.deferred[:m.deferred]
}
