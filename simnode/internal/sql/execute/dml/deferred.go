package dml

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// A transaction can change definitions between an event and what is deferred for it. The table
// of the event keeps its columns meanwhile (55006), but not its name or its triggers, and the
// other table of a foreign key can change in any way.

// renewed returns the event with its trigger and table as they are now. ok is false if the
// trigger has been dropped.
func (e *TriggerEvent) renewed(tx *mvcc.Txn) (_ *TriggerEvent, ok bool) {
	rel, ok := tx.RelationByOID(e.Table.OID)
	if !ok {
		return nil, false
	}
	t := rel.Table
	i := slices.IndexFunc(t.Triggers, func(g catalog.Trigger) bool { return g.OID == e.Trigger.OID && g.Part == e.Trigger.Part })
	if i < 0 {
		return nil, false
	}
	now := *e
	now.Trigger = &t.Triggers[i]
	if t != e.Table && slices.Equal(t.Fields(), e.Table.Fields()) { // the rows of the event fit
		now.Table = t
	}
	return &now, true
}

// withPresentChild returns the reference with its child as it is now, for an event of the parent.
// It is nil if the foreign key has been dropped.
func (ref *reference) withPresentChild(tx *mvcc.Txn) *reference {
	rel, ok := tx.RelationByOID(ref.child.OID)
	if !ok {
		return nil
	}
	if rel.Table == ref.child {
		return ref
	}
	i := slices.IndexFunc(rel.Table.ForeignKeys, func(fk catalog.ForeignKey) bool { return fk.OID == ref.OID })
	if i < 0 {
		return nil
	}
	now := *ref
	now.child, now.ForeignKey = rel.Table, &rel.Table.ForeignKeys[i]
	return &now
}

// lockChild locks the child's table inside an event of the parent, and then is withPresentChild.
func (ref *reference) lockChild(r *run, mode lock.Mode) (*reference, error) {
	top, _ := ref.child.Within(r.Tx)
	if _, err := r.Tx.UseRelated(r.Ctx, top, mode); err != nil {
		return nil, err
	}
	r.Tx.NextCommand()
	return ref.withPresentChild(r.Tx), nil
}

// lockParent is lockChild for an event of the child.
func (ref *reference) lockParent(r *run) (*reference, error) {
	if _, err := r.Tx.UseRelated(r.Ctx, ref.stored, lock.RowShare); err != nil {
		return nil, err
	}
	r.Tx.NextCommand()
	now := ref.withPresentChild(r.Tx)
	if now == nil {
		return nil, nil
	}
	fk := *now.ForeignKey
	fk.Columns = ref.Columns // of the event's row
	return r.reference(ref.child, &fk)
}
