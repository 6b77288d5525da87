package mvcc

import (
	"context"
	"errors"
	"fmt"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// createRelation stores a new descriptor; a taken name is duplicate, a schema that
// is gone 3F000.
func (t *Txn) createRelation(ctx context.Context, rel *catalog.Relation, duplicate error) error {
	if err := t.writable(); err != nil {
		return err
	}
	if _, taken := t.RelationByName(rel.Key()); taken {
		return duplicate
	}
	if err := t.checkDatabase(); err != nil {
		return err
	}
	state, err := t.relations.stateOf(rel)
	if err != nil {
		return err
	}
	mark := t.Savepoint()
	err = t.holdUses(ctx, state.rel, nil)
	if err == nil {
		_, err = t.insert(ctx, catalog.Relations(), state.row, state, nil)
	}
	if err == nil {
		return nil
	}
	t.RollbackTo(mark)
	if _, ok := errors.AsType[*UniqueViolation](err); ok {
		return duplicate
	}
	return err
}

// holdSchema keeps a schema from being dropped, here and by any other node, until
// what is being made in it has committed.
func (t *Txn) holdSchema(ctx context.Context, name string) error {
	if name == catalog.SchemaCatalog { // it has no descriptor, and can't be dropped
		return nil
	}
	rel, ok := t.RelationByName("", name)
	if !ok {
		return catalog.UndefinedSchema(name)
	}
	got, err := t.LockRow(ctx, catalog.Relations(), relationKey(t.Visibility.database, rel.OID), LockOptions{Mode: ForShare})
	if err != nil {
		return err
	}
	if got.State == Changed {
		now, err := catalog.DecodeRelation(got.Row)
		if err != nil {
			return err
		}
		if now.Name != name {
			return catalog.UndefinedSchema(name)
		}
	}
	if got.State == Gone {
		return catalog.UndefinedSchema(name)
	}
	return nil
}

// CreateSchema stores a schema's descriptor. The OID is the caller's to choose. A
// taken name is 42P06.
func (t *Txn) CreateSchema(ctx context.Context, s *catalog.Schema) error {
	return t.createRelation(ctx, s.Relation(), catalog.DuplicateSchema(s.Name))
}

// LockSchema keeps everybody from making anything in a schema until this transaction
// has dropped it. In READ COMMITTED the statement sees from here on what was
// committed before the lock: what the schema holds, it finds after this. That is
// rule 2 of docs/internals/protocol.md for the key of a parent. A schema that is gone is 3F000.
func (t *Txn) LockSchema(ctx context.Context, s *catalog.Schema) error {
	if err := t.writable(); err != nil {
		return err
	}
	key := relationKey(t.Visibility.database, s.OID)
	shared, _ := t.writes.touched.Get(key)
	got, err := t.LockRow(ctx, catalog.Relations(), key, LockOptions{Mode: ForUpdate})
	if err != nil {
		return err
	}
	if got.State == Gone {
		return catalog.UndefinedSchema(s.Name)
	}
	if t.Visibility.iso == ReadCommitted {
		t.Visibility.advance()
	}
	t.writes.rebase(key, key, shared)
	return nil
}

// CreateTable stores a table's descriptor and the names of its indexes. OIDs and
// names are the caller's to choose. It fails with 42P07 for a taken name; then, and
// after any other error, nothing of it remains.
func (t *Txn) CreateTable(ctx context.Context, table *catalog.Table) error {
	mark := t.Savepoint()
	err := t.CreateRelation(ctx, table.Relation())
	for i := 0; err == nil && i < len(table.Indexes); i++ {
		err = t.CreateRelation(ctx, indexRelation(table, &table.Indexes[i]))
	}
	if err == nil {
		err = t.createRowTypes(ctx, table)
	}
	if err != nil {
		t.RollbackTo(mark)
	}
	return err
}

// createRowTypes stores the descriptors of the types that go with a table.
func (t *Txn) createRowTypes(ctx context.Context, table *catalog.Table) error {
	for _, rel := range table.RowTypes(t) {
		err := t.CreateRelation(ctx, rel)
		if e, ok := errors.AsType[*sqlerr.Error](err); ok && e.Code == "42710" {
			return e.WithHint("A relation has an associated type of the same name, so you must use a name that doesn't conflict with any existing type.")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func indexRelation(table *catalog.Table, ix *catalog.Index) *catalog.Relation {
	return &catalog.Relation{OID: ix.OID, Schema: table.Schema, Name: ix.Name, Kind: catalog.KindIndex, IndexOf: table.OID}
}

// CreateRelation stores a descriptor of any kind. The OID is the caller's to choose. A
// taken name is 42P07, or 42710 for a type, a function or an extension.
func (t *Txn) CreateRelation(ctx context.Context, rel *catalog.Relation) error {
	return t.createRelation(ctx, rel, duplicateOf(rel))
}

func duplicateOf(rel *catalog.Relation) error {
	space, _ := rel.Key()
	switch {
	case rel.Kind == catalog.KindSchema:
		return catalog.DuplicateSchema(rel.Name)
	case space != rel.Schema:
		return catalog.DuplicateObject(rel)
	}
	return catalog.Duplicate(rel.Name)
}

// ReplaceRelation stores a changed descriptor, perhaps under another name.
func (t *Txn) ReplaceRelation(ctx context.Context, rel *catalog.Relation) error {
	state, err := t.relations.stateOf(rel)
	if err != nil {
		return err
	}
	key := t.relations.keyOf(rel.OID)
	before, _ := t.relations.byKey(key)
	least := lock.Unknown
	if before != nil && before.HasRows() && rel.HasRows() && before.Table.LayoutID() != state.rel.Table.LayoutID() {
		least = lock.TableExclusive // the keys of its rows or indexes change, and with them their locks
	}
	if err := t.lockRelation(ctx, rel.OID, least); err != nil {
		return err
	}
	if err = t.store.fits(state.rel); err == nil {
		err = t.holdUses(ctx, state.rel, before)
	}
	if err != nil {
		return err
	}
	_, err = t.update(ctx, catalog.Relations(), key, state)
	if _, ok := errors.AsType[*UniqueViolation](err); ok {
		return duplicateOf(rel)
	}
	return err
}

// ReplaceTable stores a changed descriptor of a table, and the names of the indexes that
// have come, gone or changed theirs. If the form of its rows or indexes differs, it must
// name a new storage, into which the caller inserts the rows, or a new layout: see ChangeLayout.
func (t *Txn) ReplaceTable(ctx context.Context, table *catalog.Table) error {
	rel, ok := t.RelationByOID(table.OID)
	if !ok {
		return fmt.Errorf("mvcc: no table with OID %d", table.OID)
	}
	mark := t.Savepoint()
	err := t.replaceIndexes(ctx, rel.Table.Own(), table.Own())
	if err == nil {
		err = t.ReplaceRelation(ctx, table.Relation())
	}
	if err == nil && (rel.Name != table.Name || rel.Schema != table.Schema) {
		for _, r := range table.RowTypes(t) {
			if err == nil {
				err = t.ReplaceRelation(ctx, r)
			}
		}
	}
	if err != nil {
		t.RollbackTo(mark)
	}
	return err
}

func (t *Txn) replaceIndexes(ctx context.Context, old, table *catalog.Table) error {
	for i := range old.Indexes {
		if table.Index(old.Indexes[i].OID) == nil {
			if err := t.dropOne(ctx, old.Indexes[i].OID); err != nil {
				return err
			}
		}
	}
	for i := range table.Indexes {
		ix := &table.Indexes[i]
		before := old.Index(ix.OID)
		var err error
		switch {
		case before == nil:
			err = t.CreateRelation(ctx, indexRelation(table, ix))
		case before.Name != ix.Name || old.Schema != table.Schema:
			err = t.ReplaceRelation(ctx, indexRelation(table, ix))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// CreateSequence stores a sequence's descriptor, as CreateTable does.
func (t *Txn) CreateSequence(ctx context.Context, s *catalog.Sequence) error {
	return t.createRelation(ctx, &catalog.Relation{
		OID: s.OID, Schema: s.Schema, Name: s.Name, Kind: catalog.KindSequence, Sequence: s,
	}, catalog.Duplicate(s.Name))
}

// ReplaceSequence stores a changed descriptor of a sequence.
func (t *Txn) ReplaceSequence(ctx context.Context, s *catalog.Sequence) error {
	return t.ReplaceRelation(ctx, &catalog.Relation{OID: s.OID, Schema: s.Schema, Name: s.Name, Kind: catalog.KindSequence, Sequence: s})
}

// DropRelation removes a table with its indexes, its types and the sequences that its
// columns own, a type with that of its arrays, or a schema, which must be locked
// (LockSchema) and empty. The rows of a table go when no snapshot can see them.
func (t *Txn) DropRelation(ctx context.Context, oid uint32) error {
	rel, ok := t.RelationByOID(oid)
	if !ok {
		return fmt.Errorf("mvcc: no relation with OID %d", oid)
	}
	for _, part := range partsOf(rel) {
		found, ok := t.RelationByOID(part)
		if part == 0 || !ok || found.Sequence != nil && found.Sequence.OwnedByTable != oid {
			continue
		}
		if err := t.dropOne(ctx, part); err != nil {
			return err
		}
	}
	return t.dropOne(ctx, oid)
}

// partsOf gives the descriptors that go with one; 0 and those that are gone may be among
// them.
func partsOf(rel *catalog.Relation) []uint32 {
	switch {
	case rel.Type != nil:
		return []uint32{rel.Type.Array}
	case rel.Table == nil:
		return nil
	}
	out := []uint32{rel.Table.RowType, rel.Table.RowArray}
	for _, ix := range rel.Table.Own().Indexes {
		out = append(out, ix.OID)
	}
	for _, c := range rel.Table.Columns {
		out = append(out, c.Serial)
	}
	return out
}

func (t *Txn) dropOne(ctx context.Context, oid uint32) error {
	if err := t.lockRelation(ctx, oid, lock.AccessExclusive); err != nil {
		return err
	}
	return t.Delete(ctx, catalog.Relations(), t.relations.keyOf(oid))
}
