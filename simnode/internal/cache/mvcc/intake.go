package mvcc

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// intake gives applied versions their tuples. It decodes only the columns that the indexes need, because most
// versions are never read on most nodes. The rows of one part share a few allocations.
type intake struct {
	table   *catalog.Table
	size    int    // how many rows may share an allocation
	wanted  []bool // the slots of the indexes; nil if one of them computes
	changed []bool // by slot: the result of diff
	row     types.Row
	scratch []byte
	text    strings.Builder
	tuples  []string
	entries []rowEntry
	keys    []string // the latest row's, in each index; nil if wanted is
}

// intakeBytes bounds the arrays that index keys share.
const intakeBytes = 4 << 10

func newIntake(table *catalog.Table, size int) *intake {
	in, list := &intake{table: table, size: size, row: make(types.Row, len(table.ColumnTypes()))}, secondary(table)
	in.changed = make([]bool, len(table.SlotTypes()))
	if slices.ContainsFunc(list, func(ix catalog.Index) bool { return !ix.Plain() }) {
		return in
	}
	in.wanted, in.keys = make([]bool, len(table.SlotTypes())), make([]string, len(list))
	for i := range list {
		for _, column := range list[i].Columns {
			in.wanted[table.SlotOf(column)] = true
		}
	}
	return in
}

// intakeFor returns the table's intake, for so many rows; Store.applyMu is held.
func (td *tableData) intakeFor(rows int) *intake {
	if td.intake == nil || td.intake.table != td.table() {
		td.intake = newIntake(td.table(), rows)
	}
	td.intake.size = rows
	return td.intake
}

// prepare gives the next version of a row its tuples, for pushWith. It takes over from the version before what an
// update leaves unchanged: the tuples, much like a heap-only tuple in PostgreSQL, and the values that this node has
// decoded. It fails if the row can't be decoded.
func (td *tableData) prepare(in *intake, key txlog.Key, v *version) error {
	if v.deleted() {
		return nil
	}
	older := td.newest(key)
	if older == nil || !in.diff(older, v) {
		return in.index(key, v)
	}
	if err := in.inheritValues(older, v); err != nil {
		return err
	}
	if !in.keepsTuples(older) {
		return in.index(key, v)
	}
	v.indexed, v.tuples = in.table, older.tuples
	return nil
}

// diff fills in.changed for a version and the one before it. It returns false if their slots can't be compared.
func (in *intake) diff(older, v *version) bool {
	oids := in.table.SlotTypes()
	before, olderWidth, _ := valuesOf(older.encoded)
	after, width, _ := valuesOf(v.encoded)
	return olderWidth == len(oids) && width == len(oids) && types.DiffColumns(in.changed, before, after, oids)
}

// inheritValues decodes v's changed columns, and takes the other values from older. It does so only if this node
// has read older, and so will probably read v too. diff must have succeeded.
func (in *intake) inheritValues(older, v *version) error {
	before := older.decoded.Load()
	if before == nil || before.form != in.table.RowForm() {
		return nil
	}
	row := make(types.Row, len(before.row))
	if err := decodeInto(row, in.table, v.encoded, in.changed); err != nil {
		return err
	}
	for column := range row {
		if !in.changed[in.table.SlotOf(column)] {
			row[column] = before.row[column]
		}
	}
	v.decoded.Store(&decodedRow{row, before.form})
	return nil
}

// keepsTuples reports whether the new version has the tuples of older. diff must have succeeded.
func (in *intake) keepsTuples(older *version) bool {
	if in.wanted == nil || older.indexed == nil || older.indexed.LayoutID() != in.table.LayoutID() {
		return false
	}
	for slot, indexed := range in.wanted {
		if indexed && in.changed[slot] {
			return false
		}
	}
	return true
}

// index gives a version its tuples. It fails if the row can't be decoded.
func (in *intake) index(key txlog.Key, v *version) error {
	row := in.row
	defer clear(row) // a long value would keep its record alive
	if err := decodeInto(row, in.table, v.encoded, in.wanted); err != nil {
		return err
	}
	v.indexed = in.table
	if in.wanted == nil {
		v.tuples, _ = tuplesOf(in.table, row) // see computed.go
		return nil
	}
	list := secondary(in.table)
	if len(list) == 0 {
		return nil
	}
	if len(in.tuples) == 0 {
		in.tuples = make([]string, in.size*len(list))
	}
	v.tuples, in.tuples = in.tuples[:len(list)], in.tuples[len(list):]
	for i := range list {
		tuple, _ := index.AppendColumns(in.scratch[:0], in.table, &list[i], row)
		in.scratch = append(tuple, key...)
		if in.text.Cap()-in.text.Len() < len(in.scratch) {
			in.text.Reset()
			in.text.Grow(max(len(in.scratch), min(in.size*len(in.scratch), intakeBytes)))
		}
		in.text.Write(in.scratch)
		in.keys[i] = in.text.String()[in.text.Len()-len(in.scratch):]
		v.tuples[i] = in.keys[i][:len(tuple)]
	}
	return nil
}

// newEntry gives an empty entry. in may be nil.
func (in *intake) newEntry() *rowEntry {
	if in == nil {
		return new(rowEntry)
	}
	if len(in.entries) == 0 {
		in.entries = make([]rowEntry, in.size)
	}
	entry := &in.entries[0]
	in.entries = in.entries[1:]
	return entry
}
