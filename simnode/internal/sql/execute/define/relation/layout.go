package relation

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// maxSlots is PostgreSQL's limit on the columns of a table, the dropped ones included. A storage that would have
// more is written anew without them.
const maxSlots = 1600

// place gives the draft a new layout within its storage if its rows can stay, and otherwise a new storage.
func (d *draft) place() error {
	id, err := d.NextOID()
	if err != nil {
		return err
	}
	if d.keepsRows() {
		if slots, ok := d.slots(); ok {
			d.Layout = &catalog.Layout{ID: id, Storage: d.Place(), Slots: slots}
			return nil
		}
	}
	d.Storage = id
	return nil
}

// keepsRows reports whether the stored rows can serve the draft, with their keys and their entries in the indexes
// that remain. A partitioned table is always written anew, because its storage also has its partitions' indexes.
func (d *draft) keepsRows() bool {
	if d.rewritten || d.reindexed || d.Partition != nil || !d.Tx.MayChangeLayout(d.old) {
		return false
	}
	if !d.keepsColumns() && slices.ContainsFunc(d.Indexes, d.indexesWholeRow) {
		return false
	}
	before, after := d.old.Clustered(), d.Clustered()
	if before == nil || after == nil {
		return before == after
	}
	return before.OID == after.OID
}

// indexesWholeRow reports whether an index may compute with a value of the table's row type, as (t.*) does.
// Its entries then change with the columns.
func (d *draft) indexesWholeRow(ix catalog.Index) bool {
	for _, text := range append([]string{ix.Where}, ix.Exprs...) {
		if text == "" {
			continue
		}
		x, _, err := d.analyzeOverRow(text, analyze.InCheck)
		if err != nil || tree.Any(x, func(e tree.Expr) bool { return d.Uses([]types.OID{e.Type()}, d.RowType) }) {
			return true
		}
	}
	return false
}

// slots returns the draft's catalog.Layout.Slots. ok is false if a column needs a value of its own in each row.
func (d *draft) slots() (slots []catalog.Slot, ok bool) {
	slots = d.old.Slots()
	for column := range d.old.Columns {
		if !slices.ContainsFunc(d.fills, func(f fill) bool { return f.from == column }) {
			dropped := &slots[d.old.SlotOf(column)]
			dropped.Dropped, dropped.Missing = true, nil
		}
	}
	last := -1 // the slot of the column before
	for i, f := range d.fills {
		if !d.keepsValues(i) {
			return nil, false
		}
		position := len(slots)
		if f.from >= 0 {
			position = d.old.SlotOf(f.from)
		} else {
			slot, err := catalog.NewSlot(d.Columns[i].Type, f.value)
			if err != nil { // the first row will report it
				return nil, false
			}
			slots = append(slots, slot)
		}
		if position < last {
			return nil, false
		}
		last = position
	}
	if d.old.RowForm() == (catalog.RowForm{}) && d.keepsColumns() {
		return nil, true
	}
	return slots, len(slots) <= maxSlots
}

// keepsValues reports whether column i keeps the values of the old rows, or is new and has fill.value in all.
func (d *draft) keepsValues(i int) bool {
	f := d.fills[i]
	switch {
	case f.cast && !f.relabeled || f.generates(&d.Columns[i]):
		return false
	case f.from >= 0 || f.computedOnce:
		return true
	}
	return f.added != nil && !f.missing // without a default; see planAddition
}

// isStoredAlike reports whether a column's new type has the stored values and index entries of its old one, as for a
// longer varchar. PostgreSQL relabels a few more types, such as cidr to inet, whose values differ here.
func (d *draft) isStoredAlike(column int) bool {
	before, after := &d.old.Columns[d.fills[column].from], &d.Columns[column]
	isText := func(t types.OID) bool { return t == types.Text || t == types.Varchar }
	sameForm := before.Type == after.Type || isText(before.Type) && isText(after.Type)
	computesWithIt := func(ix catalog.Index) bool { return !ix.Plain() && d.indexNeeds(&ix, column) }
	return sameForm && before.Collation == after.Collation && !slices.ContainsFunc(d.Indexes, computesWithIt)
}

// changesLayout reports whether the draft has another layout within the old storage.
func (d *draft) changesLayout() bool { return d.moved && d.Place() == d.old.Place() }

// isFilled reports whether a column is new and has the same value, other than NULL, in all rows.
func (d *draft) isFilled(name string) bool {
	i, ok := d.Column(name)
	return ok && d.fills[i].computedOnce && d.fills[i].value != nil && !d.Columns[i].Virtual
}
