package mvcc

import (
	"fmt"
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/checkpoint"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Load brings the cache from Applied to the LSN of a checkpoint, as if the records in between were
// one. Rows keep the LSN of their last write, and open transactions go on at their snapshots.
// Errors are those of Apply.
func (s *Store) Load(c *checkpoint.Checkpoint) error {
	s.applyMu.Lock()
	defer s.applyMu.Unlock()
	l := loader{Store: s, pages: c.Pages(), from: s.Applied(), lsn: c.LSN()}
	if l.lsn <= l.from {
		return fmt.Errorf("mvcc: load LSN %d after %d", l.lsn, l.from)
	}
	if err := l.load(c.Records()); err != nil {
		return fmt.Errorf("mvcc: load LSN %d: %w", l.lsn, err)
	}
	s.publish(l.lsn)
	notices, complete := c.Notices(l.from)
	if !complete {
		s.notices.Lose()
	}
	for _, n := range notices {
		s.notices.Deliver(n.LSN, []txlog.Write{n.Write})
	}
	return nil
}

// loader is one call of Load. No snapshot lies between from and lsn, so the order of what it
// applies is free.
type loader struct {
	*Store
	pages     []*checkpoint.Page
	from, lsn txlog.LSN
}

func (l *loader) load(records []checkpoint.Logged) error {
	parts := slices.DeleteFunc(records, func(r checkpoint.Logged) bool { return r.Record.Kind != message.RecordPart })
	for of, p := range l.parts {
		if !slices.ContainsFunc(parts, func(r checkpoint.Logged) bool { return r.Record.Of == of }) {
			delete(l.parts, of) // if it has committed, the pages have its rows
			l.discard(p, l.lsn)
		}
	}
	if err := l.update(l.table(catalog.RelationsOID)); err != nil {
		return err
	}
	l.renew(l.lsn)
	for _, td := range l.tables.all() {
		if d := td.descriptor.Load(); d == nil || d.at(l.lsn).storage() != td.table().Place() {
			continue // the system table, one that is not committed, or one that is dropped
		}
		load := l.update
		if td.size() == 0 {
			load = l.fill
		}
		if err := load(td); err != nil {
			return fmt.Errorf("table %q: %w", td.table().Name, err)
		}
	}
	for _, p := range parts {
		if p.LSN <= l.from {
			continue
		}
		if err := l.takeIn(l.lsn, p.Record.Of, p.Record.Packed); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) pagesOf(table uint32) []*checkpoint.Page {
	from := sort.Search(len(l.pages), func(i int) bool { return l.pages[i].Table >= table })
	to := sort.Search(len(l.pages), func(i int) bool { return l.pages[i].Table > table })
	return l.pages[from:to]
}

// fill puts the rows into an empty table. Without secondary indexes they stay packed.
func (l *loader) fill(td *tableData) error {
	var rows []checkpoint.Row
	for _, p := range l.pagesOf(td.table().Place()) {
		td.noteCommit(l.lsn, p.Size, l.Horizon)
		if len(td.indexes) == 0 {
			td.mu.Lock()
			td.blocks = append(td.blocks, &block{table: td, page: p, first: p.First, last: p.Last, size: p.Size, packed: p.Writes})
			td.packed += p.Size
			td.mu.Unlock()
			continue
		}
		rows = p.AppendRows(rows[:0])
		versions, in := make([]version, len(rows)), newIntake(td.table(), len(rows))
		for i, r := range rows {
			v := &versions[i]
			v.lsn, v.encoded = r.LSN, r.Row
			if err := in.index(r.Key, v); err != nil {
				return err
			}
			td.pushWith(r.Key, v, in)
		}
	}
	return nil
}

// update applies the rows that are newer than the cache, and deletes those that the checkpoint lacks.
func (l *loader) update(td *tableData) error {
	present := l.liveKeys(td)
	var changes, rows []checkpoint.Row
	deleteBelow := func(key txlog.Key) { // "": all
		for ; len(present) > 0 && (key == "" || present[0] <= key); present = present[1:] {
			if present[0] != key {
				changes = append(changes, checkpoint.Row{Table: td.table().Place(), Key: present[0], LSN: l.lsn})
			}
		}
	}
	for _, p := range l.pagesOf(td.table().Place()) {
		rows = p.AppendRows(rows[:0])
		for _, r := range rows {
			if deleteBelow(r.Key); r.LSN > l.from {
				changes = append(changes, r)
			}
		}
	}
	deleteBelow("")
	for i := range changes {
		if err := l.applyWrite(changes[i].LSN, &changes[i].Write); err != nil {
			return err
		}
	}
	return nil
}

// liveKeys lists the rows that the cache has of a table, in order. It leaves out the descriptors
// that every cluster begins with, unless the log has written or buried them.
func (l *loader) liveKeys(td *tableData) (keys []txlog.Key) {
	buried := map[txlog.Key]bool{}
	for _, p := range l.pagesOf(txlog.Buried) {
		for _, r := range p.AppendRows(nil) {
			buried[r.Key] = true
		}
	}
	td.mu.Lock()
	defer td.mu.Unlock()
	for len(td.blocks) > 0 {
		td.blocks[len(td.blocks)-1].unpackLocked()
	}
	td.rows.Scan(func(key txlog.Key, entry *rowEntry) bool {
		if v := entry.at(l.from); v != nil && (v.since() > 0 || buried[key]) {
			keys = append(keys, key)
		}
		return true
	})
	return keys
}

// Writers gives the LSN of each row that is visible at Applied, in any order. Only the caller of
// Apply may use it.
func (s *Store) Writers(yield func(txlog.LSN) bool) {
	for _, td := range s.tables.all() {
		for _, lsn := range td.writers(s.Applied()) {
			if !yield(lsn) {
				return
			}
		}
	}
}

func (td *tableData) writers(at txlog.LSN) (list []txlog.LSN) {
	td.mu.RLock()
	defer td.mu.RUnlock()
	td.rows.Scan(func(_ txlog.Key, entry *rowEntry) bool {
		if v := entry.at(at); v != nil {
			list = append(list, v.since())
		}
		return true
	})
	for _, b := range td.blocks {
		if b.page == nil {
			list = append(list, txlog.LSN(b.part.lsn.Load()))
			continue
		}
		for _, r := range b.page.AppendRows(nil) {
			list = append(list, r.LSN)
		}
	}
	return slices.Compact(list)
}
