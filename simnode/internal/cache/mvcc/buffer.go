package mvcc

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// A load writes many rows and reads none of them. So a transaction that has written enough rows
// of a table without a look at them keeps further ones encoded, in memory without pointers. They
// go into its trees when it first needs one.

const (
	// manyRows is where a transaction begins to count as large. Below it no row is decoded again.
	manyRows = 256
	// chunkBytes is the size of a buffer's arrays.
	chunkBytes = 64 << 10
)

// watch ends work on many rows or keys with a context. The result is void once err is set. A nil
// watch ends nothing.
type watch struct {
	ctx   context.Context
	steps int
	err   error
}

// over counts a step of the work, and reports whether to stop.
func (w *watch) over() bool {
	if w == nil {
		return false
	}
	if w.steps++; w.steps%manyRows == 0 && w.ctx.Err() != nil {
		w.err = context.Cause(w.ctx)
	}
	return w.err != nil
}

// buffer has rows with one state each, in the order of their writing.
type buffer struct {
	chunks  [][]byte // only appended to: keys alias them
	rows    stack.Of[buffered]
	moved   int // so many of the first rows are in the trees already, and don't count
	scratch []byte
	// The fields below may still speak of rows that were rolled back.
	low, high txlog.Key
	unsorted  bool
	changes   bool // not all rows are inserted ones
	seed      maphash.Seed
	hashes    map[uint64]struct{} // of the keys of the first hashed rows
	hashed    int
}

type buffered struct {
	chunk, offset int32
	command       int32
	put           int32     // position in writeSet.puts
	base          txlog.LSN // as in ownRow
}

// buffers reports whether a table's rows may be buffered: its indexes must compute nothing, for
// that can fail.
func buffers(table *catalog.Table) bool {
	return table.OID != catalog.RelationsOID &&
		!slices.ContainsFunc(table.Indexes, func(ix catalog.Index) bool { return ix.Sorted() && !ix.Plain() })
}

func (b *buffer) len() int {
	if b == nil {
		return 0
	}
	return b.rows.Len() - b.moved
}

func (b *buffer) at(i int) *buffered { return b.rows.At(b.moved + i) }

func (b *buffer) add(table *catalog.Table, key txlog.Key, state ownState, r buffered) {
	w := txlog.Write{Table: table.Place(), Key: key}
	if state.row != nil {
		b.scratch = appendRow(b.scratch[:0], table, state.row, state.ordinal)
		w.Row = b.scratch
	}
	last := len(b.chunks) - 1
	if size := message.MaxSize(w); last < 0 || len(b.chunks[last])+size > cap(b.chunks[last]) {
		b.chunks, last = append(b.chunks, make([]byte, 0, max(size, chunkBytes))), last+1
	}
	r.chunk, r.offset = int32(last), int32(len(b.chunks[last]))
	b.chunks[last] = message.AppendWrite(b.chunks[last], w)
	switch {
	case b.high == "":
		b.low, b.high = key, key
	case key > b.high:
		b.high = key
	default:
		b.low, b.unsorted = min(b.low, key), true
	}
	b.changes = b.changes || r.base == never
	b.rows.Push(r)
}

// pop takes the newest row back, and returns its ownState.growth.
func (b *buffer) pop() (growth int) {
	growth = b.growth(b.len() - 1)
	b.rows.Pop()
	b.hashed = min(b.hashed, b.len())
	return growth
}

// growth returns the ownState.growth of a row.
func (b *buffer) growth(i int) int {
	switch {
	case b.at(i).base != never:
		return 1
	case b.write(i).Row == nil:
		return -1
	}
	return 0
}

func (b *buffer) write(i int) txlog.Write {
	r := b.at(i)
	return message.FirstWrite(b.chunks[r.chunk][r.offset:])
}

// mayHave is true for every key in the buffer, and hardly for another.
// If w ends the work, the answer is true.
func (b *buffer) mayHave(w *watch, key txlog.Key) bool {
	if b == nil || key > b.high || key < b.low {
		return false
	}
	if b.hashes == nil {
		b.seed, b.hashes = maphash.MakeSeed(), map[uint64]struct{}{}
	}
	for ; b.hashed < b.len(); b.hashed++ {
		if w.over() {
			return true
		}
		b.hashes[maphash.String(b.seed, string(b.write(b.hashed).Key))] = struct{}{}
	}
	_, ok := b.hashes[maphash.String(b.seed, string(key))]
	return ok
}

// rank is a buffered row with the first bytes of its key, which decide most comparisons.
type rank struct {
	prefix uint64
	row    int
}

// order lists the rows by their keys; nil if they were written in that order.
func (b *buffer) order(w *watch) []rank {
	if b == nil || !b.unsorted {
		return nil
	}
	ranks := make([]rank, b.len())
	for i := range ranks {
		var first [8]byte
		_, _, tuple, _ := index.Split(b.write(i).Key)
		copy(first[:], tuple)
		ranks[i] = rank{binary.BigEndian.Uint64(first[:]), i}
	}
	slices.SortFunc(ranks, func(x, y rank) int {
		if w.over() {
			return 0
		}
		if x.prefix != y.prefix {
			return cmp.Compare(x.prefix, y.prefix)
		}
		return cmp.Compare(b.write(x.row).Key, b.write(y.row).Key)
	})
	return ranks
}
