package pgcatalog

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
)

// shown returns a table with the constraints and triggers that PostgreSQL lists for it.
func (s *Source) shown(t *catalog.Table) *catalog.Table {
	n := 0
	return t.WithInherited(s.Reader, func() uint32 {
		n++
		return derived(t.OID, n)
	})
}

// above returns the parent of a partition as it is shown, and an empty table for any other.
func (s *Source) above(t *catalog.Table) *catalog.Table {
	if parents := catalog.Tables(s.Reader, t.Parents); t.IsPart() && parents != nil {
		return s.shown(parents[0])
	}
	return &catalog.Table{}
}

// referenced reports whether a foreign key leads to a table, or to one above a partition.
func (s *Source) referenced(t *catalog.Table) bool {
	if t.Partition == nil {
		return len(t.Referencing) > 0
	}
	for _, parent := range t.Lineage(s.Reader) {
		for _, child := range catalog.Tables(s.Reader, parent.Referencing) { // the topmost lists those of all
			if slices.ContainsFunc(child.ForeignKeys, func(k catalog.ForeignKey) bool { return k.Table == parent.OID }) {
				return true
			}
		}
	}
	return false
}

// partOf returns the cells of a constraint that is a part of another; none for parent 0.
func partOf(parent uint32) []any {
	if parent == 0 {
		return nil
	}
	return []any{"conparentid", parent, "conislocal", false, "coninhcount", int32(1), "connoinherit", false}
}

func (s *Source) parentKey(t *catalog.Table, name string) uint32 {
	for _, k := range s.above(t).ForeignKeys {
		if k.Name == name {
			return k.OID
		}
	}
	return 0
}

func (s *Source) parentTrigger(t *catalog.Table, name string) uint32 {
	for _, g := range s.above(t).Triggers {
		if g.Name == name && g.EachRow {
			return g.OID
		}
	}
	return 0
}

// PartitionKey writes what follows PARTITION BY, "" for a relation that isn't partitioned.
func (s *Source) PartitionKey(oid uint32, pretty bool) (string, error) {
	r, ok := s.Reader.RelationByOID(oid)
	if !ok || r.Kind != catalog.KindPartitioned {
		return "", nil
	}
	keys := slices.Clone(r.Table.Partition.Keys)
	for i, key := range keys {
		if !strings.HasPrefix(key, "(") { // a column, stored with the quotes of version 15
			if !strings.HasPrefix(key, `"`) {
				keys[i] = s.Quote(key)
			}
			continue
		}
		e, err := s.describe(core.Kept{SQL: key, Table: oid, Pretty: pretty})
		if err != nil {
			return "", err
		}
		keys[i] = asKey(e)
	}
	return strings.ToUpper(r.Table.Partition.Strategy) + " (" + strings.Join(keys, ", ") + ")", nil
}

// PartitionConstraint writes the condition of a partition's rows, "" for any other relation.
func (s *Source) PartitionConstraint(oid uint32, pretty bool) (string, error) {
	r, ok := s.Reader.RelationByOID(oid)
	if !ok || r.Table == nil || !r.Table.IsPart() {
		return "", nil
	}
	condition := strings.Join(r.Table.Constraint(s.Reader), " AND ")
	if condition == "" {
		return "", nil
	}
	return s.write(core.Kept{SQL: condition, Table: oid, Pretty: pretty})
}

// parentConstraint returns the key that a partition's key is a part of; 0 if either of the two is
// only an index.
func (s *Source) parentConstraint(t *catalog.Table, ix *catalog.Index) uint32 {
	if ix.Parent == 0 || !ix.Constraint && !ix.Primary {
		return 0
	}
	if parent := s.above(t).Index(ix.Parent); parent != nil && (parent.Constraint || parent.Primary) {
		return parent.OID
	}
	return 0
}
