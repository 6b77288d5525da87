package mvcc

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// A foreign key asks that a row with some key exists, and nothing else of that row: it may
// change otherwise, as under PostgreSQL's FOR KEY SHARE. So the row that is referred to has
// one more key for certification, which is shared by those who refer to it, and written only
// when the row goes or gets another key. For a secondary unique index it is the key of that
// index, which an update that leaves its columns alone doesn't touch either.

// referredKey gives that key.
func referredKey(table *catalog.Table, ix *catalog.Index, tuple string) txlog.Key {
	oid := ix.OID
	if ix.Clustered() {
		oid = index.Referred(oid)
	}
	return index.Key(table.Place(), oid, []byte(tuple))
}

// Refer reports whether a table has a row with a key, in the newest state of all, and keeps
// that key until the transaction ends. Of row the columns of the index count. It waits for
// local transactions that may delete the row. In REPEATABLE READ only a row that the snapshot
// shows counts, and it is 40001 if that row has lost the key since. Other errors: 40P01, 55P03,
// context.Cause(ctx).
func (t *Txn) Refer(ctx context.Context, table *catalog.Table, ix *catalog.Index, row types.Row) (bool, error) {
	tuple, _, err := index.Tuple(table, ix, row)
	if err == nil {
		err = t.useRows(ctx, table, lock.RowShare)
	}
	if err != nil {
		return false, err
	}
	key := referredKey(table, ix, tuple)
	mark := t.Savepoint()
	if err := t.acquire(ctx, key, lock.Shared); err != nil {
		return false, err
	}
	at := t.Visibility.appliedNow()
	u := uniqueKey{ix, tuple, index.Key(table.Place(), ix.OID, []byte(tuple)), row}
	parent, err := t.referable(ctx, table, u, at)
	if parent == nil {
		t.RollbackTo(mark)
		return false, err
	}
	t.TouchCatalog(table)
	t.writes.touch(key, txlog.ModeShared, at)
	if t.optimistic != nil { // as FOR KEY SHARE, which holds all of the row's keys
		t.writes.touch(referredRow(parent.Key), txlog.ModeShared, at)
	}
	return true, nil
}

// referable returns the row that has a key at an LSN, by the rules of Refer, or nil.
func (t *Txn) referable(ctx context.Context, table *catalog.Table, u uniqueKey, at txlog.LSN) (*UniqueViolation, error) {
	now, err := t.unique.holder(ctx, table, u, at, "")
	if err != nil || t.Visibility.iso != RepeatableRead || now != nil && (now.Visible || t.writes.rowOf(table, now.Key) != nil) {
		return now, err
	}
	seen, err := t.unique.holder(ctx, table, u, t.Visibility.snapshot, "")
	if seen == nil {
		return nil, err
	}
	end := t.store.find(table, seen.Key).firstEnd(t.Visibility.snapshot, at)
	if now == nil || now.Key != seen.Key || end != nil {
		return nil, t.errSerialize(u.key, lsnOf(end))
	}
	return now, nil
}

// Has reports whether the snapshot has a row with a key, which is given as for Refer. It locks nothing.
func (t *Txn) Has(ctx context.Context, table *catalog.Table, ix *catalog.Index, row types.Row) (bool, error) {
	tuple, _, err := index.Tuple(table, ix, row)
	if err != nil {
		return false, err
	}
	u := uniqueKey{ix, tuple, index.Key(table.Place(), ix.OID, []byte(tuple)), row}
	v, err := t.unique.holder(ctx, table, u, t.Visibility.snapshot, "")
	return v != nil, err
}

// Duplicate looks for another row with the key of one that was stored, for a deferrable
// constraint: *UniqueViolation if there is one.
func (t *Txn) Duplicate(table *catalog.Table, ix *catalog.Index, key txlog.Key, row types.Row) error {
	tuple, single, err := index.Tuple(table, ix, row)
	if err != nil || !single {
		return err
	}
	u := uniqueKey{ix, tuple, index.Key(table.Place(), ix.OID, []byte(tuple)), row}
	v, err := t.unique.holder(context.Background(), table, u, t.Visibility.appliedNow(), key)
	if v != nil {
		return v
	}
	return err
}

// Guard lets only one transaction at a time compare rows for an exclusion constraint, of all
// whose keys agree where the operator is equality. Others that commit meanwhile make it fail.
func (t *Txn) Guard(ctx context.Context, table *catalog.Table, ix *catalog.Index, key []types.Datum) error {
	var tuple []byte
	for i, oid := range index.Columns(table, ix) {
		if ix.Operators[i] == "=" {
			tuple = index.AppendDatum(tuple, oid, key[i])
		}
	}
	return t.giveUp(ctx, index.Key(table.Place(), ix.OID, tuple))
}

// Current gives a row as the transaction would leave it now, nil if there is none: its own
// newest state, or the one that is committed.
func (t *Txn) Current(table *catalog.Table, key txlog.Key) types.Row {
	if t.reads.log.On() {
		_, _, tuple, _ := index.Split(key)
		t.reads.noteRead(table, rowKeys, tuple)
	}
	if r := t.writes.rowOf(table, key); r != nil {
		return r.latest().row
	}
	if entry := t.store.find(table, key); entry != nil {
		if v := entry.at(t.Visibility.appliedNow()); v != nil {
			return v.row(table)
		}
	}
	return nil
}

// lockReferred locks what others may refer to in a row, before the row itself: those who
// refer to it may still want to change it, and would wait for us otherwise.
func (t *Txn) lockReferred(ctx context.Context, table *catalog.Table, key txlog.Key, wait LockWait) (bool, error) {
	entry := t.store.find(table, key)
	if entry == nil {
		return true, nil
	}
	v := entry.at(t.Visibility.snapshot)
	if v == nil {
		return true, nil
	}
	if err := t.store.compute(table, t); err != nil {
		return false, err
	}
	for i := range table.Indexes {
		ix := &table.Indexes[i]
		if !ix.Unique || !ix.Plain() && ix.Part == 0 {
			continue
		}
		tuple, _, err := index.Tuple(table, ix, v.row(table))
		if err != nil {
			return false, err
		}
		if tuple == "" { // the row is of another partition
			continue
		}
		k := referredKey(table, ix, tuple)
		if got, err := t.lockKey(ctx, table, k, lock.Exclusive, wait); !got || err != nil {
			return false, err
		}
		t.writes.touch(k, txlog.ModeLocked, t.Visibility.lockBase())
	}
	return true, nil
}

// referredRow is referredKey for a row's own key, which FOR KEY SHARE holds too.
func referredRow(key txlog.Key) txlog.Key {
	place, oid, tuple, _ := index.Split(key)
	return index.Key(place, index.Referred(oid), []byte(tuple))
}

// giveUpReferred notes that a row goes, or gets another primary key.
func (t *Txn) giveUpReferred(ctx context.Context, table *catalog.Table, key txlog.Key) error {
	if table.OID == catalog.RelationsOID {
		return nil
	}
	// Foreign keys lock the referred key on this node, and FOR KEY SHARE locks the row's own.
	referred := referredRow(key)
	if len(table.Referencing) > 0 {
		if err := t.acquire(ctx, referred, lock.Exclusive); err != nil {
			return err
		}
	}
	if err := t.acquire(ctx, key, lock.Exclusive); err != nil {
		return err
	}
	t.writes.touch(referred, txlog.ModeWritten, t.Visibility.lockBase())
	return nil
}
