package eval

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/inverted"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
)

// termScan finds candidates in inverted indexes and gives them in the table's order.
type termScan struct {
	scan
	searches []plan.TermSearch
	values   []Eval
}

func (c *Compiler) termScan(s scan, searches []plan.TermSearch) source {
	out := &termScan{scan: s, searches: searches}
	for _, search := range searches {
		out.values = append(out.values, c.Expr(search.Value))
	}
	return out
}

func (s *termScan) each(f *Frame, yield func() (bool, error)) (bool, error) {
	if err := f.Tx.Unbuffer(f.Ctx, s.table); err != nil {
		return false, err
	}
	var finders []*finder
	for i, t := range s.searches {
		value, err := s.values[i](f)
		if err != nil {
			continue // the filter raises it if a row gets that far
		}
		if search := t.Condition.Search(value, f.Session.Setting); search.Narrows() {
			finders = append(finders, &finder{f: f, table: s.table, index: t.Index, search: search})
		}
	}
	// Only the rarest of several required terms is read to its end. If even that is in a large
	// part of the table, a scan is quicker and keeps nothing.
	const first = 32
	for most := first; finders != nil && most <= max(f.Tx.Rows(s.table), first); most *= 4 {
		for _, x := range finders {
			if x.keys = x.keys[:0]; x.find(x.search, most) {
				return s.offerKeys(f, x.keys, yield)
			}
			if x.err != nil {
				return false, x.err
			}
		}
	}
	return s.scan.each(f, yield)
}

func (s *termScan) offerKeys(f *Frame, keys []txlog.Key, yield func() (bool, error)) (bool, error) {
	if err := sortStable(f.Run, keys, cmp.Compare); err != nil {
		return false, err
	}
	keys = slices.Compact(keys)
	sortByInsertion(f, &s.scan, keys, func(key txlog.Key) txlog.Key { return key })
	for _, key := range keys {
		if err := f.Alive(); err != nil {
			return false, err
		}
		if row, ok := f.Tx.Get(s.table, key); ok {
			if more, err := s.offer(key, row, f, yield); err != nil || !more {
				return false, err
			}
		}
	}
	return true, nil
}

// finder collects the keys of the candidates of one search.
type finder struct {
	f      *Frame
	table  *catalog.Table
	index  *catalog.Index
	search inverted.Search
	keys   []txlog.Key
	err    error
}

// find adds the candidates of s. It reports false after an error, or if there would be more than
// most keys.
func (x *finder) find(s inverted.Search, most int) bool {
	if x.err = cmp.Or(x.err, x.f.Alive()); x.err != nil {
		return false
	}
	if s.From != "" {
		for key := range x.f.Tx.ScanTerms(x.table, x.index, s.From, s.To) {
			if x.err = x.f.Alive(); x.err != nil || len(x.keys) == most {
				return false
			}
			x.keys = append(x.keys, key)
		}
		return true
	}
	needed := s.Needed()
	for i, part := range s.Parts {
		if needed == 0 || needed > len(s.Parts)-i {
			break
		}
		if before := len(x.keys); x.find(part, most) {
			needed--
		} else {
			x.keys = x.keys[:before]
		}
	}
	return needed <= 0
}
