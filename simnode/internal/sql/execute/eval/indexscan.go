package eval

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// indexScan reads parts of an index.
type indexScan struct {
	scan
	index     *catalog.Index
	fields    []index.Field
	equal     []values
	fixed     int // how many keys equal covers
	low, high *bound
	beginning Eval
	notNull   bool
}

// values are what keys must equal. One key equals one of list or of array, or is NULL if
// nothing is set. Several keys may equal some columns of a row of query.
type values struct {
	list    []Eval
	array   Eval
	query   *Subquery
	columns []int
}

type bound struct {
	values    []Eval
	of        types.OID // the first one's type
	inclusive bool
}

func (c *Compiler) indexScan(table scan, p plan.Path) source {
	s := &indexScan{
		scan: table, index: p.Index, fields: p.Fields, fixed: len(p.Equal),
		low: c.bound(p.Low), high: c.bound(p.High), beginning: c.Expr(p.Prefix), notNull: p.NotNull,
	}
	for i, v := range p.Equal {
		switch {
		case v.Query == nil:
			s.equal = append(s.equal, values{list: c.Exprs(v.List), array: c.Expr(v.Array)})
		case i > 0 && p.Equal[i-1].Query == v.Query:
			last := &s.equal[len(s.equal)-1]
			last.columns = append(last.columns, v.Column)
		default:
			s.equal = append(s.equal, values{query: c.SubqueryOf(v.Query), columns: []int{v.Column}})
		}
	}
	return s
}

func (c *Compiler) bound(b *plan.Bound) *bound {
	if b == nil {
		return nil
	}
	return &bound{c.Exprs(b.Values), b.Values[0].Type(), b.Inclusive}
}

func (s *indexScan) each(f *Frame, yield func() (bool, error)) (bool, error) {
	if err := f.Tx.Unbuffer(f.Ctx, s.table); err != nil {
		return false, err
	}
	if s.points() {
		return s.lookUp(f, yield)
	}
	prefixes, err := s.prefixes([][]byte{nil}, f)
	if err != nil {
		return false, err
	}
	if s.reverse {
		slices.Reverse(prefixes)
	}
	if s.reorders(f) {
		return s.rangesByInsertion(f, prefixes, yield)
	}
	for _, p := range prefixes {
		r, ok, err := s.bounded(p, f)
		if err = cmp.Or(err, f.Alive()); err != nil {
			return false, err
		}
		if r.Reverse = s.reverse; !ok {
			continue
		}
		if more, err := s.walk(f, mvcc.Search{Index: s.index, Range: r}, yield); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// rangesByInsertion is offerByInsertion for the ranges of some prefixes.
func (s *indexScan) rangesByInsertion(f *Frame, prefixes [][]byte, yield func() (bool, error)) (bool, error) {
	searches := make([]mvcc.Search, 0, 1)
	for _, p := range prefixes {
		r, ok, err := s.bounded(p, f)
		if err = cmp.Or(err, f.Alive()); err != nil {
			return false, err
		}
		r.Reverse = s.reverse
		if ok {
			searches = append(searches, mvcc.Search{Index: s.index, Range: r})
		}
	}
	return s.offerByInsertion(f, searches, yield)
}

// points reports whether the path names whole primary keys.
func (s *indexScan) points() bool { return s.index.Clustered() && s.fixed == len(s.index.Columns) }

// lookUp gets rows by their primary keys.
func (s *indexScan) lookUp(f *Frame, yield func() (bool, error)) (bool, error) {
	var one [1][]byte
	var buf [32]byte
	one[0] = index.AppendHeader(buf[:0], s.table.Place(), s.index.OID)
	keys, err := s.prefixes(one[:], f)
	if err != nil {
		return false, err
	}
	if s.reverse {
		slices.Reverse(keys)
	}
	if len(keys) > 1 && s.reorders(f) {
		searches := make([]mvcc.Search, len(keys))
		for i, k := range keys {
			searches[i].Key = txlog.Key(k)
		}
		return s.offerByInsertion(f, searches, yield)
	}
	for _, k := range keys {
		if err := f.Alive(); err != nil {
			return false, err
		}
		key := txlog.Key(k)
		row, ok := f.Tx.Get(s.table, key)
		if !ok {
			continue
		}
		if more, err := s.offer(key, row, f, yield); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// prefixes appends the values that the leading keys must have, in every combination, to the
// one prefix that it is given. The result is sorted and has no duplicates.
func (s *indexScan) prefixes(prefixes [][]byte, f *Frame) ([][]byte, error) {
	fields := s.fields
	for _, v := range s.equal {
		if len(prefixes) == 1 && len(v.list) == 1 { // the usual case
			d, err := v.list[0](f)
			if err != nil {
				return nil, err
			}
			var ok bool
			if prefixes[0], ok = appendValue(prefixes[0], fields[0], d); !ok {
				return nil, nil
			}
			fields = fields[1:]
			continue
		}
		keys, err := v.encoded(f, fields)
		if err == nil {
			err = sortStable(f.Run, keys, bytes.Compare)
		}
		if err != nil {
			return nil, err
		}
		if prefixes, err = combine(f, prefixes, keys); err != nil {
			return nil, err
		}
		fields = fields[max(len(v.columns), 1):]
	}
	return prefixes, nil
}

func combine(f *Frame, prefixes, keys [][]byte) (out [][]byte, err error) {
	if err := f.Session.Fits(int64(len(prefixes)) * int64(len(keys)) * memory.EntryBytes); err != nil {
		return nil, err
	}
	out = make([][]byte, 0, len(prefixes)*len(keys))
	for _, p := range prefixes {
		for _, k := range keys {
			if err := f.Alive(); err != nil {
				return nil, err
			}
			out = append(out, slices.Concat(p, k))
		}
	}
	return out, nil
}

// appendValue encodes a value for a key. ok is false if the key cannot equal it.
func appendValue(buf []byte, field index.Field, d types.Datum) (out []byte, ok bool) {
	d, side := narrow(d, field.Type)
	if d == nil || side != 0 {
		return buf, false
	}
	return field.Append(buf, d), true
}

// encoded returns the distinct keys of the values, in no order.
func (v values) encoded(f *Frame, fields []index.Field) (keys [][]byte, err error) {
	distinct := seenKeys{run: f.Run}
	defer distinct.release()
	add := func(row types.Row, columns []int) (err error) {
		key, ok := distinct.scratch[:0], true
		for i := 0; ok && i < len(columns); i++ {
			key, ok = appendValue(key, fields[i], row[columns[i]])
		}
		if ok {
			_, err = distinct.add(key)
		}
		return err
	}
	var items []types.Datum
	switch {
	case v.query != nil:
		err = v.query.each(f, func(row types.Row) (bool, error) { return true, add(row, v.columns) })
	case v.array != nil:
		items, err = itemsOf(v.array, f)
	case v.list != nil:
		items, err = EvalRow(v.list, f)
	default:
		return [][]byte{fields[0].Append(nil, nil)}, nil
	}
	for i := 0; i < len(items) && err == nil; i++ {
		err = cmp.Or(add(items, []int{i}), f.Alive())
	}
	keys = make([][]byte, distinct.keys.len())
	for i := range keys {
		keys[i] = distinct.keys.key(i)
	}
	return keys, err
}

// itemsOf evaluates an array; NULL has no items.
func itemsOf(array Eval, f *Frame) ([]types.Datum, error) {
	d, err := array(f)
	if err != nil || d == nil {
		return nil, err
	}
	return d.(*types.Array).Items, nil
}

// bounded narrows the tuples that begin with prefix by the bounds of the next
// key. ok is false if nothing can be in it.
func (s *indexScan) bounded(prefix []byte, f *Frame) (r index.Range, ok bool, err error) {
	switch {
	case s.low != nil || s.high != nil:
	case s.beginning != nil:
		d, err := s.beginning(f)
		text, ok := d.(string)
		return s.fields[s.fixed].Beginning(prefix, text), ok, err
	case !s.notNull:
		return index.Prefix(prefix), true, nil
	}
	r = index.NotNull(prefix)
	if ok, err = s.low.apply(f, &r, prefix, s.fields[s.fixed:], -1); ok {
		ok, err = s.high.apply(f, &r, prefix, s.fields[s.fixed:], 1)
	}
	return r, ok && bytes.Compare(r.From, r.To) < 0, err
}

// apply moves one end of a range: that of the low values (-1) or of the high ones (1). It
// reports false if no value is within the bound. A nil bound is open.
func (b *bound) apply(f *Frame, r *index.Range, prefix []byte, fields []index.Field, end int) (bool, error) {
	if b == nil {
		return true, nil
	}
	row, err := EvalRow(b.values, f)
	if err != nil || row[0] == nil {
		return false, err
	}
	d, side := narrow(row[0], fields[0].Type)
	if !plan.SameKey(b.of, fields[0].Type) {
		d, side = convertTime(d, b.of, fields[0].Type, end, f.Values)
	}
	if side != 0 {
		return side == end, nil
	}
	key := fields[0].Append(slices.Clip(prefix), d)
	for i, ok := 1, true; ok && i < len(row); i++ {
		key, ok = appendValue(key, fields[i], row[i])
	}
	first := (end < 0) != fields[0].Desc
	if first != b.inclusive {
		key = index.Successor(key)
	}
	if first {
		r.From = key
	} else {
		r.To = key
	}
	return true, nil
}

// convertTime gives an inclusive bound the type of its column, with side as narrow has it. The
// bound may become wider: near a change of the zone's offset, local times are out of order.
func convertTime(d types.Datum, from, to types.OID, end int, env types.Env) (out types.Datum, side int) {
	if t, ok := d.(time.Time); ok && t.Year() > 0 && t.Year() < 10000 {
		const near = 48 * time.Hour
		t = t.In(cmp.Or(env.Location, time.UTC))
		_, before := t.Add(-near).Zone()
		if _, after := t.Add(near).Zone(); before != after {
			d = t.Add(time.Duration(end) * near).UTC()
		}
	} else if ok {
		return nil, end
	}
	out, err := types.Cast(d, from, to, types.NoTypmod, types.Explicit, env)
	if err != nil {
		return nil, end
	}
	return out, 0
}

// narrow gives an integer the width of the column. side is -1 if it lies below
// everything that the column can hold, 1 if above. Other values stay as they are.
func narrow(d types.Datum, t types.OID) (out types.Datum, side int) {
	n, ok := plan.Integer(d)
	if !ok {
		return d, 0
	}

	low, high := intRange(t)
	switch {
	case n < low:
		return d, -1
	case n > high:
		return d, 1
	}
	switch {
	case sameWidth(d, t):
		return d, 0
	case t == types.Int2:
		return int16(n), 0
	case t == types.Int4:
		return int32(n), 0
	default:
		return n, 0
	}
}

// sameWidth reports whether an integer is one of type t already.
func sameWidth(d types.Datum, t types.OID) bool {
	switch d.(type) {
	case int16:
		return t == types.Int2
	case int32:
		return t == types.Int4
	default:
		return t == types.Int8
	}
}

func intRange(t types.OID) (low, high int64) {
	switch t {
	case types.Int2:
		return -1 << 15, 1<<15 - 1
	case types.Int4:
		return -1 << 31, 1<<31 - 1
	default:
		return -1 << 63, 1<<63 - 1
	}
}
