package mvcc

import (
	"cmp"
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Insert adds a row, whose values fit the table's columns, and gives its key. For
// each unique key it waits for a local transaction that holds it, then looks at its
// own writes and at the newest applied state: a holder is *UniqueViolation, with
// everything that the call locked released again. Indexes named as arbiters (OIDs)
// are looked at first, for ON CONFLICT. Other errors: 40001 (REPEATABLE READ, and the
// key was freed after the snapshot), 40P01, 25006, 54000, context.Cause(ctx).
func (t *Txn) Insert(ctx context.Context, table *catalog.Table, row types.Row, arbiters ...uint32) (txlog.Key, error) {
	return t.insertAt(ctx, table, row, t.store.order.next(), arbiters)
}

func (t *Txn) insertAt(ctx context.Context, table *catalog.Table, row types.Row, ordinal Ordinal, arbiters []uint32) (txlog.Key, error) {
	if err := t.mayWrite(ctx, table); err != nil {
		return "", err
	}
	mark := t.Savepoint()
	key, err := t.insert(ctx, table, row, ownState{row: row, ordinal: ordinal}, arbiters)
	if err == nil {
		err = t.checkEntrySizes(table, row)
	}
	if err == nil {
		err = t.checkWrite(table, row)
	}
	if err != nil {
		t.RollbackTo(mark)
		return "", err
	}
	return key, nil
}

// Reinsert is Insert for an old row of a table that is written anew. The row keeps its ordinal, and
// may share a key of an invalid index.
func (t *Txn) Reinsert(ctx context.Context, table *catalog.Table, row types.Row, ordinal Ordinal) (txlog.Key, error) {
	t.unique.reinserting = true
	defer func() { t.unique.reinserting = false }()
	return t.insertAt(ctx, table, row, ordinal, nil)
}

// mayWrite comes before each write, so that no loop of writes outlasts its context.
func (t *Txn) mayWrite(ctx context.Context, table *catalog.Table) error {
	if t.writes.puts.Len()%manyRows == manyRows-1 && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if t.readOnly && !catalog.IsTemporary(table.Schema) {
		return t.writable()
	}
	return t.useRows(ctx, table, lock.RowExclusive)
}

func (t *Txn) insert(
	ctx context.Context, table *catalog.Table, row types.Row, state ownState, arbiters []uint32,
) (txlog.Key, error) {
	keys, err := t.uniqueKeys(make([]uniqueKey, 0, fewKeys), table, row, arbiters)
	if err != nil {
		return "", err
	}
	key, base := txlog.Key(""), t.Visibility.snapshot
	for _, u := range keys {
		free, err := t.claim(ctx, table, u, "")
		switch {
		case err != nil:
			return "", err
		case u.index.Clustered():
			key, base = u.key, free
		default:
			t.writes.touch(u.key, txlog.ModeWritten, free)
		}
	}
	if key == "" {
		key = index.HiddenKey(table.Place(), t.store.appendRowID(make([]byte, 0, 24)))
	}
	state.growth = 1
	return key, t.put(table, key, base, state, nil)
}

// checkEntrySizes refuses a row that is too large for one of PostgreSQL's indexes. It follows the
// search for duplicates, because a row that ON CONFLICT skips gets no entries. An optimistic
// transaction has the limits of its WriteCheck instead.
func (t *Txn) checkEntrySizes(table *catalog.Table, row types.Row) error {
	for i := range table.Indexes {
		if err := t.checkEntrySize(table, &table.Indexes[i], row); err != nil {
			return err
		}
	}
	return nil
}

func (t *Txn) checkEntrySize(table *catalog.Table, ix *catalog.Index, row types.Row) error {
	if t.optimistic != nil || table.OID == catalog.RelationsOID {
		return nil
	}
	err := index.CheckSize(table, ix, row)
	// After CREATE INDEX ON ONLY, the row's partition may lack the index.
	if err != nil && (ix.Part != 0 || table.IndexIsComplete(t, ix.OID)) {
		return err
	}
	return nil
}

// claim locks a unique key and gives the base at which it is free, or says who holds it.
func (t *Txn) claim(ctx context.Context, table *catalog.Table, u uniqueKey, except txlog.Key) (txlog.LSN, error) {
	if err := t.acquire(ctx, u.key, lock.Exclusive); err != nil {
		return 0, err
	}
	// After the lock: what a local predecessor committed is in.
	at := t.Visibility.appliedNow()
	base := at
	if t.Visibility.iso == RepeatableRead {
		base = t.Visibility.snapshot
	}
	if u.index.Deferrable { // Duplicate looks for others later
		return base, nil
	}
	v, err := t.unique.holder(ctx, table, u, at, except)
	if err != nil {
		return 0, err
	}
	if v != nil {
		if t.reads.serializable() && !v.Visible && t.writes.rowOf(table, v.Key) == nil {
			err := t.errSerialize(u.key, 0) // the snapshot doesn't show that holder
			if t.reads.hasRead(table) {
				err.Message = sqlerr.Dependencies().Message
			}
			return 0, err
		}
		return 0, v
	}
	// The key is free now. If it wasn't at the base, the row was deleted since, and
	// certification would refuse the key.
	if at > base {
		if v, err = t.unique.holder(ctx, table, u, base, except); v != nil {
			return 0, t.errSerialize(u.key, 0)
		}
	}
	return base, err
}

// Update replaces a row that LockRow has locked and gives its key, which is a new
// one if the primary key changed. Errors are as of Insert; after an error nothing of
// the call remains.
func (t *Txn) Update(ctx context.Context, table *catalog.Table, key txlog.Key, row types.Row) (txlog.Key, error) {
	if err := t.mayWrite(ctx, table); err != nil {
		return "", err
	}
	return t.update(ctx, table, key, ownState{row: row})
}

func (t *Txn) update(ctx context.Context, table *catalog.Table, key txlog.Key, state ownState) (txlog.Key, error) {
	old, err := t.writes.lockedRow(table, key)
	if err != nil {
		return "", err
	}
	mark := t.Savepoint()
	t.writes.touch(key, txlog.ModeWritten, t.Visibility.snapshot)
	state.ordinal = cmp.Or(state.ordinal, old.Ordinal())
	newKey, err := t.moveKeys(ctx, table, key, old.Row, state.row)
	if err == nil && newKey != key {
		to := newKey
		err = t.put(table, key, never, ownState{movedTo: &to}, nil)
	}
	if err == nil {
		err = t.put(table, newKey, never, state, old.Row)
	}
	if err == nil {
		err = t.checkEntrySizes(table, state.row)
	}
	if err == nil {
		err = t.checkWrite(table, state.row)
	}
	if err != nil {
		t.RollbackTo(mark)
		return "", err
	}
	return newKey, nil
}

// moveKeys gives up the unique keys that a row loses and claims those that it gains.
func (t *Txn) moveKeys(ctx context.Context, table *catalog.Table, key txlog.Key, old, row types.Row) (txlog.Key, error) {
	if keepsUniqueKeys(table, old, row) {
		return key, nil
	}
	newKey, ok := index.RowKey(table, row)
	if !ok {
		newKey = key
	}
	before, err := t.uniqueKeys(make([]uniqueKey, 0, fewKeys), table, old, nil)
	if err != nil {
		return "", err
	}
	after, err := t.uniqueKeys(make([]uniqueKey, 0, fewKeys), table, row, nil)
	if err != nil {
		return "", err
	}
	if newKey != key || t.optimistic != nil && changesKeyColumn(table, old, row) {
		if err := t.giveUpReferred(ctx, table, key); err != nil {
			return "", err
		}
	}
	for _, u := range before {
		if !hasKey(after, u.key) {
			if err := t.acquire(ctx, key, lock.Exclusive); err != nil { // FOR KEY SHARE holds every unique key
				return "", err
			}
			if err := t.giveUp(ctx, u.key); err != nil {
				return "", err
			}
		}
	}
	for _, u := range after {
		if hasKey(before, u.key) {
			continue
		}
		free, err := t.claim(ctx, table, u, key)
		if err != nil {
			return "", err
		}
		t.writes.touch(u.key, txlog.ModeWritten, free)
	}
	return newKey, nil
}

// keepsUniqueKeys reports whether an update leaves the columns of all unique indexes as they are. It is false for an
// index with an expression or a condition.
func keepsUniqueKeys(table *catalog.Table, old, row types.Row) bool {
	for i := range table.Indexes {
		ix := &table.Indexes[i]
		if !ix.Unique && !ix.Primary {
			continue
		}
		if !ix.Plain() || slices.ContainsFunc(ix.Columns, func(c int) bool { return !types.Identical(old[c], row[c]) }) {
			return false
		}
	}
	return true
}

func hasKey(keys []uniqueKey, key txlog.Key) bool {
	for i := range keys {
		if keys[i].key == key {
			return true
		}
	}
	return false
}

// giveUp notes that a unique key becomes free: who wants it waits for the outcome.
func (t *Txn) giveUp(ctx context.Context, key txlog.Key) error {
	if err := t.acquire(ctx, key, lock.Exclusive); err != nil {
		return err
	}
	t.writes.touch(key, txlog.ModeWritten, t.Visibility.lockBase())
	return nil
}

// Delete removes a row that LockRow has locked. Errors: 40P01, 25006,
// context.Cause(ctx).
func (t *Txn) Delete(ctx context.Context, table *catalog.Table, key txlog.Key) error {
	if err := t.mayWrite(ctx, table); err != nil {
		return err
	}
	old, err := t.writes.lockedRow(table, key)
	if err != nil {
		return err
	}
	keys, err := t.uniqueKeys(make([]uniqueKey, 0, fewKeys), table, old.Row, nil)
	if err != nil {
		return err
	}
	mark := t.Savepoint()
	t.writes.touch(key, txlog.ModeWritten, t.Visibility.snapshot)
	err = t.giveUpReferred(ctx, table, key)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = t.giveUp(ctx, keys[i].key)
	}
	if err == nil {
		err = t.checkWrite(table, nil)
	}
	if err != nil {
		t.RollbackTo(mark)
		return err
	}
	return t.put(table, key, never, ownState{growth: -1}, nil)
}

// put gives a row a new state, and so writes its key. base is never if the key is touched
// already. old is the row that an update replaces, or nil. It fails if an index can't compute its key
// or the log can't hold the row, and does nothing then.
func (t *Txn) put(table *catalog.Table, key txlog.Key, base txlog.LSN, state ownState, old types.Row) error {
	if err := types.CheckChangedRow(state.row, old, table.ColumnTypes()); err != nil {
		return err
	}
	if table.OID == catalog.RelationsOID {
		t.noteDescriptor(key, state.rel)
	}
	if t.writes.putBuffered(table, key, base, state) {
		return nil
	}
	if err := t.store.compute(table, t); err != nil {
		return err
	}
	return t.writes.putInTrees(table, key, base, state)
}

// RowOverhead estimates the bytes that the transaction keeps for its next new row of a table,
// beside the row's values.
func (t *Txn) RowOverhead(table *catalog.Table) int64 {
	const buffered, inTrees, perIndex = 64, 300, 100
	if own := t.writes.inLayout(table); own != nil && own.buffer != nil {
		return buffered
	}
	return inTrees + perIndex*int64(len(table.Indexes))
}

// uniqueKeys puts into keys, which is empty, those that a row must hold alone, the arbiters' first, then
// in the order of the table's indexes. A key with a NULL is never a duplicate, unless the
// index says so.
func (t *Txn) uniqueKeys(keys []uniqueKey, table *catalog.Table, row types.Row, arbiters []uint32) ([]uniqueKey, error) {
	if err := t.store.compute(table, t); err != nil {
		return nil, err
	}
	return t.unique.keysOf(keys, table, row, arbiters)
}
