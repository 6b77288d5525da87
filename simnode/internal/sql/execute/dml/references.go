package dml

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// reference is a foreign key with both its tables. The key's columns are columns in the
// child, and referred in the parent, in the same order.
type reference struct {
	*catalog.ForeignKey
	child, parent *catalog.Table
	// stored has the parent's rows: it is the parent, or the topmost table above a partition.
	// index is one of its indexes.
	stored   *catalog.Table
	index    *catalog.Index
	referred []int
	// wide says that the index also has the keys of other partitions than the parent.
	wide bool
}

// reference finds the parent of a foreign key.
func (r *run) reference(child *catalog.Table, fk *catalog.ForeignKey) (*reference, error) {
	out := &reference{ForeignKey: fk, child: child, parent: child}
	if fk.Table != child.OID {
		rel, ok := r.Tx.RelationByOID(fk.Table)
		if !ok || rel.Table == nil {
			return nil, sqlerr.New("XX000", "foreign key \"%s\" leads to no table", fk.Name)
		}
		out.parent = rel.Table
	}
	if out.index = out.parent.Index(fk.Key); out.index == nil {
		return nil, sqlerr.New("XX000", "foreign key \"%s\" leads to no index", fk.Name)
	}
	out.stored, out.referred = out.parent, fk.Referred(out.index)
	if out.parent.IsPart() {
		return out, out.throughTop(r.Tx)
	}
	return out, nil
}

// convert gives a value of one column as the other side of the key has it; ok is false if no
// value there can be equal to it.
func convert(d types.Datum, from, to *catalog.Column, env types.Env) (out types.Datum, ok bool) {
	if from.Type == to.Type || d == nil {
		return d, true
	}
	out, err := types.Cast(d, from.Type, to.Type, types.NoTypmod, types.Explicit, env)
	if err != nil {
		return nil, false
	}
	back, err := types.Cast(out, to.Type, from.Type, types.NoTypmod, types.Explicit, env)
	return out, err == nil && types.Compare(back, d, env.BaseType(from.Type)) == 0
}

// sameKey reports whether two rows agree in some columns; NULL is like NULL.
func sameKey(t *catalog.Table, columns []int, a, b types.Row) bool {
	for _, c := range columns {
		if a[c] == nil || b[c] == nil {
			if a[c] != b[c] {
				return false
			}
		} else if types.Compare(a[c], b[c], t.Columns[c].Type) != 0 {
			return false
		}
	}
	return true
}

// nulls counts the NULLs among some columns.
func nulls(columns []int, row types.Row) int {
	n := 0
	for _, c := range columns {
		if row[c] == nil {
			n++
		}
	}
	return n
}

// storing is a transaction whose new rows are held against those that they refer to, and
// against others with their keys.
type storing struct {
	*mvcc.Txn
	run *run
}

// Insert is mvcc.Txn.Insert with all that the table's constraints ask for.
func (s storing) Insert(ctx context.Context, t *catalog.Table, row types.Row, arbiters ...uint32) (txlog.Key, error) {
	r := s.run
	key, err := s.Txn.Insert(ctx, t, row, arbiters...)
	if err == nil {
		err = r.permitWritten(t, nil, row)
	}
	if err == nil && t.Compares() {
		err = r.compare(t, key, nil, row)
	}
	if err == nil {
		err = r.refer(t, key, nil, row)
	}
	return key, err
}

// replace stores a new state of a locked row, and looks at the foreign keys on both sides.
func (r *run) replace(t *catalog.Table, key txlog.Key, next types.Row) error {
	if len(t.ForeignKeys)+len(t.Referencing) == 0 && !t.Compares() && t.Partition == nil && !r.mayLackExecute(t) {
		_, err := r.Tx.Update(r.Ctx, t, key, next)
		return err
	}
	old, wasWritten := r.Tx.Current(t, key), r.Tx.HasWritten(t, key)
	if err := r.checkIdentityOfPart(t, old, "update"); err != nil {
		return err
	}
	now, err := r.Tx.Update(r.Ctx, t, key, next)
	if err != nil {
		return err
	}
	if err := r.permitWritten(t, old, next); err != nil {
		return err
	}
	if err := r.compare(t, now, old, next); err != nil {
		return err
	}
	if err := r.leave(t, old, next); err != nil {
		return err
	}
	if wasWritten { // its former state may await a check, so as in PostgreSQL every key counts as changed
		old = make(types.Row, len(old))
	}
	return r.refer(t, now, old, next)
}

// remove deletes a locked row, and looks at the foreign keys that lead to it.
func (r *run) remove(t *catalog.Table, key txlog.Key) error {
	if len(t.Referencing) == 0 && len(r.refusingParts(t, "delete")) == 0 {
		return r.Tx.Delete(r.Ctx, t, key)
	}
	old := r.Tx.Current(t, key)
	if err := r.checkIdentityOfPart(t, old, "delete"); err != nil {
		return err
	}
	if err := r.Tx.Delete(r.Ctx, t, key); err != nil {
		return err
	}
	return r.leave(t, old, nil)
}

// refer looks for the rows that a stored row refers to; old is its former state, nil for a
// new row.
func (r *run) refer(t *catalog.Table, key txlog.Key, old, row types.Row) error {
	if r.env.Replica {
		return nil
	}
	if err := r.referAs(t, t, key, old, row); err != nil || t.Partition == nil {
		return err
	}
	for _, part := range r.keyedParts(t) {
		if in, err := r.inPart(part, row); err != nil || !in {
			if err != nil {
				return err
			}
			continue
		}
		before := old
		if old != nil {
			was, err := r.inPart(part, old)
			if err != nil {
				return err
			}
			if !was {
				before = nil
			}
		}
		if err := r.referAs(t, part, key, before, row); err != nil {
			return err
		}
	}
	return nil
}

// referAs looks at the foreign keys of child, which is t or a partition of it. What isn't
// found now may still come before the statement is complete, or the transaction, if the
// constraint is deferred.
func (r *run) referAs(t, child *catalog.Table, key txlog.Key, old, row types.Row) error {
	if child.KeysOff {
		return nil
	}
	for i := range child.ForeignKeys {
		fk := &child.ForeignKeys[i]
		n := nulls(fk.Columns, row)
		if n == len(fk.Columns) || n > 0 && fk.Match != 'f' || old != nil && sameKey(t, fk.Columns, old, row) {
			if old == nil && r.Tx.Constraints.IsDeferred(fk.OID, fk.Deferrable, fk.Deferred) { // pending in PostgreSQL too
				r.Tx.Constraints.Defer(fk.OID, child.OID, func(context.Context) error { return nil })
			}
			continue
		}
		ref, err := r.reference(child, fk)
		if err != nil {
			return err
		}
		if !r.Tx.Constraints.IsDeferred(fk.OID, fk.Deferrable, fk.Deferred) {
			if found, err := r.findAtOnce(ref, row); err != nil || found {
				if err != nil {
					return err
				}
				continue
			}
		}
		r.atEnd(fk.OID, child.OID, fk.Deferrable, fk.Deferred, func(r *run) error {
			if err := r.Tx.Unbuffer(r.Ctx, t); err != nil {
				return err
			}
			now := r.Tx.Current(t, key)
			if now == nil || !sameKey(t, fk.Columns, now, row) {
				return nil // another event speaks of what the row is now
			}
			ref, err := ref.lockParent(r)
			if err != nil || ref == nil {
				return err
			}
			found, err := r.find(ref, row)
			if err == nil && !found {
				err = ref.missing(r, row)
			}
			return err
		})
	}
	return nil
}

// findAtOnce is find within the statement. It finds nothing in a parent whose definition has changed
// since the statement's snapshot.
func (r *run) findAtOnce(ref *reference, row types.Row) (bool, error) {
	if current, err := r.Tx.UseRelated(r.Ctx, ref.stored, lock.RowShare); !current {
		return false, err
	}
	return r.find(ref, row)
}

// find reports whether the row that a child refers to is there, and keeps it there.
func (r *run) find(ref *reference, row types.Row) (bool, error) {
	parent := ref.key(r, row)
	if may, err := r.mayHold(ref, parent); err != nil || !may {
		return false, err
	}
	return r.Tx.Refer(r.Ctx, ref.stored, ref.index, parent)
}

// key gives a row of the parent with the key of a child and nothing else, nil if there can't
// be one.
func (ref *reference) key(r *run, row types.Row) types.Row {
	parent := make(types.Row, len(ref.parent.Columns))
	for i, c := range ref.Columns {
		if row[c] == nil {
			return nil // MATCH FULL
		}
		to := ref.referred[i]
		var ok bool
		if parent[to], ok = convert(row[c], &ref.child.Columns[c], &ref.parent.Columns[to], r.Values); !ok {
			return nil
		}
	}
	return parent
}

// Validate is 23503 if a row of a table has no parent. Both tables are locked.
func Validate(ctx context.Context, env *Env, tx *mvcc.Txn, t *catalog.Table, fk *catalog.ForeignKey) error {
	before := env.enter(ctx, tx)
	defer before.leave()
	r := env.newRun(ctx, tx, env.values(tx), 0, &queue{})
	ref, err := r.reference(t, fk)
	if err != nil {
		return err
	}
	top, holds := t, (*Expression)(nil)
	if t.IsPart() {
		top, _ = t.Within(tx)
		if holds, err = env.Within(ctx, tx, t); err != nil {
			return err
		}
	}
	return r.inside(func(r *run) error {
		return tx.Each(ctx, top, func(_ txlog.Key, row types.Row) error {
			if holds != nil {
				if in, err := holds.Eval(row); err != nil || in != true {
					return err
				}
			}
			return r.validate(ref, row)
		})
	})
}

func (r *run) validate(ref *reference, row types.Row) error {
	if n := nulls(ref.Columns, row); n == len(ref.Columns) || n > 0 && ref.Match != 'f' {
		return nil
	}
	parent := ref.key(r, row)
	has, err := r.mayHold(ref, parent)
	if has {
		has, err = r.Tx.Has(r.Ctx, ref.stored, ref.index, parent)
	}
	if err != nil || has {
		return err
	}
	return ref.missing(r, row)
}

// atEnd lets something run at the end of the statement, or of the transaction if the
// constraint is deferred. table is as for mvcc.Txn.Defer.
func (r *run) atEnd(constraint, table uint32, deferrable, initially bool, f func(r *run) error) {
	if !r.Tx.Constraints.IsDeferred(constraint, deferrable, initially) {
		r.queue.add(func() error { return r.inside(f) })
		return
	}
	env, tx := r.env, r.Tx
	tx.Constraints.Defer(constraint, table, func(ctx context.Context) error {
		before := env.enter(ctx, tx)
		defer before.leave()
		last := env.newRun(ctx, tx, env.values(tx), 0, &queue{})
		if err := last.inside(f); err != nil {
			return err
		}
		return last.complete()
	})
}

// inside runs something that sees what the statement has written, and what is committed.
func (r *run) inside(f func(r *run) error) error {
	view := r.Tx.Visibility.Enter(false)
	defer r.Tx.Visibility.Leave(view)
	r.Tx.NextCommand()
	return f(r)
}

func (ref *reference) violated(code string, child *catalog.Table, text, detail string) error {
	err := sqlerr.New(code, "%s", text).WithDetail("%s", detail)
	err.Schema, err.Table, err.Constraint = child.Schema, child.Name, ref.Name
	return err
}

// missing is 23503 for a row without a parent.
func (ref *reference) missing(r *run, row types.Row) error {
	child := r.partitionOf(ref.child, row)
	text := "insert or update on table \"" + child.Name + "\" violates foreign key constraint \"" + ref.Name + "\""
	if nulls(ref.Columns, row) > 0 {
		return ref.violated("23503", child, text, "MATCH FULL does not allow mixing of null and nonnull key values.")
	}
	return ref.violated("23503", child, text, r.foreignKeyText(child, ref.Columns, row)+" is not present in table \""+ref.parent.Name+"\".")
}

// referenced is 23503 for a parent that goes while it has children. Since PostgreSQL 18, the action RESTRICT
// gives 23001.
func (ref *reference) referenced(r *run, old types.Row, action catalog.Action) error {
	code, what, state := "23503", "", " is still referenced"
	if action == catalog.Restrict && r.Values.Version >= pgdata.V18 {
		code, what, state = "23001", "RESTRICT setting of ", " is referenced"
	}
	return ref.violated(code, ref.child,
		"update or delete on table \""+ref.parent.Name+"\" violates "+what+"foreign key constraint \""+ref.Name+"\" on table \""+ref.child.Name+"\"",
		r.foreignKeyText(r.partitionOf(ref.stored, old), ref.referred, old)+state+" from table \""+ref.child.Name+"\".")
}
