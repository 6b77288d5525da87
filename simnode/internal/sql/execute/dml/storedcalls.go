package dml

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A writer needs EXECUTE on the functions that a table's checks, generated columns and indexes call for its row.

// calls has the OIDs of the functions that a stored expression calls by name.
type calls []uint32

// analyseStored returns the result of an analysis in c, without code.
func analyseStored(c analyze.Context, analyse func(analyze.Context) (x tree.Expr, slots int, err error)) (s stored, err error) {
	outer := c.Called
	c.Called = func(f *catalog.Function) { // the tree lacks those that are inlined
		s.calls = append(s.calls, f.OID)
		if outer != nil {
			outer(f)
		}
	}
	if s.tree, s.slots, err = analyse(c); err != nil {
		return stored{}, err
	}
	tree.Walk(s.tree, func(e tree.Expr, _ int) {
		if call, ok := e.(*tree.Call); ok && call.Operator() == "" && call.Fn.OID < catalog.FirstUserOID {
			s.calls = append(s.calls, call.Fn.OID)
		}
	}, nil)
	return s, nil
}

// permit is 42501 if a role may not execute one of the functions.
func (all calls) permit(r catalog.Reader, user string) error {
	if len(all) == 0 || !privilege.Limited(r, user) {
		return nil
	}
	for _, oid := range all {
		need := privilege.Need{User: user, Rights: "X"}
		if oid < catalog.FirstUserOID {
			need.Builtin = pgdata.ProcByOID(oid)
		} else {
			need.Function, _ = catalog.FunctionByOID(r, oid)
		}
		if err := need.Check(r); err != nil {
			return err
		}
	}
	return nil
}

// permit is calls.permit for the current role. It looks at each function once in a statement.
func (r *run) permit(all calls) error {
	for i, oid := range all {
		if slices.Contains(r.permitted, oid) {
			continue
		}
		if err := all[i:i+1].permit(r.Tx, r.env.User); err != nil {
			return err
		}
		r.permitted = append(r.permitted, oid)
	}
	return nil
}

// permitIndexes is permit for the indexes that get an entry for a stored row. old is nil for a new row. PostgreSQL
// usually writes no entries for an update that changes no indexed column.
func (r *run) permitIndexes(t *catalog.Table, old, row types.Row) error {
	c, ok := t.Compiled().(*computed)
	if !ok || old != nil && !c.changesIndexed(t, old, row) {
		return nil
	}
	for i := range t.Indexes {
		ix := &t.Indexes[i]
		if err := r.permit(c.wheres[ix.OID].calls); err != nil {
			return err
		}
		for _, key := range c.keys[ix.OID] {
			if denied := r.permit(key.calls); denied != nil && c.has(ix, row) {
				return denied
			}
		}
	}
	return nil
}

// has reports whether an index has an entry for a row that was stored.
func (c *computed) has(ix *catalog.Index, row types.Row) bool {
	if ix.Where == "" {
		return true
	}
	holds, _ := c.Holds(ix, row) // storing the row has reported the error
	return holds
}

// changesIndexed reports whether two states of a row differ in a column that an index reads.
func (c *computed) changesIndexed(t *catalog.Table, old, row types.Row) bool {
	return slices.ContainsFunc(t.Indexes, func(ix catalog.Index) bool {
		columns := slices.DeleteFunc(slices.Concat(ix.Columns, ix.Include), func(column int) bool { return column < 0 })
		changes := func(s stored) bool { return s.readsChanged(t, old, row) }
		return !sameKey(t, columns, old, row) || changes(c.wheres[ix.OID]) || slices.ContainsFunc(c.keys[ix.OID], changes)
	})
}

// readsChanged reports whether the expression reads a column in which two states of a row differ.
func (s stored) readsChanged(t *catalog.Table, old, row types.Row) bool {
	return s.tree != nil && tree.Any(s.tree, func(e tree.Expr) bool {
		c, ok := e.(*tree.Column)
		return ok && c.Attr >= 0 && !sameKey(t, []int{c.Attr}, old, row)
	})
}

// permitGenerated is permit for the stored generated columns that PostgreSQL computes for a row. old is nil for a
// new row.
func (r *run) permitGenerated(t *catalog.Table, old, row types.Row) error {
	rules, err := r.rulesOf(t)
	if err != nil || rules == nil {
		return err
	}
	for _, g := range rules.generated {
		if denied := r.permit(g.calls); denied != nil && !t.Columns[g.column].Virtual && (old == nil || g.readsChanged(t, old, row)) {
			return denied
		}
	}
	return nil
}

// permitWritten is 42501 if the current role may not call the functions for the generated columns or the indexes
// of a row that it has stored.
func (r *run) permitWritten(t *catalog.Table, old, row types.Row) error {
	if !r.mayLackExecute(t) {
		return nil
	}
	return cmp.Or(r.permitGenerated(t, old, row), r.permitIndexes(t, old, row))
}

// mayLackExecute reports whether the table has stored expressions, and the current role isn't a superuser.
func (r *run) mayLackExecute(t *catalog.Table) bool {
	return (t.Rules() != nil || t.Computed() != nil) && privilege.Limited(r.Tx, r.env.User)
}
