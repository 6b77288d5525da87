package mvcc

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Proposal gives the keys that certification must judge and the writes of the commit
// record, both sorted by key, so that equal transactions give equal records. Rows
// that were made and deleted again are not written.
func (t *Txn) Proposal() (keys []txlog.KeyRef, writes []txlog.Write) {
	keys, writes, _ = t.ProposalInParts(context.Background(), math.MaxInt, math.MaxInt, nil)
	return keys, writes
}

// ProposalKeys returns the keys of Proposal, and encodes no row.
func (t *Txn) ProposalKeys() []txlog.KeyRef {
	p := proposer{Txn: t, maxKeys: math.MaxInt, keysOnly: true, ctx: context.Background()}
	keys, _, _ := p.run()
	return keys
}

// ProposalInParts is Proposal that hands full parts to send as it goes, and returns the rest:
// all, if it fits into one. send may keep the slice of keys, but not that of writes. Its error
// ends the work, and so does ctx if there is much.
func (t *Txn) ProposalInParts(
	ctx context.Context, maxKeys, maxWrites int, send func([]txlog.KeyRef, []txlog.Write) error,
) ([]txlog.KeyRef, []txlog.Write, error) {
	p := proposer{Txn: t, maxKeys: maxKeys, maxWrites: maxWrites, send: send, ctx: ctx}
	return p.run()
}

// partBytes ends a part, unless it has only one row. Copying so much takes a fraction of a
// millisecond at each stop.
const partBytes = 512 << 10

// proposer is one call of ProposalInParts or ProposalKeys.
type proposer struct {
	*Txn
	watch              // its err is also that of send
	maxKeys, maxWrites int
	keysOnly           bool // leave the writes out
	send               func([]txlog.KeyRef, []txlog.Write) error
	rest               []txlog.KeyRef // touched, and not added yet
	keys               []txlog.KeyRef
	out                []txlog.Write
	bytes              int           // of keys and out
	ends               []txlog.Write // see addEnds
	arena              rowArena
}

func (p *proposer) run() ([]txlog.KeyRef, []txlog.Write, error) {
	t := p.Txn
	if p.rest = t.writes.touched.Sorted(p.over, t.reads.granuleKeys(&p.watch, &t.writes)); p.err != nil {
		return nil, nil, p.err
	}
	p.arena.free, p.keys = make([]byte, 0, 64), make([]txlog.KeyRef, 0, min(len(p.rest)+1, p.maxKeys))
	// The table's OID leads every key, so descriptors come before rows.
	for _, oid := range slices.Sorted(maps.Keys(t.writes.tables)) {
		p.addTable(t.writes.tables[oid])
	}
	for _, w := range p.ends {
		p.addWrite(w)
	}
	for _, n := range t.notifications.list {
		p.addWrite(n.Write())
	}
	for _, k := range p.rest {
		p.addKey(k)
	}
	if p.full(0) { // one large row: only a part is passed on without copies
		p.flush()
	}
	return p.keys, p.out, p.err
}

func (p *proposer) flush() {
	if p.err == nil {
		p.err = p.send(p.keys, p.out)
	}
	p.keys, p.out, p.bytes = make([]txlog.KeyRef, 0, len(p.keys)), p.out[:0], 0
}

// full reports whether more bytes need a part of their own.
func (p *proposer) full(more int) bool { return p.send != nil && p.bytes+more > partBytes }

func (p *proposer) addKey(k txlog.KeyRef) {
	if len(p.keys) == p.maxKeys || len(p.keys) > 0 && p.full(len(k.Key)) {
		p.flush()
	}
	p.keys, p.bytes = append(p.keys, k), p.bytes+len(k.Key)
}

func (p *proposer) addWrite(w txlog.Write) {
	if p.keysOnly {
		return
	}
	size := len(w.Key) + len(w.Row) + len(w.MovedTo)
	if len(p.out) == p.maxWrites || len(p.out) > 0 && p.full(size) {
		p.flush()
	}
	p.out, p.bytes = append(p.out, w), p.bytes+size
}

// addTable merges the rows of a table's tree and buffer.
func (p *proposer) addTable(own *ownTable) {
	table, b := own.table, own.buffer
	survives, order, next := p.relations.tableSurvives(own.database, table), b.order(&p.watch), 0
	add := func(w txlog.Write, base txlog.LSN) {
		if base = p.addRowKey(table, w.Key, base); survives && (w.Row != nil || p.store.existed(table, w.Key, base)) {
			p.addWrite(w)
		}
		if table.OID == catalog.RelationsOID {
			p.addEnds(w.Key, lookUp(&own.rows, w.Key).latest().rel, base)
		}
	}
	addBuffered := func(below txlog.Key) { // "": all
		for ; next < b.len() && p.err == nil; next++ {
			i := next
			if order != nil {
				i = order[next].row
			}
			w := b.write(i)
			if below != "" && w.Key > below {
				return
			}
			add(w, b.at(i).base)
		}
	}
	own.rows.Scan(func(key txlog.Key, r *ownRow) bool {
		addBuffered(key)
		if p.keysOnly {
			p.addRowKey(table, key, r.base)
		} else {
			add(txlog.Write{Table: table.Place(), Key: key, Row: p.arena.encode(table, r.latest()), MovedTo: r.movedTo()}, r.base)
		}
		return p.err == nil
	})
	addBuffered("")
}

// addEnds notes what a new descriptor, or nil, ends. The storage can't read descriptors, and
// needs to be told what its checkpoints may drop.
func (p *proposer) addEnds(key txlog.Key, rel *catalog.Relation, base txlog.LSN) {
	if entry := p.store.find(catalog.Relations(), key); entry != nil {
		if old := entry.at(base).storage(); old != 0 && old != storageOf(rel) {
			p.ends = append(p.ends, txlog.End(old))
		}
	}
	if rel == nil && p.store.initial[key] {
		p.ends = append(p.ends, txlog.Write{Table: txlog.Buried, Key: key, Row: []byte{}})
	}
}

// addRowKey adds the key of a written row after the touched keys below it, and gives its base.
func (p *proposer) addRowKey(table *catalog.Table, key txlog.Key, base txlog.LSN) txlog.LSN {
	known := base == never || table.Clustered() != nil // no other transaction can know a new hidden key
	for ; len(p.rest) > 0 && p.rest[0].Key <= key; p.rest = p.rest[1:] {
		if p.rest[0].Key < key {
			p.addKey(p.rest[0])
		} else {
			base = p.rest[0].Base
		}
	}
	if known {
		p.addKey(txlog.KeyRef{Key: key, Mode: txlog.ModeWritten, Base: base})
	}
	return base
}

// movedTo gives txlog.Write.MovedTo.
func (r *ownRow) movedTo() txlog.Key {
	to := r.destination()
	if to == "" && r.base == never && r.latest().row != nil && slices.ContainsFunc(r.states, func(s ownState) bool { return s.row == nil }) {
		return r.key
	}
	return to
}

// rowArena encodes many rows into few arrays.
type rowArena struct {
	free []byte
	used int
}

// encode gives the log's form of a row, nil for a deleted one.
func (a *rowArena) encode(table *catalog.Table, state *ownState) []byte {
	if state.row == nil {
		return nil
	}
	b := appendRow(a.free, table, state.row, state.ordinal)
	if a.used += len(b); len(b) > cap(a.free) {
		a.free = make([]byte, 0, min(a.used, 32<<10))
	} else {
		a.free = b[len(b):]
	}
	return slices.Clip(b)
}
