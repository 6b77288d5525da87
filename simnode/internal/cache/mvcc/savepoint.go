package mvcc

import "slices"

// Mark is a point in a transaction to which it can be rolled back. It belongs to
// one Txn; marks taken after one that was rolled back to are void.
type Mark struct {
	writes        writeMark
	reads         int
	notifications int
	onRollback    int
	constraints   constraintMark
	locks         lockMark
}

// Savepoint marks the present state. It costs nothing to keep.
func (t *Txn) Savepoint() Mark {
	return Mark{t.writes.mark(), t.reads.mark(), t.notifications.mark(), len(t.onRollback), t.Constraints.mark(), t.Locks.mark()}
}

// RollbackTo undoes everything since the mark: writes, touched keys, and, as
// PostgreSQL does, the locks that were taken after it.
func (t *Txn) RollbackTo(m Mark) {
	t.writes.rollbackTo(m.writes)
	t.reads.rollbackTo(m.reads)
	t.notifications.rollbackTo(m.notifications)
	t.onRollback.rollbackTo(m.onRollback)
	t.Constraints.rollbackTo(m.constraints)
	t.Locks.rollbackTo(m.locks)
}

// OnRollback calls undo if the transaction is rolled back to an earlier mark.
func (t *Txn) OnRollback(undo func()) { t.onRollback = append(t.onRollback, undo) }

// undoLog has the functions that a rollback calls, newest last. Its length is its mark.
type undoLog []func()

func (l *undoLog) rollbackTo(mark int) {
	for len(*l) > mark {
		last := len(*l) - 1
		undo := (*l)[last]
		*l = slices.Delete(*l, last, last+1)
		undo()
	}
}
