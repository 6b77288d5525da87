package checkpoint

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

// pageBytes is the size that pages are cut to. A commit that changes one row costs the fold
// a copy of one page, some microseconds.
const pageBytes = 4 << 10

// Page is neighbouring rows of one table in their byte form. It has at least one row, and
// never changes.
type Page struct {
	Table       uint32
	First, Last txlog.Key
	Size        int            // in rows
	Newest      txlog.LSN      // of any row
	Writes      message.Packed // by key
	lsns        []byte         // a varint for each row; the last one holds for the rest
}

// AppendRows appends the rows to dst. Their keys and bytes alias the page.
func (p *Page) AppendRows(dst []Row) []Row { return p.appendRows(dst, new([]txlog.Write)) }

func (p *Page) appendRows(dst []Row, room *[]txlog.Write) []Row {
	*room, _ = p.Writes.Unpack((*room)[:0]) // pageOf has read them
	dst = slices.Grow(dst, p.Size)
	lsns, lsn := p.lsns, uint64(0)
	for _, w := range *room {
		if next, n := binary.Uvarint(lsns); n > 0 {
			lsns, lsn = lsns[n:], next
		}
		w.MovedTo = ""
		dst = append(dst, Row{w, txlog.LSN(lsn)})
	}
	return dst
}

// pageOf takes bytes as a page without copying them. It returns nil unless they are live rows
// of one table in the order of their keys. It leaves the writes in room.
func pageOf(packed message.Packed, lsns []byte, room *[]txlog.Write) *Page {
	writes, err := packed.Unpack((*room)[:0])
	if *room = writes; err != nil || len(writes) == 0 {
		return nil
	}
	p := &Page{Table: writes[0].Table, First: writes[0].Key, Last: writes[len(writes)-1].Key, Size: len(writes), Writes: packed, lsns: lsns}
	for i := range writes {
		if w := &writes[i]; w.Table != p.Table || w.Row == nil || i > 0 && w.Key <= writes[i-1].Key {
			return nil
		}
	}
	for lsn, n := binary.Uvarint(lsns); n > 0; lsn, n = binary.Uvarint(lsns) {
		p.Newest, lsns = max(p.Newest, txlog.LSN(lsn)), lsns[n:]
	}
	if p.Newest == 0 {
		return nil
	}
	return p
}

// order compares the places of two rows.
func order(table uint32, key txlog.Key, otherTable uint32, otherKey txlog.Key) int {
	if table != otherTable {
		return cmp.Compare(table, otherTable)
	}
	return cmp.Compare(key, otherKey)
}

// reaching returns the position of the first page that doesn't end below a key.
func reaching(pages []*Page, table uint32, key txlog.Key) int {
	at, _ := slices.BinarySearchFunc(pages, key, func(p *Page, key txlog.Key) int { return order(p.Table, p.Last, table, key) })
	return at
}

// merger rewrites the pages that changes touch. Its slices are room for the work.
type merger struct {
	old, rows []Row
	writes    []txlog.Write
}

// merge returns pages with the changes, which are in order and name no row twice.
func (m *merger) merge(pages []*Page, changes []Row) []*Page {
	out := make([]*Page, 0, len(pages)+1)
	for len(changes) > 0 {
		c := &changes[0]
		at := reaching(pages, c.Table, c.Key)
		out, pages, m.old = append(out, pages[:at]...), pages[at:], m.old[:0]
		switch last := len(out) - 1; {
		case len(pages) > 0 && pages[0].Table == c.Table && pages[0].First <= c.Key:
			m.old, pages = pages[0].appendRows(m.old, &m.writes), pages[1:]
		case last >= 0 && out[last].Table == c.Table && len(out[last].Writes) < pageBytes:
			m.old, out = out[last].appendRows(m.old, &m.writes), out[:last]
		}
		n := 1 // the changes of this table before the next page
		for n < len(changes) && changes[n].Table == c.Table &&
			(len(pages) == 0 || order(c.Table, changes[n].Key, pages[0].Table, pages[0].First) < 0) {
			n++
		}
		out, changes = m.cut(out, m.join(m.old, changes[:n])), changes[n:]
	}
	return append(out, pages...)
}

// join returns the rows that are left of old after the changes.
func (m *merger) join(old, changes []Row) []Row {
	rows := m.rows[:0]
	for _, c := range changes {
		for ; len(old) > 0 && old[0].Key <= c.Key; old = old[1:] {
			if old[0].Key < c.Key {
				rows = append(rows, old[0])
			}
		}
		if c.Row != nil {
			rows = append(rows, c)
		}
	}
	m.rows = append(rows, old...)
	return m.rows
}

// cut copies rows into pages of about equal size, and appends those to out.
func (m *merger) cut(out []*Page, rows []Row) []*Page {
	total := 0
	for i := range rows {
		total += sizeOf(&rows[i])
	}
	share := total / (total/pageBytes + 1)
	for len(rows) > 0 {
		n, size := 1, sizeOf(&rows[0])
		for ; n < len(rows) && size <= share && sizeOf(&rows[n]) < pageBytes; n++ {
			size += sizeOf(&rows[n])
		}
		lsns := make([]byte, 0, 3*n)
		m.writes = m.writes[:0]
		for i := range rows[:n] {
			m.writes, lsns = append(m.writes, rows[i].Write), binary.AppendUvarint(lsns, uint64(rows[i].LSN))
		}
		out, rows = append(out, pageOf(message.Pack(m.writes), lsns, &m.writes)), rows[n:]
	}
	return out
}

func sizeOf(r *Row) int { return 6 + len(r.Key) + len(r.Row) }
