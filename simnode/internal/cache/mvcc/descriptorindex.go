package mvcc

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// The system table has an inverted index, so that DDL on one object need not look at all others.
// Its terms come from the decoded descriptor. Each node derives them, and the log doesn't have them.

// descriptorTermsPosition is the place of that index in secondary(catalog.Relations()).
const descriptorTermsPosition = 1

// descriptorTerm is a term without its database.
type descriptorTerm struct {
	kind  byte
	value uint64
}

func mentionTerm(oid uint32) descriptorTerm { return descriptorTerm{'m', uint64(oid)} }

func schemaTerm(schema string) descriptorTerm { return descriptorTerm{'s', hashName(schema)} }

func constraintTerm(schema, name string) descriptorTerm {
	return descriptorTerm{'c', hashName(schema + "\x00" + name)}
}

func hashName(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

// in encodes the term for the descriptors of a database.
func (t descriptorTerm) in(database uint32) string {
	term := [inverted.TermSize]byte{t.kind}
	binary.BigEndian.PutUint32(term[1:], database)
	binary.BigEndian.PutUint64(term[5:], t.value)
	return string(term[:])
}

// setDescriptorTerms completes the tuples of a row of the system table. It does nothing if rel is nil.
func setDescriptorTerms(tuples []string, rel *catalog.Relation) {
	if rel == nil {
		return
	}
	var terms []string
	add := func(t descriptorTerm) { terms = append(terms, t.in(rel.Database)) }
	for _, oid := range rel.Mentions() {
		add(mentionTerm(oid))
	}
	switch {
	case rel.Extension != nil:
		add(schemaTerm(rel.Extension.Schema))
	case rel.Schema != "" && rel.Kind != catalog.KindIndex && rel.Kind != catalog.KindArrayType:
		add(schemaTerm(rel.Schema))
	}
	if rel.Table != nil {
		for _, name := range rel.Table.ConstraintNames() {
			add(constraintTerm(rel.Schema, name))
		}
	}
	slices.Sort(terms)
	tuples[descriptorTermsPosition] = strings.Join(slices.Compact(terms), "")
}

// RelationsMentioning returns those of Relations whose catalog.Relation.Mentions has an OID.
func (t *Txn) RelationsMentioning(oid uint32) []*catalog.Relation {
	return t.relations.withTerm(mentionTerm(oid))
}

// RelationsInSchema returns those of Relations that are in a schema, without indexes and array
// types. A collision of hashes may add others.
func (t *Txn) RelationsInSchema(schema string) []*catalog.Relation {
	return t.relations.withTerm(schemaTerm(schema))
}

// TablesWithConstraint returns those of Relations that are tables of a schema and have a name among
// their catalog.Table.ConstraintNames. A collision of hashes may add other tables.
func (t *Txn) TablesWithConstraint(schema, name string) []*catalog.Relation {
	return t.relations.withTerm(constraintTerm(schema, name))
}

// withTerm returns the shared descriptors and those of the database that have a term, by OID.
func (rc *relationCache) withTerm(wanted descriptorTerm) []*catalog.Relation {
	var found []*catalog.Relation
	for _, database := range []uint32{catalog.Shared, rc.vis.database} {
		term := wanted.in(database)
		bounds := span[string]{from: term, to: string(index.Successor([]byte(term)))}
		cs := takeCursors()
		committed := cs.entriesOf(rc.vis.store.table(catalog.RelationsOID).indexes[descriptorTermsPosition], bounds)
		own := cs.ownEntriesOf(rc.writes.table(catalog.RelationsOID), descriptorTermsPosition, bounds)
		for c, o := range merge(committed, own, false) {
			var key txlog.Key
			if c != nil {
				key = c.value.row.key
			} else {
				key = o.value.row.key
			}
			// The entry may be that of another version.
			if rel, tuples := rc.listedVersion(key); rel != nil && inverted.Has(tuples[descriptorTermsPosition], term) {
				found = append(found, rel)
			}
		}
		cs.release()
	}
	slices.SortFunc(found, func(a, b *catalog.Relation) int { return cmp.Compare(a.OID, b.OID) })
	return found
}

// listedVersion returns a descriptor as Relations lists it, with its tuples: in its newest state, and
// only if it was there before the running command. Otherwise it returns nil.
func (rc *relationCache) listedVersion(key txlog.Key) (*catalog.Relation, []string) {
	var committed *version
	if entry := rc.vis.store.table(catalog.RelationsOID).find(key); entry != nil {
		committed = entry.at(rc.vis.snapshot)
	}
	own := rc.writes.row(catalog.RelationsOID, key)
	if own == nil {
		if committed == nil {
			return nil, nil
		}
		return committed.rel, committed.tuples
	}
	existed := committed != nil
	if earlier := own.before(rc.vis.command); earlier != nil {
		existed = earlier.row != nil
	}
	if !existed {
		return nil, nil
	}
	return own.latest().rel, own.latest().tuples
}
