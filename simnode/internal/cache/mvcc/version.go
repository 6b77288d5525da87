package mvcc

import (
	"encoding/binary"
	"errors"
	"math"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// version is one committed state of a row, immutable but for the link to the state
// before it, which garbage collection cuts, and the decoded row.
type version struct {
	lsn     txlog.LSN // unless part is set; see since
	part    *part     // whose commit decides when it begins
	encoded []byte    // the row as the log has it; nil: the row is deleted
	decoded atomic.Pointer[decodedRow]
	indexed *catalog.Table    // the storage's layout when the version was applied; may be nil without tuples
	tuples  []string          // per secondary index of indexed, the row's tuple; versions may share the slice
	rel     *catalog.Relation // system table only: the decoded descriptor
	movedTo *txlog.Key        // as txlog.Write.MovedTo; nil for most
	older   atomic.Pointer[version]
}

// decodedRow is a version's values for the descriptors with one form.
type decodedRow struct {
	row  types.Row
	form catalog.RowForm
}

func (v *version) deleted() bool { return v.encoded == nil }

// row gives the values of a row that isn't deleted. They are decoded when they are first read:
// most are never read on most nodes.
func (v *version) row(table *catalog.Table) types.Row {
	for form := table.RowForm(); ; {
		kept := v.decoded.Load()
		if kept != nil && kept.form == form {
			return kept.row
		}
		// All readers get one slice, by which WrittenAt knows v.
		if made := (&decodedRow{decodeRow(table, v.encoded), form}); v.decoded.CompareAndSwap(kept, made) {
			return made.row
		}
	}
}

// tupleIn returns the version's tuple in an index. ok is false if it was applied without that index.
func (v *version) tupleIn(index uint32) (tuple string, ok bool) {
	if v.tuples == nil {
		return "", false
	}
	if position := secondaryPosition(v.indexed, index); position >= 0 {
		return v.tuples[position], true
	}
	return "", false
}

func (v *version) found(table *catalog.Table, key txlog.Key) Found {
	return Found{Key: key, Row: v.row(table), committed: v}
}

// growth returns by how much v, the newest version of its row, changes the number of rows.
func (v *version) growth() (rows int) {
	older := v.older.Load()
	for older != nil && older.since() == never {
		older = older.older.Load()
	}
	if older != nil && !older.deleted() {
		rows--
	}
	if !v.deleted() {
		rows++
	}
	return rows
}

// appendRow appends the log's form of a row: its ordinal and its number of slots as varints, and then its values.
func appendRow(buf []byte, table *catalog.Table, row types.Row, ordinal Ordinal) []byte {
	buf = binary.AppendUvarint(buf, uint64(ordinal))
	return table.AppendRow(binary.AppendUvarint(buf, uint64(len(table.SlotTypes()))), row)
}

func ordinalOf(encoded []byte) Ordinal {
	ordinal, _ := binary.Uvarint(encoded)
	return Ordinal(ordinal)
}

// valuesOf returns the values in the log's form of a row, and its number of slots.
func valuesOf(encoded []byte) (values []byte, width int, err error) {
	_, size := binary.Uvarint(encoded)
	encoded = encoded[max(size, 0):]
	slots, size := binary.Uvarint(encoded)
	if size <= 0 || slots > math.MaxUint16 {
		return nil, 0, errors.New("the encoded row ends early, or its number of slots is damaged")
	}
	return encoded[size:], int(slots), nil
}

// decodeInto is catalog.Table.DecodeRow for the log's form of a row.
func decodeInto(row types.Row, table *catalog.Table, encoded []byte, wanted []bool) error {
	values, width, err := valuesOf(encoded)
	if err != nil {
		return err
	}
	return table.DecodeRow(row, values, width, wanted)
}

func decodeRow(table *catalog.Table, encoded []byte) types.Row {
	row := make(types.Row, len(table.Columns))
	// An uncommitted layout may meet a row of its rival just before Txn.checkLayouts ends the transaction.
	if err := decodeInto(row, table, encoded, nil); err != nil && table.Layout == nil {
		panic(err) // Txn.put takes no such row
	}
	return row
}

// since gives the LSN at which the state began; never is in no snapshot.
func (v *version) since() txlog.LSN {
	if v.part != nil {
		return txlog.LSN(v.part.lsn.Load())
	}
	return v.lsn
}

// rowEntry is a row's chain of versions, newest first.
type rowEntry struct {
	key    txlog.Key
	newest atomic.Pointer[version]
}

// at gives the state of the row at a snapshot, nil if it did not exist then.
func (r *rowEntry) at(snapshot txlog.LSN) *version {
	for v := r.newest.Load(); v != nil; v = v.older.Load() {
		if v.since() <= snapshot {
			if v.deleted() {
				return nil
			}
			return v
		}
	}
	return nil
}

// has reports whether a version is in the row's chain. r may be nil.
func (r *rowEntry) has(wanted *version) bool {
	if r == nil {
		return false
	}
	v := r.newest.Load()
	for v != nil && v != wanted {
		v = v.older.Load()
	}
	return v != nil
}

// firstEnd gives the oldest version after one LSN and up to another by which the row got a
// new key or was deleted, nil if there is none. r may be nil.
func (r *rowEntry) firstEnd(after, upTo txlog.LSN) (end *version) {
	if r == nil {
		return nil
	}
	for v := r.newest.Load(); v != nil && v.since() > after; v = v.older.Load() {
		if (v.movedTo != nil || v.deleted()) && v.since() <= upTo {
			end = v
		}
	}
	return end
}

// moves reports whether the row that had a key got another one by v, which may be nil.
func (v *version) moves(key txlog.Key) bool {
	return v != nil && v.movedTo != nil && *v.movedTo != key
}

// destination is txlog.Write.MovedTo as a version keeps it.
func destination(key txlog.Key) *txlog.Key {
	if key == "" {
		return nil
	}
	to := key // only a move allocates
	return &to
}
