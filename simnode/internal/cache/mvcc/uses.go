package mvcc

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// holdUses keeps what a descriptor needs, and its former state didn't, as the transaction
// has seen it: nobody drops or changes it, here or on another node, before both are
// committed. before is nil for a new one.
func (t *Txn) holdUses(ctx context.Context, rel, before *catalog.Relation) error {
	var had []uint32
	schema, owner := "", ""
	if before != nil {
		had, schema, owner = usesOf(before), before.Schema, before.Owner()
	}
	if rel.Schema != schema {
		if err := t.holdSchema(ctx, rel.Schema); err != nil {
			return err
		}
	}
	if rel.Owner() != owner {
		if err := t.holdOwner(ctx, rel); err != nil {
			return err
		}
	}
	for _, oid := range usesOf(rel) {
		if oid < catalog.FirstUserOID || slices.Contains(had, oid) {
			continue
		}
		if err := t.holdUsed(ctx, oid); err != nil {
			return err
		}
	}
	return nil
}

func (t *Txn) holdOwner(ctx context.Context, rel *catalog.Relation) error {
	if role, ok := t.RelationByName(catalog.Space("", catalog.KindRole), rel.Owner()); ok {
		return t.holdUsed(ctx, role.OID)
	}
	return nil
}

func (t *Txn) holdUsed(ctx context.Context, oid uint32) error {
	key := t.relations.keyOf(oid)
	used, ok := t.RelationByOID(oid)
	if !ok || t.writes.row(catalog.RelationsOID, key) != nil {
		return nil
	}
	t.writes.touch(key, txlog.ModeShared, t.Visibility.snapshot)
	got, err := t.LockRow(ctx, catalog.Relations(), key, LockOptions{Mode: ForShare})
	if err != nil {
		return err
	}
	if got.State != Unchanged {
		return t.errSerialize(key, 0)
	}
	if used.Table != nil || used.Sequence != nil {
		return nil
	}
	return t.holdUses(ctx, used, &catalog.Relation{Schema: used.Schema}) // what a type is made of
}

// TouchType notes that SQL which a descriptor will keep names a type or has a literal of it. The
// type, and what it is made of, must not have changed when the transaction commits. Any other OID
// is ignored.
func (t *Txn) TouchType(oid uint32) {
	if rel, ok := t.RelationByOID(oid); ok && (rel.Type != nil || rel.Kind == catalog.KindArrayType) {
		t.touchWithParts(oid)
	}
}

func (t *Txn) touchWithParts(oid uint32) {
	rel, ok := t.RelationByOID(oid)
	if oid < catalog.FirstUserOID || !ok {
		return
	}
	t.writes.touch(t.relations.keyOf(oid), txlog.ModeShared, t.Visibility.snapshot)
	if rel.Table != nil { // it holds the types of its columns, and changes with them
		return
	}
	for _, part := range usesOf(rel) {
		t.touchWithParts(part)
	}
}

// usesOf lists what a descriptor needs beside its schema and its owner. Foreign keys and partitions are not
// among it: their tables are changed with them. As in PostgreSQL, functions aren't either.
func usesOf(rel *catalog.Relation) []uint32 {
	var out []uint32
	switch {
	case rel.Table != nil && rel.Table.View != nil:
		for _, read := range rel.Table.View.Tables {
			out = append(out, read.OID)
		}
	case rel.Table != nil:
		for i := range rel.Table.Columns {
			out = append(out, rel.Table.Columns[i].Type, rel.Table.Columns[i].Serial, collation.FromStored(rel.Table.Columns[i].Collation).OID)
		}
	case rel.Type != nil:
		out = append(out, rel.Type.Base, rel.Type.Table)
		for _, f := range rel.Type.Fields {
			out = append(out, f.Type)
		}
	case rel.Kind == catalog.KindArrayType:
		out = append(out, rel.ElementOf)
	case rel.Sequence != nil:
		out = append(out, rel.Sequence.OwnedByTable)
	case rel.Functions != nil:
		for _, f := range rel.Functions.All {
			out = append(append(out, f.Args...), f.Result)
		}
	}
	return out
}

// LockDescriptor keeps a relation as it is until the transaction ends. In READ COMMITTED the
// statement sees from here on what was committed before the lock, as after LockSchema: what
// a change must look at, it reads after this.
func (t *Txn) LockDescriptor(ctx context.Context, oid uint32) error {
	if err := t.writable(); err != nil {
		return err
	}
	key := t.relations.keyOf(oid)
	if err := t.useDescriptor(ctx, oid, lock.Unknown); err != nil || t.writes.row(catalog.RelationsOID, key) != nil {
		return err
	}
	shared, _ := t.writes.touched.Get(key)
	got, err := t.LockRow(ctx, catalog.Relations(), key, LockOptions{Mode: ForUpdate})
	if err != nil {
		return err
	}
	if got.State == Gone {
		return t.errSerialize(key, 0)
	}
	if t.Visibility.iso == ReadCommitted {
		t.Visibility.advance()
	}
	t.writes.rebase(key, key, shared)
	return nil
}

// lockRelation locks a descriptor for a change, which rests on what the snapshot shows: a
// transaction that has relied on the descriptor since then conflicts. least is as for useDescriptor.
func (t *Txn) lockRelation(ctx context.Context, oid uint32, least lock.Mode) error {
	if err := t.writable(); err != nil {
		return err
	}
	key := t.relations.keyOf(oid)
	if err := t.useDescriptor(ctx, oid, least); err != nil || t.writes.row(catalog.RelationsOID, key) != nil {
		return err
	}
	t.writes.touchLocked(key, key)
	got, err := t.LockRow(ctx, catalog.Relations(), key, LockOptions{Mode: ForUpdate})
	if err != nil {
		return err
	}
	if got.State != Unchanged {
		return t.errSerialize(key, 0)
	}
	return nil
}
