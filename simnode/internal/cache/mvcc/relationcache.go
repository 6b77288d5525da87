package mvcc

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// relationCache finds descriptors as a transaction sees them: its own DDL, even that of the running
// command, and otherwise its snapshot.
type relationCache struct {
	vis    *Visibility
	writes *writeSet

	// listed is the last result of list, or nil. It is of the present database, and valid while the
	// snapshot is listedAt and the transaction's own descriptors are listedWith.
	listed     []*catalog.Relation
	listedAt   txlog.LSN
	listedWith []ownDescriptor
}

func relationKey(database, oid uint32) txlog.Key {
	key := index.AppendHeader(make([]byte, 0, 32), catalog.RelationsOID, catalog.RelationsPKeyOID)
	return txlog.Key(index.AppendDatum(index.AppendDatum(key, types.OidOID, database), types.OidOID, oid))
}

// homeOf gives the database in which the transaction looks for a name.
func (rc *relationCache) homeOf(space, name string) uint32 {
	if catalog.IsShared(space, name) {
		return catalog.Shared
	}
	return rc.vis.database
}

// keyOf gives the key of a descriptor that may be a shared one.
func (rc *relationCache) keyOf(oid uint32) txlog.Key {
	shared := relationKey(catalog.Shared, oid)
	if _, ok := rc.byKey(shared); ok {
		return shared
	}
	return relationKey(rc.vis.database, oid)
}

// stateOf gives a descriptor as the transaction stores it. It is decoded from its row, so that
// what this transaction sees is what every node will.
func (rc *relationCache) stateOf(rel *catalog.Relation) (state ownState, err error) {
	placed := *rel
	placed.Database = rc.homeOf(rel.Key())
	if state.row, err = catalog.EncodeRelation(&placed); err == nil {
		state.rel, err = catalog.DecodeRelation(state.row)
	}
	return state, err
}

func (rc *relationCache) committedByKey(key txlog.Key) *catalog.Relation {
	if entry := rc.vis.store.table(catalog.RelationsOID).find(key); entry != nil {
		if v := entry.at(rc.vis.snapshot); v != nil {
			return v.rel
		}
	}
	return nil
}

func (rc *relationCache) byKey(key txlog.Key) (*catalog.Relation, bool) {
	if r := rc.writes.row(catalog.RelationsOID, key); r != nil {
		return r.latest().rel, r.latest().rel != nil
	}
	rel := rc.committedByKey(key)
	return rel, rel != nil
}

func (rc *relationCache) byOID(database, oid uint32) (*catalog.Relation, bool) {
	entry := rc.vis.store.descriptor(database, oid)
	if entry == nil {
		return rc.byKey(relationKey(database, oid))
	}
	if own := rc.writes.tables[catalog.RelationsOID]; own != nil {
		if r, ok := own.rows.Get(entry.key); ok {
			return r.latest().rel, r.latest().rel != nil
		}
	}
	if v := entry.at(rc.vis.snapshot); v != nil {
		return v.rel, true
	}
	return nil, false
}

func (rc *relationCache) byName(schema, name string) (*catalog.Relation, bool) {
	tuple := index.AppendDatum(make([]byte, 0, 64), types.OidOID, rc.homeOf(schema, name))
	tuple = index.AppendDatum(tuple, types.Text, schema)
	tuple = index.AppendDatum(tuple, types.Text, name)
	prefix := index.Prefix(tuple)
	bounds := span[string]{from: string(prefix.From), to: string(prefix.To)}
	cs := takeCursors()
	defer cs.release()
	own := cs.ownEntriesOf(rc.writes.table(catalog.RelationsOID), 0, bounds)
	for o := own.next(); o != nil; o = own.next() {
		if rel := o.value.row.latest().rel; rel.Is(schema, name) {
			return rel, true
		}
	}
	committed := cs.entriesOf(rc.vis.store.table(catalog.RelationsOID).indexes[0], bounds)
	for c := committed.next(); c != nil; c = committed.next() {
		entry := c.value.row
		if rc.writes.row(catalog.RelationsOID, entry.key) != nil {
			continue
		}
		if v := entry.at(rc.vis.snapshot); v != nil && v.rel.Is(schema, name) {
			return v.rel, true
		}
	}
	return nil, false
}

// list returns the shared descriptors and those of the database, by OID. scan reads those of one database.
func (rc *relationCache) list(scan func(database uint32) []*catalog.Relation) []*catalog.Relation {
	// pg_dump asks once for each object.
	own := rc.writes.descriptors()
	if rc.listed != nil && rc.listedAt == rc.vis.snapshot && slices.Equal(rc.listedWith, own) {
		return slices.Clone(rc.listed)
	}
	list := append(scan(catalog.Shared), scan(rc.vis.database)...)
	slices.SortFunc(list, func(a, b *catalog.Relation) int { return cmp.Compare(a.OID, b.OID) })
	rc.listed, rc.listedAt, rc.listedWith = slices.Clone(list), rc.vis.snapshot, own
	return list
}

// changesSchema reports whether writing a descriptor, or deleting it with nil, concerns other sessions.
func (rc *relationCache) changesSchema(key txlog.Key, rel *catalog.Relation) bool {
	if rel == nil {
		rel = rc.committedByKey(key)
	}
	return rel != nil && !catalog.IsTemporary(rel.Schema) && (rel.Kind != catalog.KindSchema || !catalog.IsTemporary(rel.Name))
}

// tableSurvives is false for a table that this transaction drops: its rows go with
// it, unwritten.
func (rc *relationCache) tableSurvives(database uint32, table *catalog.Table) bool {
	if table.OID == catalog.RelationsOID {
		return true
	}
	rel, ok := rc.byOID(database, table.OID)
	return ok && rel.Table.Place() == table.Place()
}
