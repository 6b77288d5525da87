package operator

import (
	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/tree"
)

// rowLock locks the row of one relation.
type rowLock struct {
	rel     int
	table   *catalog.Table
	options mvcc.LockOptions
}

func (c *Compiler) locks(q *tree.Query) []rowLock {
	out := []rowLock{}
	for _, l := range q.Locks {
		options := mvcc.LockOptions{Mode: lockModes[l.Strength], Wait: lockWaits[l.Wait]}
		for _, rel := range l.Rels {
			if t := q.Rels[rel].Table; t != nil && !t.System() {
				out = append(out, rowLock{rel, t, options})
			}
		}
	}
	return out
}

var (
	lockModes = map[ast.LockStrength]mvcc.LockMode{
		ast.LockUpdate: mvcc.ForUpdate, ast.LockNoKeyUpdate: mvcc.ForNoKeyUpdate,
		ast.LockShare: mvcc.ForShare, ast.LockKeyShare: mvcc.ForKeyShare,
	}
	lockWaits = map[ast.LockWait]mvcc.LockWait{
		ast.WaitBlock: mvcc.Block, ast.WaitNoWait: mvcc.NoWait, ast.WaitSkip: mvcc.SkipLocked,
	}
)

// lock locks the rows that the frame shows. It reports false if they are no longer part
// of the result.
func (q *Query) lock(f *Frame) (bool, error) {
	for _, l := range q.locks {
		if f.Rows[l.rel] == nil {
			continue // an outer join without a partner
		}
		ok, _, err := f.lockRow(l.table, l.rel, q.recheck, l.options)
		if err != nil || !ok {
			return false, err
		}
	}
	return true, nil
}

// Lock locks a row that the frame shows and looks at it again if it has changed. It
// reports whether the row still is one that the statement means.
func (f *Frame) Lock(t *catalog.Table, rel int, conditions Eval, o mvcc.LockOptions) (bool, error) {
	ok, overtaken, err := f.lockRow(t, rel, conditions, o)
	if overtaken {
		return false, sqlerr.New("27000", "tuple to be updated was already modified by an operation triggered by the current command").
			WithHint("Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.")
	}
	return ok, err
}

// lockRow also reports whether a later command of the transaction has changed the row. A query
// skips such a row, and a command that writes fails.
func (f *Frame) lockRow(t *catalog.Table, rel int, conditions Eval, o mvcc.LockOptions) (ok, overtaken bool, err error) {
	o.SameRow = true
	locked, err := f.Tx.LockRow(f.Ctx, t, f.Keys[rel], o)
	if err == nil && (locked.State == mvcc.Gone || locked.State == mvcc.Changed) {
		locked, err = f.follow(t, rel, locked, o)
	}
	if err != nil {
		return false, false, err
	}
	if locked.State == mvcc.Changed {
		if f.Rows[rel], err = f.Values.Named(locked.Row); err != nil {
			return false, false, err
		}
		ok, err = Test(conditions, f)
		return ok, false, err
	}
	return locked.State == mvcc.Unchanged, locked.State == mvcc.Overtaken, nil
}

// follow locks a row under the primary key that another transaction has given it meanwhile.
// It returns found if there is no such key.
func (f *Frame) follow(t *catalog.Table, rel int, found mvcc.Locked, o mvcc.LockOptions) (mvcc.Locked, error) {
	key, err := f.Tx.MovedTo(t, f.Keys[rel])
	if key == "" {
		return found, err
	}
	if found, err = f.Tx.LockRow(f.Ctx, t, key, o); err == nil {
		_, err = f.Tx.MovedTo(t, f.Keys[rel]) // it may have moved again during the wait
	}
	f.Keys[rel] = key
	return found, err
}
