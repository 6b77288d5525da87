package mvcc

import (
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// block is the rows that one part of a large transaction has brought to a table. If they are
// all new, no other row lies between them and no secondary index needs them, they stay as the
// log has them until a key among them is read or written on this node. Its fields are guarded
// by the table's mutex.
type block struct {
	table       *tableData
	part        *part
	first, last txlog.Key
	size        int            // in rows
	growth      int            // by how many rows the commit makes the table grow
	packed      message.Packed // by key; nil once the rows are in the tree
	rows        []placed       // from then on
	// page has the rows' LSNs if they come from a checkpoint. part is nil then.
	page *checkpoint.Page
}

// reaching gives the position of the first packed block that doesn't end below key.
func (td *tableData) reaching(key txlog.Key) int {
	return sort.Search(len(td.blocks), func(i int) bool { return td.blocks[i].last >= key })
}

// around gives the packed block that a key lies in, or nil.
func (td *tableData) around(key txlog.Key) *block {
	if i := td.reaching(key); i < len(td.blocks) && td.blocks[i].first <= key {
		return td.blocks[i]
	}
	return nil
}

// within gives the packed block that a scan of s meets first, or nil.
func (td *tableData) within(s span[txlog.Key]) *block {
	from := td.reaching(s.from)
	to := sort.Search(len(td.blocks), func(i int) bool { return !s.open && td.blocks[i].first >= s.to })
	switch {
	case from >= to:
		return nil
	case s.reverse:
		return td.blocks[to-1]
	}
	return td.blocks[from]
}

// pack takes writes in as a packed block; nil if they can't be one.
func (td *tableData) pack(p *part, writes []txlog.Write, packed message.Packed) *block {
	for i := range writes {
		if len(td.indexes) > 0 || writes[i].Row == nil || i > 0 && writes[i].Key <= writes[i-1].Key {
			return nil
		}
	}
	b := &block{table: td, part: p, packed: packed, first: writes[0].Key, last: writes[len(writes)-1].Key, size: len(writes)}
	b.growth = b.size
	td.mu.Lock()
	defer td.mu.Unlock()
	at := td.reaching(b.first)
	alone := at == len(td.blocks) || td.blocks[at].first > b.last
	td.rows.Ascend(b.first, func(key txlog.Key, _ *rowEntry) bool {
		alone = alone && key > b.last
		return false
	})
	if !alone {
		return nil
	}
	td.blocks, td.packed = slices.Insert(td.blocks, at, b), td.packed+len(writes)
	return b
}

// take removes a block from the packed ones; the mutex is held.
func (b *block) take() {
	if td := b.table; b.packed != nil {
		at := td.reaching(b.first)
		td.blocks, td.packed, b.packed = slices.Delete(td.blocks, at, at+1), td.packed-b.size, nil
	}
}

// unpack puts the rows into the tree, unless they are there.
func (b *block) unpack() {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	b.unpackLocked()
}

func (b *block) unpackLocked() {
	if b.packed == nil {
		return
	}
	writes, _ := b.packed.Unpack(nil) // ApplyPart has read them
	b.take()
	entries, versions := make([]rowEntry, len(writes)), make([]version, len(writes))
	undecided := b.part != nil && b.part.lsn.Load() == never
	if b.page != nil {
		for i, r := range b.page.AppendRows(nil) {
			versions[i].lsn = r.LSN
		}
	}
	for i, w := range writes {
		entry, v := &entries[i], &versions[i]
		entry.key, v.part, v.encoded = lasting(w.Key, w.Row), b.part, w.Row
		entry.newest.Store(v)
		b.table.putEntry(entry)
		if undecided {
			b.rows = append(b.rows, placed{b.table, entry, v})
		}
	}
}

// discard drops a block whose transaction never commits, and gives what it has in the tree.
func (b *block) discard() []placed {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	b.take()
	return b.rows
}

// collect is collectSpan for the rows of a table. It unpacks the blocks on its way.
func (td *tableData) collect(s span[txlog.Key], last *txlog.Key, dst []item[txlog.Key, *rowEntry]) []item[txlog.Key, *rowEntry] {
	for {
		td.mu.RLock()
		batch, passed := collectSpan(&td.rows, s, last, dst), s
		begin, end := &passed.from, &passed.to
		if s.reverse {
			begin, end = end, begin
		}
		if last != nil {
			*begin, passed.open = *last, s.open && !s.reverse
		}
		if len(batch) == cap(batch) {
			*end, passed.open = batch[len(batch)-1].key, passed.open && s.reverse
		}
		b := td.within(passed)
		td.mu.RUnlock()
		if b == nil {
			for i := 0; td.forks != nil && i < len(batch); i++ {
				batch[i].value = td.forks.successor(batch[i].value)
			}
			prefetch(batch, func(e *rowEntry) *rowEntry { return e }, false)
			return batch
		}
		b.unpack()
	}
}
