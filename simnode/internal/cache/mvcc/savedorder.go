package mvcc

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// SavedOrder has the order of the rows in the small tables of a database. It fits any database of this
// process that has the same tables, and is immutable.
type SavedOrder map[tableName][]savedRow

type tableName struct{ schema, name string }

type savedRow struct {
	// hash is that of the primary key, or without one of all values.
	hash    uint64
	ordinal Ordinal
}

var savedRowSeed = maphash.MakeSeed()

func saveRows(table *catalog.Table, rows []Found) []savedRow {
	saved := make([]savedRow, len(rows))
	for i, row := range rows {
		_, _, identity, _ := index.Split(row.Key)
		if table.Clustered() == nil {
			identity = string(types.EncodeRow(row.Row, table.ColumnTypes()))
		}
		saved[i] = savedRow{maphash.String(savedRowSeed, identity), row.Ordinal()}
	}
	return saved
}

// orderedTables yields the lasting tables that have rows in the order of insertion.
func (t *Txn) orderedTables(yield func(tableName, *catalog.Table) bool) {
	for _, rel := range t.Relations() {
		if !rel.HasRows() || !lasts(rel.Table) || t.count(rel.Table) == 0 {
			continue
		}
		if t.HasInsertionOrder(rel.Table) && !yield(tableName{rel.Schema, rel.Name}, rel.Table) {
			return
		}
	}
}

// SaveOrder returns the order in the transaction's database. The result shares the memory of unchanged
// tables with previous, which may be nil.
func (t *Txn) SaveOrder(previous SavedOrder) SavedOrder {
	order := SavedOrder{}
	for name, table := range t.orderedTables {
		order[name] = saveRows(table, t.sortedRows(table))
		if slices.Equal(order[name], previous[name]) {
			order[name] = previous[name]
		}
	}
	return order
}

// RestoreOrder gives each row the place that it has in the first of the orders that knows it. Those must
// come from one cluster. Other rows follow, by key. Errors are those of LockRow and Update.
func (t *Txn) RestoreOrder(ctx context.Context, orders []SavedOrder) error {
	for name, table := range t.orderedTables {
		var saved []savedRow
		for _, order := range orders {
			saved = append(saved, order[name]...)
		}
		if err := t.restoreOrderOf(ctx, table, saved); err != nil {
			return err
		}
	}
	return nil
}

func (t *Txn) restoreOrderOf(ctx context.Context, table *catalog.Table, saved []savedRow) error {
	if slices.EqualFunc(saveRows(table, t.sortedRows(table)), saved, func(a, b savedRow) bool { return a.hash == b.hash }) {
		return nil
	}
	places := map[uint64][]Ordinal{} // without a primary key, rows may be equal
	for _, row := range saved {
		if !slices.Contains(places[row.hash], row.ordinal) {
			places[row.hash] = append(places[row.hash], row.ordinal)
		}
		t.store.order.advance(row.ordinal)
	}
	rows := slices.Collect(func(yield func(Found) bool) { t.Peek(table, Search{}, yield) })
	for i, row := range saveRows(table, rows) {
		ordinal := t.store.order.next()
		if free := places[row.hash]; len(free) > 0 {
			ordinal, places[row.hash] = free[0], free[1:]
		}
		if err := t.setOrdinal(ctx, table, rows[i], ordinal); err != nil {
			return err
		}
	}
	return nil
}

// setOrdinal moves a row to another place, unless the row has changed since the snapshot.
func (t *Txn) setOrdinal(ctx context.Context, table *catalog.Table, row Found, ordinal Ordinal) error {
	if row.Ordinal() == ordinal {
		return nil
	}
	t.TouchCatalog(table)
	locked, err := t.LockRow(ctx, table, row.Key, LockOptions{Mode: ForNoKeyUpdate})
	if err == nil && locked.State == Unchanged {
		_, err = t.update(ctx, table, row.Key, ownState{row: row.Row, ordinal: ordinal})
	}
	return err
}
