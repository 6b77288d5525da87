package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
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

// partnership is an outer join of a locking query.
type partnership struct {
	on       Eval
	nullable []int // the relations that have no row unless on holds
}

// partnerships lists the left joins, each after those below it.
func (c *Compiler) partnerships(from ...tree.FromItem) (out []partnership) {
	for _, f := range from {
		j, ok := f.(*tree.Join)
		if !ok {
			continue
		}
		out = append(out, c.partnerships(j.Left, j.Right)...)
		if j.Kind == ast.JoinLeft {
			out = append(out, partnership{c.Expr(j.On), tree.Rels(j.Right)})
		}
	}
	return out
}

// lock locks the rows that the frame shows, and calls yield with their newest versions unless
// these are no longer part of the result. As in PostgreSQL, the conditions are checked once all
// rows are locked: they need not hold between the new version of one and the old of another.
// The frame shows the old versions again afterwards, since the joins go on with them.
func (q *Query) lock(f *Frame, yield func() (bool, error)) (more bool, err error) {
	changed := false
	for _, l := range q.locks {
		if f.Rows[l.rel] == nil {
			continue // an outer join without a partner
		}
		if f.Tx.ReadOnly() && !catalog.IsTemporary(l.table.Schema) { // in a subquery, which the session doesn't look at
			return false, sqlerr.New("25006", "cannot lock rows of table \"%s\" in a read-only transaction", l.table.Name)
		}
		key, locked, err := f.lockRow(l.table, l.rel, l.options)
		if err != nil || locked.State != mvcc.Changed && locked.State != mvcc.Unchanged {
			return true, err
		}
		if locked.State == mvcc.Unchanged {
			continue
		}
		if !changed {
			changed = true
			defer f.Restore(f.Save())
		}
		if err := f.showNewest(l.rel, key, locked.Row); err != nil {
			return false, err
		}
	}
	if changed {
		if ok, err := q.holdsAgain(f); err != nil || !ok {
			return true, err
		}
	}
	return yield()
}

// holdsAgain checks the conditions on changed rows. An outer join loses a partner that no longer
// fits, and looks for no other.
func (q *Query) holdsAgain(f *Frame) (bool, error) {
	for _, p := range q.partners {
		if !slices.ContainsFunc(p.nullable, func(rel int) bool { return f.Rows[rel] != nil }) {
			continue
		}
		fits, err := Test(p.on, f)
		if err != nil {
			return false, err
		}
		for i := 0; !fits && i < len(p.nullable); i++ {
			f.Keys[p.nullable[i]], f.Rows[p.nullable[i]] = "", nil
		}
	}
	return Test(q.recheck, f)
}

// Lock locks a row that the frame shows and looks at it again if it has changed. It
// reports whether the row still is one that the statement means.
func (f *Frame) Lock(t *catalog.Table, rel int, conditions Eval, o mvcc.LockOptions) (bool, error) {
	key, locked, err := f.lockRow(t, rel, o)
	switch {
	case err != nil:
		return false, err
	case locked.State == mvcc.Overtaken:
		return false, sqlerr.New("27000", "tuple to be updated was already modified by an operation triggered by the current command").
			WithHint("Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.")
	case locked.State != mvcc.Changed:
		f.Keys[rel] = key
		return locked.State == mvcc.Unchanged, nil
	}
	if err := f.showNewest(rel, key, locked.Row); err != nil {
		return false, err
	}
	return Test(conditions, f)
}

func (f *Frame) showNewest(rel int, key txlog.Key, row types.Row) (err error) {
	f.Keys[rel] = key
	f.Rows[rel], err = f.Values.Named(row)
	return err
}

// lockRow locks the row of a relation, and returns the key that it has now.
func (f *Frame) lockRow(t *catalog.Table, rel int, o mvcc.LockOptions) (txlog.Key, mvcc.Locked, error) {
	o.SameRow = true
	locked, err := f.Tx.LockRow(f.Ctx, t, f.Keys[rel], o)
	if err == nil && (locked.State == mvcc.Gone || locked.State == mvcc.Changed) {
		return f.follow(t, rel, locked, o)
	}
	return f.Keys[rel], locked, err
}

// follow locks a row under the primary key that another transaction has given it meanwhile.
// It returns found if there is no such key.
func (f *Frame) follow(t *catalog.Table, rel int, found mvcc.Locked, o mvcc.LockOptions) (txlog.Key, mvcc.Locked, error) {
	key, err := f.Tx.MovedTo(t, f.Keys[rel])
	if key == "" {
		return f.Keys[rel], found, err
	}
	if found, err = f.Tx.LockRow(f.Ctx, t, key, o); err == nil {
		_, err = f.Tx.MovedTo(t, f.Keys[rel]) // it may have moved again during the wait
	}
	return key, found, err
}
