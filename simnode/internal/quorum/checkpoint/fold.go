package checkpoint

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
)

const (
	// noticeBytes bounds the notifications of a checkpoint. They serve the listeners of a node
	// that was frozen or cut off: 1 MiB is some ten thousand short ones.
	noticeBytes = 1 << 20
	// batchRows bounds the changes that are sorted at once.
	batchRows = 1 << 14
)

// folder makes the next checkpoint.
type folder struct {
	Checkpoint
	merger
	changes []Row           // not in pages yet
	ended   map[uint32]bool // storages
}

// Fold returns the checkpoint at upTo, or c if that is no later. It calls record for each LSN
// after its own, in order. The records must be durable, and their bytes must never change.
func (c *Checkpoint) Fold(upTo txlog.LSN, record func(txlog.LSN) message.Record) *Checkpoint {
	if upTo <= c.LSN() {
		return c
	}
	f := folder{Checkpoint: c.value(), ended: map[uint32]bool{}}
	f.pages, f.parts, f.notices = slices.Clone(f.pages), slices.Clone(f.parts), slices.Clip(f.notices)
	if f.standing = maps.Clone(f.standing); f.standing == nil {
		f.standing = map[subject]Logged{}
	}
	for f.lsn < upTo {
		f.lsn++
		r := record(f.lsn)
		f.take(&r)
	}
	f.flush()
	if len(f.ended) > 0 {
		f.pages = slices.DeleteFunc(f.pages, func(p *Page) bool { return f.ended[p.Table] })
	}
	f.trimNotices()
	next := f.Checkpoint // without the folder's room
	return &next
}

func (f *folder) take(r *message.Record) {
	switch r.Kind {
	case message.RecordPart:
		f.parts = append(f.parts, Logged{f.lsn, *r})
	case message.RecordTombstone:
		f.settle(r.TxID)
	case message.RecordCommit:
		if parts := f.settle(r.TxID); len(parts) > 0 {
			f.flush() // older changes must not cover an adopted page
			for _, packed := range parts {
				f.part(packed)
			}
		}
		for _, w := range r.Writes {
			f.write(w)
		}
	default:
		f.standing[subjectOf(r)] = Logged{f.lsn, *r}
	}
}

// settle removes the parts of a transaction and returns their writes.
func (f *folder) settle(txid txlog.TxID) (writes []message.Packed) {
	f.parts = slices.DeleteFunc(f.parts, func(p Logged) bool {
		if p.Record.Of == txid {
			writes = append(writes, p.Record.Packed)
		}
		return p.Record.Of == txid
	})
	return writes
}

// part takes in the writes of a committed part. Those of a load become a page as they are.
func (f *folder) part(packed message.Packed) {
	var writes []txlog.Write
	if p := pageOf(packed, binary.AppendUvarint(nil, uint64(f.lsn)), &writes); p != nil && p.Table < txlog.Buried {
		at := reaching(f.pages, p.Table, p.First)
		if at == len(f.pages) || order(p.Table, p.Last, f.pages[at].Table, f.pages[at].First) < 0 {
			f.pages = slices.Insert(f.pages, at, p)
			return
		}
	}
	for _, w := range writes {
		f.write(w)
	}
}

func (f *folder) write(w txlog.Write) {
	switch w.MovedTo = ""; w.Table {
	case txlog.Notice:
		w.Key, w.Row = txlog.Key(strings.Clone(string(w.Key))), slices.Clone(w.Row)
		f.notices = append(f.notices, Row{w, f.lsn})
	case txlog.EndedStorage:
		f.ended[txlog.Ended(w)] = true
	default:
		if f.changes = append(f.changes, Row{w, f.lsn}); len(f.changes) == batchRows {
			f.flush()
		}
	}
}

// flush puts the changes into the pages.
func (f *folder) flush() {
	// Sorting positions moves less than sorting rows, and keeps the later of two writes behind.
	positions := make([]int32, 0, len(f.changes))
	for i := range f.changes {
		if !f.ended[f.changes[i].Table] {
			positions = append(positions, int32(i))
		}
	}
	compare := func(i, j int32) int {
		a, b := &f.changes[i], &f.changes[j]
		return order(a.Table, a.Key, b.Table, b.Key)
	}
	slices.SortFunc(positions, func(i, j int32) int { return cmp.Or(compare(i, j), cmp.Compare(i, j)) })
	latest := make([]Row, 0, len(positions))
	for n, i := range positions {
		if n+1 == len(positions) || compare(i, positions[n+1]) != 0 {
			latest = append(latest, f.changes[i])
		}
	}
	if f.changes = f.changes[:0]; len(latest) > 0 {
		f.pages = f.merge(f.pages, latest)
	}
}

// trimNotices drops the oldest notifications beyond noticeBytes.
func (f *folder) trimNotices() {
	const overhead = 80 // a Row
	size := 0
	for i := len(f.notices) - 1; i >= 0; i-- {
		if size += overhead + sizeOf(&f.notices[i]); size > noticeBytes {
			f.dropped, f.notices = f.notices[i].LSN, slices.Clone(f.notices[i+1:])
			return
		}
	}
}
