package dml

import (
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// mergeCommand is a compiled MERGE. The table is relation 0 of its query, and nil there for
// a row of the source without a partner.
type mergeCommand struct {
	query *eval.Query
	table *catalog.Table
	on    eval.Eval
	whens []mergeWhen
	// inserts, updates and deletes have the triggers of the commands that occur.
	inserts, updates, deletes *hooks
}

// mergeWhen is one WHEN; it does nothing if no command is set.
type mergeWhen struct {
	matched bool
	cond    eval.Eval
	insert  []eval.Eval
	queries []*eval.Subquery
	set     []assignment
	remove  bool
}

// publishedAction returns "update" or "delete" for a WHEN that needs a replica identity, and otherwise "".
func (w *mergeWhen) publishedAction() string {
	switch {
	case w.set != nil:
		return "update"
	case w.remove:
		return "delete"
	}
	return ""
}

func (c *compiler) merge(m *tree.Merge) command {
	out := &mergeCommand{query: c.Query(m.Query), table: m.Table, on: c.Expr(m.On)}
	var set []assignment // UPDATE OF goes by the columns of all actions
	for _, w := range m.Whens {
		when := mergeWhen{matched: w.Matched, cond: c.Expr(w.Cond), insert: c.Exprs(w.Insert), set: c.set(w.Set), remove: w.Delete}
		for _, q := range w.Rows {
			when.queries = append(when.queries, c.SubqueryOf(q))
		}
		switch {
		case when.insert != nil:
			out.inserts = hooksOf(m.Table, "INSERT", nil)
		case when.set != nil:
			set = append(set, when.set...)
			out.updates = hooksOf(m.Table, "UPDATE", set).allGenerated()
		case when.remove:
			out.deletes = hooksOf(m.Table, "DELETE", nil)
		}
		out.whens = append(out.whens, when)
	}
	return out
}

// merging is one execution of a MERGE.
type merging struct {
	*mergeCommand
	*eval.Frame
	insertion        *insertion
	updates, deletes *firing
	done             map[txlog.Key]bool // rows that the command has changed
}

func (c *mergeCommand) run(r *run, around *eval.Frame, _ func(types.Row) error) (string, error) {
	for _, w := range c.whens {
		if action := w.publishedAction(); action != "" {
			if err := r.checkIdentity(c.table, nil, action); err != nil {
				return "", err
			}
		}
	}
	f, err := c.query.Begin(&r.Run, around)
	if err != nil {
		return "", err
	}
	m := &merging{mergeCommand: c, Frame: f, done: map[txlog.Key]bool{}}
	m.insertion = &insertion{insertCommand: &insertCommand{table: c.table, hooks: c.inserts}, Frame: r.NewFrame(around, 2), tx: storing{r.Tx, r}}
	if m.insertion.inserts, err = c.inserts.begin(r); err != nil {
		return "", err
	}
	if m.updates, err = c.updates.begin(r); err != nil {
		return "", err
	}
	if m.deletes, err = c.deletes.begin(r); err != nil {
		return "", err
	}
	found, err := c.query.FindAll(f) // all rows first, so that the command never sees its own writes
	if err != nil {
		return "", err
	}
	n := 0
	for i := range found.Count {
		if err := m.Alive(); err != nil {
			return "", err
		}
		found.Show(f, i)
		changed, err := m.one()
		if err != nil {
			return "", err
		}
		if changed {
			n++
		}
	}
	for _, g := range []*firing{m.deletes, m.updates, m.insertion.inserts} {
		if err := g.done(); err != nil {
			return "", err
		}
	}
	return "MERGE " + strconv.Itoa(n), nil
}

// one does what the first WHEN says that fits the frame's row. It reports whether a row was
// written.
func (m *merging) one() (bool, error) {
	w, err := m.choose()
	if err != nil || w == nil {
		return false, err
	}
	if !w.matched {
		if w.insert == nil {
			return false, nil
		}
		row, err := eval.EvalRow(w.insert, m.Frame)
		if err != nil {
			return false, err
		}
		return m.insertion.one(row)
	}
	if w.set == nil && !w.remove {
		return false, nil
	}
	if m.done[m.Keys[0]] {
		return false, sqlerr.New("21000", "MERGE command cannot affect row a second time").
			WithHint("Ensure that not more than one source row matches any one target row.")
	}
	mode, before := mvcc.ForNoKeyUpdate, m.Rows[0]
	if w.remove {
		mode = mvcc.ForUpdate
	}
	ok, err := m.Lock(m.table, 0, m.on, mvcc.LockOptions{Mode: mode, Wait: mvcc.Block})
	switch {
	case err != nil:
		return false, err
	case !ok: // somebody has taken it away meanwhile
		m.Rows[0] = nil
		return m.one()
	case len(before) > 0 && &before[0] != &m.Rows[0][0]:
		return m.one() // it is another row now, locked
	}
	if m.done[m.Keys[0]] = true; w.remove {
		return m.removeRow()
	}
	return m.updateRow(w)
}

// choose finds the WHEN for the frame's row, nil if none fits.
func (m *merging) choose() (*mergeWhen, error) {
	for i := range m.whens {
		w := &m.whens[i]
		if w.matched != (m.Rows[0] != nil) {
			continue
		}
		if ok, err := eval.Test(w.cond, m.Frame); err != nil || ok {
			return w, err
		}
	}
	return nil, nil
}

func (m *merging) updateRow(w *mergeWhen) (bool, error) {
	for _, q := range w.queries {
		if err := q.Fill(m.Frame); err != nil {
			return false, err
		}
	}
	next, err := apply(w.set, m.Frame)
	if err != nil {
		return false, err
	}
	next, keep, err := m.updates.before(m.Rows[0], next)
	if err != nil || !keep {
		return false, err
	}
	if err := runOf(m.Frame).update(m.table, m.Keys[0], next); err != nil {
		return false, err
	}
	return true, m.updates.after(m.Rows[0], next)
}

func (m *merging) removeRow() (bool, error) {
	if _, keep, err := m.deletes.before(m.Rows[0], nil); err != nil || !keep {
		return false, err
	}
	if err := runOf(m.Frame).remove(m.table, m.Keys[0]); err != nil {
		return false, err
	}
	return true, m.deletes.after(m.Rows[0], nil)
}
