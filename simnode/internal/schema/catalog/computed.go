package catalog

import (
	"slices"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Computed gives what the indexes of a table keep of a row beside the values of its
// columns. It is safe for concurrent use.
type Computed interface {
	// Keys gives the values of the index's expressions.
	Keys(ix *Index, row types.Row) ([]types.Datum, error)
	// Holds reports whether a partial index has the row.
	Holds(ix *Index, row types.Row) (bool, error)
}

// computes reports whether the table has an index that Computed is needed for.
func (t *Table) computes() bool {
	return slices.ContainsFunc(t.Indexes, func(ix Index) bool { return len(ix.Exprs) > 0 || ix.Where != "" })
}

// Compute makes sure that the table has what its indexes need: compile gives it, once for
// each descriptor.
func (t *Table) Compute(compile func(t *Table) (Computed, error)) error {
	if t.derived == nil || !t.derived.computes || t.derived.computed.Load() != nil {
		return nil
	}
	c, err := compile(t)
	if err == nil {
		t.derived.computed.Store(&c)
	}
	return err
}

// Computed gives what Compute has made, nil before.
func (t *Table) Computed() Computed {
	if t.derived == nil {
		return nil
	}
	if c := t.derived.computed.Load(); c != nil {
		return *c
	}
	return nil
}

// Compiled is Computed without the store's wrapper, so that the compiler's package can look at the expressions.
func (t *Table) Compiled() Computed {
	if wrapper, ok := t.Computed().(interface{ Unwrap() Computed }); ok {
		return wrapper.Unwrap()
	}
	return t.Computed()
}

// derived is what others make of a descriptor, once. The copies of a descriptor share it until
// they are sealed anew.
type derived struct {
	computes bool
	computed atomic.Pointer[Computed]
	rules    atomic.Value
}

// HasRules reports whether the table asks something of its rows beside types, NOT NULL and
// keys.
func (t *Table) HasRules() bool {
	for i := range t.Columns { // asked for each row, and a Column is too large to copy
		if t.Columns[i].Generated != "" {
			return true
		}
	}
	return len(t.Checks) > 0 || t.Kind() == KindPartitioned
}

// Rules gives what KeepRules was called with, nil before. The descriptor only keeps it.
func (t *Table) Rules() any {
	if t.derived == nil {
		return nil
	}
	return t.derived.rules.Load()
}

// KeepRules keeps what was compiled of the table's rules.
func (t *Table) KeepRules(r any) {
	if t.derived != nil {
		t.derived.rules.Store(r)
	}
}

// Number gives a column's number in pg_attribute.
func (t *Table) Number(column int) int16 {
	if n := t.Columns[column].Num; n != 0 {
		return n
	}
	return int16(column + 1)
}

// Compares reports whether the table has keys that are held against other rows after a row
// was stored: deferrable ones, and exclusion constraints.
func (t *Table) Compares() bool {
	return slices.ContainsFunc(t.Indexes, func(ix Index) bool { return ix.Deferrable || ix.Operators != nil })
}

// Sorted reports whether the index keeps its keys in order, so that it can be searched and
// can hold keys unique. Hash and BRIN indexes are kept as B-trees.
func (ix *Index) Sorted() bool {
	return ix.Method == "" || ix.Method == "btree" || ix.Method == "hash" || ix.Method == "brin"
}

// Approximate reports whether the index has one of pgvector's methods. Such an index stores no
// entries, and no plan uses it.
func (ix *Index) Approximate() bool { return ix.Method == "hnsw" || ix.Method == "ivfflat" }

// Clustered reports whether the rows of the table lie in the order of the index. Nil is none.
func (ix *Index) Clustered() bool { return ix != nil && ix.Primary && !ix.Deferrable }

// Plain reports whether the index has every row under the values of columns.
func (ix *Index) Plain() bool { return ix.Sorted() && ix.Where == "" && len(ix.Exprs) == 0 }
