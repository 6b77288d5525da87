package catalog

import "slices"

// TemporalKey is the kind of a key WITHOUT OVERLAPS, as in pg_constraint.contype. The zero value is no such key.
type TemporalKey string

// The kinds of such a key.
const (
	TemporalPrimary TemporalKey = "p"
	TemporalUnique  TemporalKey = "u"
)

// IsDeclaredPrimary reports whether SQL calls the index the primary key, also if that is WITHOUT OVERLAPS.
func (ix *Index) IsDeclaredPrimary() bool { return ix.Primary || ix.Temporal == TemporalPrimary }

// IsDeclaredUnique reports whether SQL calls the index unique, also if it belongs to a key WITHOUT OVERLAPS.
func (ix *Index) IsDeclaredUnique() bool { return ix.Unique || ix.Temporal != "" }

// DeclaredPrimary returns the index for which IsDeclaredPrimary holds, or nil.
func (t *Table) DeclaredPrimary() *Index {
	if i := slices.IndexFunc(t.Indexes, func(ix Index) bool { return ix.IsDeclaredPrimary() }); i >= 0 {
		return &t.Indexes[i]
	}
	return nil
}
