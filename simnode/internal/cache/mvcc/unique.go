package mvcc

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// UniqueViolation says that a row cannot be stored because another holds one of its
// unique keys. ON CONFLICT acts on it; otherwise SQL makes the client's error.
type UniqueViolation struct {
	Table *catalog.Table
	Index *catalog.Index
	Key   txlog.Key // row key of the holder
	Row   types.Row // the holder
	Given types.Row // the row that can't be stored; its key may be written in another way
	// Visible says that the running statement sees the holder. One that it does not
	// see was committed after its snapshot, or written by the statement itself.
	Visible bool
	// SameCommand says that the running statement wrote the holder: ON CONFLICT DO
	// UPDATE cannot touch it (21000).
	SameCommand bool
}

// Error implements error.
func (v *UniqueViolation) Error() string {
	return fmt.Sprintf("duplicate key value violates unique constraint %q", v.Index.Name)
}

// SQLOf is 23505 as PostgreSQL words it. It names Table and Index, or a partition and its index that Index
// enforces. loc is the session's zone.
func (v *UniqueViolation) SQLOf(part *catalog.Table, ix *catalog.Index, loc *time.Location) *sqlerr.Error {
	values, _ := index.Values(v.Table, v.Index, v.Given) // computed before, when the row was stored
	err := sqlerr.New("23505", "duplicate key value violates unique constraint \"%s\"", ix.Name).
		WithDetail("Key %s already exists.", index.FormatKey(v.Table, v.Index, values, loc))
	err.Schema, err.Table, err.Constraint = part.Schema, part.Name, ix.Name
	return err
}

// uniqueKey is one unique constraint's key of a row.
type uniqueKey struct {
	index *catalog.Index
	tuple string
	key   txlog.Key
	row   types.Row
}

// fewKeys is how many unique keys of a row need no allocation.
const fewKeys = 3

// uniqueChecker finds the row that holds a unique key. It takes no locks, so its answer lasts only
// if the caller has locked the key. Each search is noted in reads.
type uniqueChecker struct {
	vis         *Visibility
	writes      *writeSet
	reads       *readSet
	reinserting bool   // see Txn.Reinsert
	scratch     []byte // scratch is where a key is encoded. No result aliases it.
}

// keysOf is Txn.uniqueKeys for a table whose indexes are computed.
func (uc *uniqueChecker) keysOf(keys []uniqueKey, table *catalog.Table, row types.Row, arbiters []uint32) ([]uniqueKey, error) {
	first := 0
	for i := range table.Indexes {
		ix := &table.Indexes[i]
		if !ix.Unique && !ix.Primary || ix.Unready || ix.Invalid && uc.reinserting {
			continue
		}
		u, single, err := uc.keyOf(table, ix, row)
		if err != nil {
			return nil, err
		}
		if !single {
			continue
		}
		if slices.Contains(arbiters, ix.OID) {
			keys, first = slices.Insert(keys, first, u), first+1
		} else {
			keys = append(keys, u)
		}
	}
	return keys, nil
}

// keyOf gives a row's key in one index; single is as for index.Tuple.
func (uc *uniqueChecker) keyOf(table *catalog.Table, ix *catalog.Index, row types.Row) (u uniqueKey, single bool, err error) {
	if !ix.Plain() {
		tuple, single, err := index.Tuple(table, ix, row)
		return uniqueKey{ix, tuple, index.Key(table.Place(), ix.OID, []byte(tuple)), row}, single, err
	}
	header := index.AppendHeader(uc.scratch[:0], table.Place(), ix.OID)
	var hasNull bool
	uc.scratch, hasNull = index.AppendColumns(header, table, ix, row)
	key := txlog.Key(uc.scratch)
	return uniqueKey{ix, string(key[len(header):]), key, row}, !hasNull || ix.NullsNotDistinct, nil
}

// holder finds who holds a unique key in the transaction's newest state: its own
// writes, whichever command made them, and rows committed up to at. A row that the
// transaction has written counts by what it wrote. except is not looked at. The error is the
// cause of ctx.
func (uc *uniqueChecker) holder(ctx context.Context, table *catalog.Table, u uniqueKey, at txlog.LSN, except txlog.Key) (*UniqueViolation, error) {
	uc.reads.readUnique(table, u.index, u.tuple)
	var v *UniqueViolation
	w := watch{ctx: ctx}
	if u.index.Clustered() {
		v = uc.holderOfRow(&w, table, u, at, except)
	} else {
		v = uc.holderOfEntry(&w, table, u, at, except)
	}
	if w.err != nil {
		return nil, w.err
	}
	return v, nil
}

func (uc *uniqueChecker) holderOfEntry(w *watch, table *catalog.Table, u uniqueKey, at txlog.LSN, except txlog.Key) *UniqueViolation {
	position := secondaryPosition(table, u.index.OID)
	if !uc.mayBeHeld(table, position, u) {
		return nil
	}
	if own := uc.writes.inLayout(table); own != nil {
		if uc.writes.unbuffer(w, own); w.err != nil {
			return nil
		}
	}
	prefix := index.Prefix([]byte(u.tuple))
	bounds := span[string]{from: string(prefix.From), to: string(prefix.To), open: prefix.To == nil}
	cs := takeCursors()
	defer cs.release()
	own := cs.ownEntriesOf(uc.writes.tableOf(table), position, bounds)
	for o := own.next(); o != nil; o = own.next() {
		state := o.value.row.latest()
		if state.row != nil && state.tuples[position] == u.tuple && o.value.row.key != except {
			return uc.ownHolder(table, u, o.value.row)
		}
	}
	ix := uc.writes.committedIndex(table, position)
	committed := cs.entriesOf(ix, bounds)
	for c := committed.next(); c != nil; c = committed.next() {
		key := c.value.row.key
		if key == except || uc.writes.rowOf(table, key) != nil {
			continue
		}
		if v := c.value.row.at(at); v != nil && ix.tupleOf(v) == u.tuple {
			return uc.committedHolder(table, u, c.value.row, v)
		}
	}
	return nil
}

// mayBeHeld is false for most free keys of a secondary index. It leaves inserted rows in their
// buffer, since they have touched their unique keys.
func (uc *uniqueChecker) mayBeHeld(table *catalog.Table, position int, u uniqueKey) bool {
	if own := uc.writes.inLayout(table); own != nil {
		if _, touched := uc.writes.touched.Get(u.key); touched || own.buffer != nil && own.buffer.changes || hasPrefix(own.indexes[position], u.tuple) {
			return true
		}
	}
	ix := uc.writes.committedIndex(table, position)
	if ix == nil {
		return false
	}
	ix.table.mu.RLock()
	defer ix.table.mu.RUnlock()
	return hasPrefix(&ix.tree, u.tuple)
}

func (uc *uniqueChecker) holderOfRow(w *watch, table *catalog.Table, u uniqueKey, at txlog.LSN, except txlog.Key) *UniqueViolation {
	if u.key == except {
		return nil
	}
	if r := uc.writes.seekRow(w, uc.writes.inLayout(table), u.key); r != nil {
		if r.latest().row == nil {
			return nil
		}
		return uc.ownHolder(table, u, r)
	}
	td := uc.vis.store.table(table.Place())
	if td == nil {
		return nil
	}
	if entry := td.find(u.key); entry != nil {
		if v := entry.at(at); v != nil {
			return uc.committedHolder(table, u, entry, v)
		}
	}
	return nil
}

func (uc *uniqueChecker) ownHolder(table *catalog.Table, u uniqueKey, r *ownRow) *UniqueViolation {
	state := r.latest()
	return &UniqueViolation{
		Table: table, Index: u.index, Key: r.key, Row: state.row, Given: u.row,
		Visible: state.command < uc.vis.command, SameCommand: state.command == uc.vis.command,
	}
}

func (uc *uniqueChecker) committedHolder(table *catalog.Table, u uniqueKey, entry *rowEntry, v *version) *UniqueViolation {
	return &UniqueViolation{
		Table: table, Index: u.index, Key: entry.key, Row: v.row(table), Given: u.row, Visible: v.since() <= uc.vis.snapshot,
	}
}

func hasPrefix[V any](tree *btree.Map[string, V], prefix string) (found bool) {
	tree.Ascend(prefix, func(key string, _ V) bool {
		found = strings.HasPrefix(key, prefix)
		return false
	})
	return found
}
