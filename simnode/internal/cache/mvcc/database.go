package mvcc

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// One system table has the descriptors of all databases, and both of its keys begin with the
// database. A transaction finds those of its own database and the shared ones. Rows need no such
// key: no two tables of the cluster have the same storage.

var _ catalog.Reader = (*Txn)(nil)

// SetDatabase says which database the transaction works in. Call it before the first read.
func (t *Txn) SetDatabase(oid uint32) { t.Visibility.database = oid }

// Visit runs f with the transaction in another database. It takes no locks of tables there, so f
// may only read, and change descriptors.
func (t *Txn) Visit(database uint32, f func() error) error {
	own, visiting := t.Visibility.database, t.Visibility.visiting
	t.Visibility.database, t.Visibility.visiting, t.relations.listed = database, visiting || database != own, nil
	defer func() { t.Visibility.database, t.Visibility.visiting, t.relations.listed = own, visiting, nil }()
	return f()
}

// Database implements catalog.Reader.
func (t *Txn) Database() *catalog.Entry {
	if rel, ok := t.relations.byKey(relationKey(catalog.Shared, t.Visibility.database)); ok {
		return rel.Entry
	}
	return nil
}

// checkDatabase is an error unless the snapshot has the transaction's database.
func (t *Txn) checkDatabase() error {
	if t.Database() == nil {
		return sqlerr.Fatal("3D000", "database with OID %d does not exist", t.Visibility.database)
	}
	return nil
}

// CommittedRelation finds a descriptor of the database in the snapshot, without the transaction's
// own DDL. It returns nil if there is none.
func (t *Txn) CommittedRelation(oid uint32) *catalog.Relation {
	return t.relations.committedByKey(relationKey(t.Visibility.database, oid))
}

// RelationByOID finds a descriptor as the transaction sees it: its own DDL, even of
// the running command, else its snapshot. It doesn't find the first three databases, whose
// small OIDs would pass for those of other objects.
func (t *Txn) RelationByOID(oid uint32) (*catalog.Relation, bool) {
	rel, ok := t.relations.byOID(t.Visibility.database, oid)
	if ok || oid < catalog.FirstUserOID {
		return rel, ok
	}
	return t.relations.byKey(relationKey(catalog.Shared, oid))
}

// RelationByName finds a descriptor by its name in a space (catalog.Space), as
// RelationByOID does.
func (t *Txn) RelationByName(schema, name string) (*catalog.Relation, bool) {
	return t.relations.byName(schema, name)
}

// Relations gives every descriptor that the transaction sees, by OID.
func (t *Txn) Relations() []*catalog.Relation { return t.relations.list(t.relationsIn) }

func (t *Txn) relationsIn(database uint32) (list []*catalog.Relation) {
	system := catalog.Relations()
	for key := range t.ScanIndex(system, system.Primary(), index.Prefix(index.AppendDatum(nil, types.OidOID, database))) {
		if rel, ok := t.relations.byKey(key); ok {
			list = append(list, rel)
		}
	}
	return list
}

// CopyDatabase fills a database that the transaction has created with the descriptors and rows that
// the snapshot shows of another one. place is given a deep copy of each descriptor, and must give a
// table a new storage and a sequence a new counter. After an error the caller rolls back.
func (t *Txn) CopyDatabase(ctx context.Context, from, to uint32, place func(*catalog.Relation) error) error {
	originals := t.relationsIn(from)
	return t.Visit(to, func() error {
		for _, rel := range originals {
			if err := t.copyRelation(ctx, rel, place); err != nil {
				return err
			}
		}
		t.NextCommand() // indexes may need any of the descriptors
		for _, rel := range originals {
			if copied, _ := t.RelationByOID(rel.OID); rel.HasRows() {
				if err := t.copyRows(ctx, rel.Table, copied.Table); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (t *Txn) copyRelation(ctx context.Context, rel *catalog.Relation, place func(*catalog.Relation) error) error {
	if err := t.holdOwner(ctx, rel); err != nil {
		return err
	}
	state, err := t.relations.stateOf(rel)
	if err == nil {
		err = place(state.rel)
	}
	if err == nil {
		state, err = t.relations.stateOf(state.rel)
	}
	if err != nil {
		return err
	}
	return t.putNew(ctx, catalog.Relations(), relationKey(t.Visibility.database, rel.OID), state)
}

// copyRows keeps the rows' ordinals, and their keys but for the storage.
func (t *Txn) copyRows(ctx context.Context, from, to *catalog.Table) error {
	for row := range t.All(from) {
		place, ix, tuple, _ := index.Split(row.Key)
		if ix == place { // a hidden key
			ix = to.Place()
		}
		if err := t.putNew(ctx, to, index.Key(to.Place(), ix, []byte(tuple)), ownState{row: row.Row, ordinal: row.Ordinal()}); err != nil {
			return err
		}
	}
	return nil
}

// putNew writes a row of a database that no other transaction knows, and so without locks.
func (t *Txn) putNew(ctx context.Context, table *catalog.Table, key txlog.Key, state ownState) error {
	if err := t.mayWrite(ctx, table); err != nil {
		return err
	}
	state.growth = 1
	return t.put(table, key, t.Visibility.snapshot, state, nil)
}

// DropDatabase removes a database with all its descriptors, and so conflicts with every transaction
// that writes to it. The rows go when no snapshot can see them. After an error the caller rolls back.
func (t *Txn) DropDatabase(ctx context.Context, oid uint32) error {
	err := t.Visit(oid, func() error {
		for _, rel := range t.relationsIn(oid) {
			if err := t.dropOne(ctx, rel.OID); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.dropOne(ctx, oid)
}
