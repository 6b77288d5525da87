package eval

import (
	"runtime"
	"slices"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A scan spends most of its time waiting for memory, because a row and each of its values are objects of
// their own. So it takes several rows at once and prefetches their values, whose loads then overlap. Only
// the speed depends on that: a command sees the same rows whenever it fetches them.

// walk offers the rows of a search in the order of its index.
func (s *scan) walk(f *Frame, search mvcc.Search, yield func() (bool, error)) (more bool, err error) {
	f.Tx.NoteRead(s.table, search)
	more = true
	f.Tx.PeekBatches(s.table, search, func(rows []mvcc.Found) bool {
		s.used.prefetch(rows)
		for i := 0; more && i < len(rows); i++ {
			more, err = s.offerNext(rows[i].Key, rows[i].Row, f, yield)
		}
		return more
	})
	return more, err
}

// usedColumns has a columnSet for each relation of a query.
type usedColumns []columnSet

// columnSet has the columns of a relation that a statement's expressions read. It is only a hint for prefetch.
type columnSet struct{ attrs []int }

// usedOf returns the columnSet of relation rel in the query that is up levels outside the present one, or nil if that
// query isn't being compiled. The set is complete when that query has been compiled.
func (c *Compiler) usedOf(up, rel int) *columnSet {
	if level := len(c.used) - 1 - up; level >= 0 && rel < len(c.used[level]) {
		return &c.used[level][rel]
	}
	return nil
}

func (c *Compiler) noteUse(e *tree.Column) {
	if set := c.usedOf(e.Up, e.Rel); set != nil && !slices.Contains(set.attrs, e.Attr) {
		set.attrs = append(set.attrs, e.Attr)
	}
}

// prefetch brings the set's values of some rows into the processor's cache. The set may be nil.
func (set *columnSet) prefetch(rows []mvcc.Found) {
	if set == nil || len(rows) < 2 {
		return
	}
	loaded := 0
	for _, attr := range set.attrs {
		for i := range rows {
			if row := rows[i].Row; attr < len(row) && row[attr] != nil {
				loaded++
			}
		}
	}
	for _, attr := range set.attrs {
		for i := range rows {
			if row := rows[i].Row; attr < len(row) {
				loaded += load(row[attr])
			}
		}
	}
	runtime.KeepAlive(loaded)
}

// load reads the beginning of a value of a common type. The result has no meaning.
func load(d types.Datum) int {
	switch v := d.(type) {
	case int32:
		return int(v)
	case int64:
		return int(v)
	case string:
		if v != "" {
			return int(v[0])
		}
	case *apd.Decimal:
		return int(v.Exponent)
	case time.Time:
		return v.Nanosecond()
	case types.Timestamp:
		return int(v)
	case [16]byte:
		return int(v[0])
	case *jsonb.Value:
		return len(v.Items)
	case *types.Array:
		return len(v.Items)
	}
	return 0
}
