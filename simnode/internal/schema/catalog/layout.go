package catalog

import (
	"encoding/binary"
	"fmt"
	"slices"
	"unique"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Layout describes the storage of a table whose columns or indexes have changed while its rows stayed.
//
// A stored row has one value for each slot that the storage had when the row was written. As in PostgreSQL, a new
// column gets a slot at the end, and a dropped column keeps its slot. So any descriptor of the storage can read
// any of its rows.
type Layout struct {
	// ID changes with each change of the columns or indexes.
	ID uint32
	// Storage is the Table.Place that the layout describes. Seal removes the layout of another storage.
	Storage uint32
	// Slots is nil while the columns are those that the storage began with.
	Slots []Slot `json:",omitempty"`

	slotTypes []types.OID
	slotOf    []int     // by column
	missing   types.Row // by slot
	form      RowForm
}

// Slot is the place of a column in the stored rows.
type Slot struct {
	Type    types.OID
	Dropped bool `json:",omitempty"`
	// Missing is the value for the rows that are older than the column, as a row of one value. Nil is NULL.
	Missing []byte `json:",omitempty"`
}

// RowForm is equal for two descriptors of a storage if they decode its rows alike.
type RowForm unique.Handle[string]

// sealLayout fixes the derived fields of the table's layout.
func (t *Table) sealLayout() {
	if t.Layout == nil || t.Layout.Storage != t.Place() {
		t.Layout = nil
		return
	}
	l := &Layout{ID: t.Layout.ID, Storage: t.Layout.Storage, Slots: t.Layout.Slots} // a copy of the table may share the old one
	t.Layout = l
	if l.Slots == nil {
		return
	}
	l.form = RowForm(unique.Make(string(appendSlots(nil, l.Slots))))
	l.slotTypes, l.missing = make([]types.OID, len(l.Slots)), make(types.Row, len(l.Slots))
	for i, s := range l.Slots {
		l.slotTypes[i] = s.Type
		if !s.Dropped {
			l.slotOf = append(l.slotOf, i)
		}
		if s.Missing != nil {
			_, _ = types.DecodeColumns(l.missing[i:i+1], s.Missing, l.slotTypes[i:i+1], nil) // NewSlot has checked the value
		}
	}
}

// appendSlots appends bytes that are equal only for equal slots.
func appendSlots(b []byte, slots []Slot) []byte {
	for _, s := range slots {
		b = binary.AppendUvarint(b, uint64(s.Type))
		if s.Dropped {
			b = append(b, 0)
		} else {
			b = append(binary.AppendUvarint(b, 1+uint64(len(s.Missing))), s.Missing...)
		}
	}
	return b
}

// NewSlot returns the slot of a column that the existing rows get with one value. Errors are those of types.CheckRow.
func NewSlot(oid types.OID, value types.Datum) (Slot, error) {
	if value == nil {
		return Slot{Type: oid}, nil
	}
	row, oids := types.Row{value}, []types.OID{oid}
	if err := types.CheckRow(row, oids); err != nil {
		return Slot{}, err
	}
	return Slot{Type: oid, Missing: types.EncodeRow(row, oids)}, nil
}

// LayoutID is equal for two descriptors of a table if they have the same storage, columns and indexes.
func (t *Table) LayoutID() uint32 {
	if t.Layout != nil {
		return t.Layout.ID
	}
	return t.Place()
}

// RowForm returns the form in which the table decodes its rows.
func (t *Table) RowForm() RowForm {
	if t.Layout != nil {
		return t.Layout.form
	}
	return RowForm{}
}

func (t *Table) hasSlots() bool { return t.Layout != nil && t.Layout.Slots != nil }

// Slots returns a copy of the storage's slots.
func (t *Table) Slots() []Slot {
	if t.hasSlots() {
		return slices.Clone(t.Layout.Slots)
	}
	slots := make([]Slot, len(t.Columns))
	for i := range slots {
		slots[i].Type = t.Columns[i].Type
	}
	return slots
}

// SlotTypes returns the types of the values that a new row stores. The result must not be changed.
func (t *Table) SlotTypes() []types.OID {
	if t.hasSlots() {
		return t.Layout.slotTypes
	}
	return t.ColumnTypes()
}

// SlotOf returns the position of a column's slot.
func (t *Table) SlotOf(column int) int {
	if t.hasSlots() {
		return t.Layout.slotOf[column]
	}
	return column
}

// fewSlots is how many values of a row with dropped columns need no allocation.
const fewSlots = 32

// AppendRow appends the values of a row, with NULL in the slots of dropped columns.
func (t *Table) AppendRow(buf []byte, row types.Row) []byte {
	oids := t.SlotTypes()
	if len(oids) == len(t.Columns) {
		return types.AppendRow(buf, row, oids)
	}
	stored := append(make(types.Row, 0, fewSlots), make(types.Row, len(oids))...)
	for column, slot := range t.Layout.slotOf {
		stored[slot] = row[column]
	}
	return types.AppendRow(buf, stored, oids)
}

// DecodeRow fills row, which has the length of the table's columns, from the values that AppendRow has stored in
// width slots. wanted is as for types.DecodeColumns, and counts slots.
func (t *Table) DecodeRow(row types.Row, values []byte, width int, wanted []bool) error {
	oids := t.SlotTypes()
	if len(oids) == len(row) {
		return t.decodeSlots(row, values, width, wanted)
	}
	stored := append(make(types.Row, 0, fewSlots), make(types.Row, len(oids))...)
	err := t.decodeSlots(stored, values, width, wanted)
	for column, slot := range t.Layout.slotOf {
		row[column] = stored[slot]
	}
	return err
}

// decodeSlots is DecodeRow into a row with a value for each slot.
func (t *Table) decodeSlots(stored types.Row, values []byte, width int, wanted []bool) error {
	oids := t.SlotTypes()
	if width < len(oids) {
		if !t.hasSlots() {
			return fmt.Errorf("catalog: a row has %d values, want %d", width, len(oids))
		}
		copy(stored[width:], t.Layout.missing[width:])
		stored, oids = stored[:width], oids[:width]
	}
	return types.DecodeLeading(stored, values, width, oids, wanted)
}
