package mvcc

import (
	"cmp"
	"iter"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// span is a stretch of keys: from is in, to is out; open means without an end.
type span[K cmp.Ordered] struct {
	from, to K
	open     bool
	reverse  bool
}

// A scan reads batches under the table's lock: the first is small, for scans that
// stop early (LIMIT, a unique key), the last size keeps the lock below 10 µs.
const (
	firstBatch = 8
	maxBatch   = 256
)

// item is one entry of a tree.
type item[K cmp.Ordered, V any] struct {
	key   K
	value V
}

// collector is a tree that a cursor can read.
type collector[K cmp.Ordered, V any] interface {
	// collect appends the entries of a span that follow last until dst is full. last is nil for the first batch.
	collect(s span[K], last *K, dst []item[K, V]) []item[K, V]
}

// cursor reads a tree in batches, in the span's direction. It stays valid while the
// tree changes: each batch starts behind the last key of the one before. The zero value has no entries.
type cursor[K cmp.Ordered, V any] struct {
	tree collector[K, V] // tree is nil once the last batch is read.
	span span[K]
	// rest is the unread part of the batch. Each batch takes the place of the one before it, in buffer.
	rest, buffer []item[K, V]
	last         K
	begun        bool
}

// open begins a read. The cursor must be new or closed.
func (c *cursor[K, V]) open(tree collector[K, V], s span[K]) *cursor[K, V] {
	c.tree, c.span = tree, s
	return c
}

// close drops the cursor's references to its tree, and keeps the buffer for the next read.
func (c *cursor[K, V]) close() {
	clear(c.buffer)
	*c = cursor[K, V]{buffer: c.buffer[:0]}
}

// next returns the next entry, or nil at the end. The entry is valid until the next call. A nil cursor has no entries.
func (c *cursor[K, V]) next() *item[K, V] {
	if c == nil || len(c.rest) == 0 && !c.fetch() {
		return nil
	}
	entry := &c.rest[0]
	c.rest = c.rest[1:]
	return entry
}

// fetch reads the next batch, and reports whether it has any entry.
func (c *cursor[K, V]) fetch() bool {
	if c.tree == nil {
		return false
	}
	size := min(max(4*len(c.buffer), firstBatch), maxBatch)
	c.buffer = slices.Grow(c.buffer[:0], size)[:size]
	var last *K
	if c.begun {
		last = &c.last
	}
	c.rest = c.tree.collect(c.span, last, c.buffer[:0:size])
	if len(c.rest) < size {
		c.tree = nil
	} else {
		c.last, c.begun = c.rest[size-1].key, true
	}
	return len(c.rest) > 0
}

// collectSpan appends the entries of the span that follow last until dst is full. dst must be empty.
func collectSpan[K cmp.Ordered, V any](tree *btree.Map[K, V], s span[K], last *K, dst []item[K, V]) []item[K, V] {
	if s.reverse {
		return collectDown(tree, s, last, dst)
	}
	start := s.from
	if last != nil {
		start = *last
	}
	tree.Ascend(start, func(key K, value V) bool {
		if len(dst) == 0 && last != nil && key == *last {
			return true
		}
		if !s.open && key >= s.to {
			return false
		}
		dst = append(dst, item[K, V]{key, value})
		return len(dst) < cap(dst)
	})
	return dst
}

func collectDown[K cmp.Ordered, V any](tree *btree.Map[K, V], s span[K], last *K, dst []item[K, V]) []item[K, V] {
	visit := func(key K, value V) bool {
		if len(dst) == 0 && (last != nil && key >= *last || !s.open && key >= s.to) {
			return true
		}
		if key < s.from {
			return false
		}
		dst = append(dst, item[K, V]{key, value})
		return len(dst) < cap(dst)
	}
	switch {
	case last != nil:
		tree.Descend(*last, visit)
	case s.open:
		tree.Reverse(visit)
	default:
		tree.Descend(s.to, visit)
	}
	return dst
}

// ownTree is a tree of the transaction's own writes, which needs no lock.
type ownTree[K cmp.Ordered, V any] btree.Map[K, V]

func (t *ownTree[K, V]) collect(s span[K], last *K, dst []item[K, V]) []item[K, V] {
	return collectSpan((*btree.Map[K, V])(t), s, last, dst)
}

// cursors has a cursor for each kind of tree. Their buffers serve one read after the other, because a
// nested loop begins a read for each of its outer rows. Each method returns nil if its tree is missing.
type cursors struct {
	committedRows    cursor[txlog.Key, *rowEntry]
	ownRows          cursor[txlog.Key, *ownRow]
	committedEntries cursor[string, indexEntry]
	ownEntries       cursor[string, ownIndexEntry]
	// found has the rows that Txn.PeekBatches yields next.
	found batcher
}

var spareCursors = sync.Pool{New: func() any { return new(cursors) }}

// takeCursors returns cursors for one read, which ends with release.
func takeCursors() *cursors { return spareCursors.Get().(*cursors) }

func (cs *cursors) release() {
	cs.committedRows.close()
	cs.ownRows.close()
	cs.committedEntries.close()
	cs.ownEntries.close()
	clear(cs.found.rows)
	spareCursors.Put(cs)
}

func (cs *cursors) rowsOf(td *tableData, s span[txlog.Key]) *cursor[txlog.Key, *rowEntry] {
	if td == nil {
		return nil
	}
	return cs.committedRows.open(td, s)
}

func (cs *cursors) ownRowsOf(own *ownTable, s span[txlog.Key]) *cursor[txlog.Key, *ownRow] {
	if own == nil {
		return nil
	}
	return cs.ownRows.open((*ownTree[txlog.Key, *ownRow])(&own.rows), s)
}

func (cs *cursors) entriesOf(ix *storedIndex, s span[string]) *cursor[string, indexEntry] {
	if ix == nil {
		return nil
	}
	return cs.committedEntries.open(ix, s)
}

func (cs *cursors) ownEntriesOf(own *ownTable, position int, s span[string]) *cursor[string, ownIndexEntry] {
	if own == nil {
		return nil
	}
	return cs.ownEntries.open((*ownTree[string, ownIndexEntry])(own.indexes[position]), s)
}

// merge joins two cursors over the same keys: each key comes once, with what either
// side has of it (nil: nothing).
func merge[K cmp.Ordered, A, B any](a *cursor[K, A], b *cursor[K, B], reverse bool) iter.Seq2[*item[K, A], *item[K, B]] {
	return func(yield func(*item[K, A], *item[K, B]) bool) {
		x, y := a.next(), b.next()
		for x != nil || y != nil {
			order := 0
			switch {
			case x == nil:
				order = 1
			case y == nil:
				order = -1
			default:
				order = cmp.Compare(x.key, y.key)
				if reverse {
					order = -order
				}
			}
			left, right := x, y
			if order > 0 {
				left = nil
			}
			if order < 0 {
				right = nil
			}
			if !yield(left, right) {
				return
			}
			if left != nil {
				x = a.next()
			}
			if right != nil {
				y = b.next()
			}
		}
	}
}
