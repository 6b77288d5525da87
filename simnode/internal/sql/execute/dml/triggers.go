package dml

import (
	"cmp"
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Triggers runs the functions of triggers.
type Triggers interface {
	// Fire calls a trigger's function if its condition holds. The result is the row that
	// a BEFORE trigger of a row wants stored, nil if the row shall be left out; ok is false
	// if nothing was called.
	Fire(ctx context.Context, tx *mvcc.Txn, e *TriggerEvent) (row types.Row, ok bool, err error)
	// Holds tells whether a trigger's condition holds.
	Holds(ctx context.Context, tx *mvcc.Txn, e *TriggerEvent) (bool, error)
}

// TriggerEvent is what a trigger is called for.
type TriggerEvent struct {
	Trigger  *catalog.Trigger
	Table    *catalog.Table
	Part     uint32    // the partition that has the row, 0 for none
	Event    string    // INSERT, UPDATE, DELETE or TRUNCATE
	Old, New types.Row // nil where there is none
	// OldRows and NewRows are those of the transition tables.
	OldRows, NewRows []types.Row
}

// hooks are the triggers that a command fires for one event, in the order of their names.
type hooks struct {
	table                   *catalog.Table
	event                   string
	set                     []assignment // of UPDATE
	setsGenerated           bool         // see allGenerated
	beforeRow, afterRow     []*catalog.Trigger
	beforeAll, afterAll     []*catalog.Trigger
	insteadOf               []*catalog.Trigger
	keepsOldRows, keepsRows bool // for transition tables
	// moves are the row triggers of DELETE and INSERT, for an UPDATE that takes a row to another partition.
	moves []*hooks
}

// hooksOf finds the triggers of a table, nil if none concerns the event. set are the columns
// that UPDATE names.
func hooksOf(t *catalog.Table, event string, set []assignment) *hooks {
	h := &hooks{table: t, event: event, set: set}
	found := false
	for i := range t.Triggers {
		g := &t.Triggers[i]
		if g.Enabled == 'D' || !slices.Contains(g.Events, event) || event == "UPDATE" && !h.mayConcern(g) {
			continue
		}
		found = true
		h.keepsOldRows, h.keepsRows = h.keepsOldRows || g.Old != "", h.keepsRows || g.New != ""
		to := &h.afterAll
		switch {
		case g.Timing == "INSTEAD OF":
			to = &h.insteadOf
		case g.EachRow && g.Timing == "BEFORE":
			to = &h.beforeRow
		case g.EachRow:
			to = &h.afterRow
		case g.Timing == "BEFORE":
			to = &h.beforeAll
		}
		*to = append(*to, g)
	}
	if event == "UPDATE" && t.Kind() == catalog.KindPartitioned {
		for _, half := range []string{"DELETE", "INSERT"} {
			if other := hooksOf(t, half, nil); other != nil {
				h.moves = append(h.moves, &hooks{table: t, event: half, beforeRow: other.beforeRow, afterRow: other.afterRow})
			}
		}
	}
	if !found && h.moves == nil {
		return nil
	}
	for _, list := range [][]*catalog.Trigger{h.beforeRow, h.afterRow, h.beforeAll, h.afterAll, h.insteadOf} {
		slices.SortFunc(list, func(a, b *catalog.Trigger) int { return cmp.Compare(a.Name, b.Name) })
	}
	return h
}

// through drops the statement triggers of the topmost table if the command names a partition.
// h and named may be nil.
func (h *hooks) through(named *catalog.Table) *hooks {
	if h != nil && named != nil && named.IsPart() {
		h.beforeAll, h.afterAll = nil, nil
	}
	return h
}

// firing is one execution of a command with triggers; nil is one without any.
type firing struct {
	*hooks
	*run
	*batch
}

// batch is what one statement does to one table by one event, with its commands in WITH and the
// actions of its foreign keys. Statement triggers fire once for it. It is closed when a trigger
// has seen its transition tables.
type batch struct {
	first         *hooks // of the command that began it
	oldRows, rows []types.Row
	commands      int // that have ended
}

// begin fires the triggers before a statement.
func (h *hooks) begin(r *run) (*firing, error) {
	if h == nil {
		return nil, nil
	}
	for _, b := range r.queue.batches {
		if b.first.table.OID == h.table.OID && b.first.event == h.event {
			return &firing{h, r, b}, nil
		}
	}
	f := &firing{h, r, &batch{first: h}}
	r.queue.batches = append(r.queue.batches, f.batch)
	for _, g := range h.beforeAll {
		if _, _, err := f.call(&TriggerEvent{Trigger: g, Table: h.table, Event: h.event}); err != nil {
			return nil, err
		}
	}
	return f, nil
}

func (f *firing) call(e *TriggerEvent) (types.Row, bool, error) {
	if fires, err := f.fires(e.Trigger); !fires {
		return nil, false, err
	}
	if f.env.Triggers == nil {
		return nil, false, sqlerr.Unsupported("a trigger here")
	}
	return f.env.Triggers.Fire(f.Ctx, f.Tx, e)
}

// before fires the triggers before a row is stored or deleted. It gives the row to store;
// keep is false if the row is to be left as it is.
func (f *firing) before(old, row types.Row) (next types.Row, keep bool, err error) {
	if f == nil {
		return row, true, nil
	}
	part, err := f.partOf(old, row)
	if err != nil {
		return nil, false, err
	}
	for _, g := range f.beforeRow {
		got, called, err := f.call(&TriggerEvent{Trigger: g, Table: f.table, Part: part, Event: f.event, Old: old, New: row})
		switch {
		case err != nil:
			return nil, false, err
		case called && got == nil:
			return nil, false, nil
		case called && row != nil:
			row = withoutVirtual(f.table, got)
		}
	}
	moved, err := f.moved(old, row)
	keep = err == nil
	for i := 0; moved && keep && i < len(f.moves); i++ {
		if half := (&firing{f.moves[i], f.run, f.batch}); half.event == "DELETE" {
			_, keep, err = half.before(old, nil)
		} else {
			row, keep, err = half.beforeRouted(row)
		}
	}
	return row, keep, err
}

// withoutVirtual copies a trigger's row, so that generated columns can be set in it. What the trigger has
// assigned to a virtual column is lost.
func withoutVirtual(t *catalog.Table, row types.Row) types.Row {
	row = slices.Clone(row)
	for i := range t.Columns {
		if t.Columns[i].Virtual {
			row[i] = nil
		}
	}
	return row
}

// beforeRouted is before for a new row whose values choose its partition. The triggers are those of
// that partition, so they can't send the row to another one.
func (f *firing) beforeRouted(row types.Row) (next types.Row, keep bool, err error) {
	if f == nil || f.table.Partition == nil || len(f.beforeRow) == 0 {
		return f.before(nil, row)
	}
	from, err := f.partOf(row, nil)
	if err != nil {
		return nil, false, err
	}
	part, ok := f.Tx.RelationByOID(from)
	if !ok || part.Table.Kind() == catalog.KindPartitioned {
		return row, true, nil // no partition takes it, which fit reports
	}
	if next, keep, err = f.before(nil, row); err != nil || !keep {
		return nil, false, err
	}
	to, err := f.partOf(next, nil)
	switch {
	case err != nil || to == from:
		return next, err == nil, err
	case slices.ContainsFunc(f.beforeRow, func(g *catalog.Trigger) bool { return g.Part == 0 }):
		return nil, false, sqlerr.New("0A000", "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported")
	}
	return nil, false, f.outsidePartition(part.Table, next)
}

// moved reports whether an update takes a row to another partition.
func (f *firing) moved(old, row types.Row) (bool, error) {
	if f.table.Partition == nil || f.event != "UPDATE" {
		return false, nil
	}
	from, err := f.partOf(old, nil)
	if err != nil {
		return false, err
	}
	to, err := f.partOf(row, nil)
	return from != to, err
}

// afterMove queues the triggers of a moved row. As in PostgreSQL, those of UPDATE don't fire.
func (f *firing) afterMove(old, row types.Row) (err error) {
	for i := 0; err == nil && i < len(f.moves); i++ {
		if half := (&firing{f.moves[i], f.run, f.batch}); half.event == "DELETE" {
			err = half.after(old, nil)
		} else {
			err = half.after(nil, row)
		}
	}
	return err
}

// partOf returns the partition of row, or for nil that of other. It is 0 in a table without any.
func (f *firing) partOf(row, other types.Row) (uint32, error) {
	if f.table.Partition == nil {
		return 0, nil
	}
	rules, err := f.rulesOf(f.table)
	if err != nil || rules == nil || rules.part == nil {
		return 0, err
	}
	if row == nil {
		row = other
	}
	d, err := rules.part.value(f.run, row)
	oid, _ := d.(uint32)
	return oid, err
}

// replaces reports whether the triggers do the work themselves: those of a view.
func (h *hooks) replaces() bool { return h != nil && len(h.insteadOf) > 0 }

// instead fires the triggers that do what the command would do with a row. It gives the row
// as they leave it; done is false if they have left it alone.
func (f *firing) instead(old, row types.Row) (next types.Row, done bool, err error) {
	for _, g := range f.insteadOf {
		got, _, err := f.call(&TriggerEvent{Trigger: g, Table: f.table, Event: f.event, Old: old, New: row})
		if err != nil || got == nil {
			return nil, false, err
		}
		if row != nil {
			row = got
		}
	}
	return row, true, nil
}

// changes reports whether a function has run before the present row was stored, which may
// have changed that row itself.
func (f *firing) changes() bool { return f != nil && len(f.beforeRow)+len(f.moves) > 0 }

// after notes a row that was stored or deleted, for the triggers that run when the statement
// is complete.
func (f *firing) after(old, row types.Row) error {
	if f == nil {
		return nil
	}
	if f.keepsOldRows && old != nil {
		f.oldRows = append(f.oldRows, old)
	}
	if f.keepsRows && row != nil {
		f.rows = append(f.rows, row)
	}
	if moved, err := f.moved(old, row); err != nil {
		return err
	} else if moved {
		return f.afterMove(old, row)
	}
	part, err := f.partOf(row, old)
	if err != nil {
		return err
	}
	for _, g := range f.afterRow {
		if err := f.later(&TriggerEvent{Trigger: g, Table: f.table, Part: part, Event: f.event, Old: old, New: row}); err != nil {
			return err
		}
	}
	return nil
}

// later lets a trigger run at the end of the statement, or of the transaction.
func (f *firing) later(e *TriggerEvent) error {
	if fires, err := f.fires(e.Trigger); !fires {
		return err
	}
	if e.Trigger.When != "" { // it is about the moment of the event
		if holds, err := f.env.Triggers.Holds(f.Ctx, f.Tx, e); err != nil || !holds {
			return err
		}
	}
	env, tx, role := f.env, f.Tx, f.queuingRole()
	if tx.Constraints.IsDeferred(e.Trigger.OID, e.Trigger.Deferrable, e.Trigger.Deferred) {
		tx.Constraints.Defer(e.Trigger.OID, cmp.Or(e.Part, e.Table.OID), func(ctx context.Context) error {
			now, ok := e.renewed(tx)
			if !ok {
				return nil
			}
			defer env.resume(role)()
			_, _, err := env.Triggers.Fire(ctx, tx, now)
			return err
		})
		return nil
	}
	ended := f.commands
	f.queue.add(func() error {
		if !e.Trigger.EachRow && f.commands != ended {
			return nil // a later command of the batch has queued it again
		}
		if e.Trigger.Old != "" || e.Trigger.New != "" {
			f.queue.batches = slices.DeleteFunc(f.queue.batches, func(b *batch) bool { return b == f.batch })
		}
		e.OldRows, e.NewRows = f.oldRows, f.rows
		defer env.resume(role)()
		_, _, err := f.call(e)
		return err
	})
	return nil
}

// queuingRole returns the role that a trigger queued now runs as. Before version 18 that is "", for whichever
// role is current when the trigger fires.
func (r *run) queuingRole() string {
	if r.Values.Version < pgdata.V18 {
		return ""
	}
	return r.env.User
}

// resume makes a result of queuingRole the current user until restore is called.
func (e *Env) resume(role string) (restore func()) {
	if role == "" || role == e.User {
		return func() {}
	}
	return e.RunAs(role)
}

// done lets the triggers run that a statement fires at its end.
func (f *firing) done() error {
	if f == nil {
		return nil
	}
	f.commands++
	for _, g := range f.afterAll {
		if err := f.later(&TriggerEvent{Trigger: g, Table: f.table, Event: f.event}); err != nil {
			return err
		}
	}
	return nil
}

// FireTruncate fires the triggers of TRUNCATE on a table: BEFORE ones, or AFTER ones.
func FireTruncate(ctx context.Context, env *Env, tx *mvcc.Txn, t *catalog.Table, timing string) error {
	h := hooksOf(t, "TRUNCATE", nil)
	if h == nil {
		return nil
	}
	before := env.enter(ctx, tx)
	defer before.leave()
	r := env.newRun(ctx, tx, env.Values, 0, &queue{})
	if timing == "BEFORE" {
		_, err := h.begin(r)
		return err
	}
	if err := (&firing{h, r, &batch{}}).done(); err != nil {
		return err
	}
	return r.complete()
}
