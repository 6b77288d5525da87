package mvcc

import "github.com/anywriter/anywriter/simnode/internal/schema/catalog"

// Sequence gives the descriptor of a sequence as the transaction has written it last, or else as
// it is committed now, whatever the snapshot shows: its values belong to no transaction. It is
// nil if there is none.
func (t *Txn) Sequence(oid uint32) (s *catalog.Sequence, committed bool) {
	key := relationKey(t.Visibility.database, oid)
	if own := t.writes.row(catalog.RelationsOID, key); own != nil {
		if rel := own.latest().rel; rel != nil {
			return rel.Sequence, false
		}
		return nil, false
	}
	if entry := t.store.table(catalog.RelationsOID).find(key); entry != nil {
		if v := entry.at(t.store.Applied()); v != nil && v.rel != nil {
			return v.rel.Sequence, true
		}
	}
	return nil, false
}

// DroppedCounters gives the OIDs of the sequences and the databases that the transaction drops.
func (t *Txn) DroppedCounters() (oids []uint32) {
	own := t.writes.table(catalog.RelationsOID)
	if own == nil {
		return nil
	}
	for _, r := range own.rows.Values() {
		entry := t.store.table(catalog.RelationsOID).find(r.key)
		if r.latest().row != nil || entry == nil {
			continue
		}
		v := entry.at(t.store.Applied())
		if v != nil && v.rel != nil && (v.rel.Sequence != nil && v.rel.Database == t.Visibility.database || v.rel.Database == catalog.Shared) {
			oids = append(oids, v.rel.OID)
		}
	}
	return oids
}
