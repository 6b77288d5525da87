package mvcc

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ownTable is what a transaction wrote to one table.
type ownTable struct {
	database uint32
	table    *catalog.Table
	rows     btree.Map[txlog.Key, *ownRow]
	indexes  []*btree.Map[string, ownIndexEntry] // in the order of secondary(table), with the keys of storedIndex
	// buffer has further rows, all written after some of those above; nil for most.
	buffer *buffer
	unread int // rows added since the last scan
	// growth is the sum of ownState.growth over all states, by the Visibility.lastCommand of their writing.
	growth rowCounts[int32]
	// copied is set if a change of the schema has filled the table with copies; see MarkCopied.
	copied *copiedRows
}

type ownIndexEntry struct {
	row  *ownRow
	size int // length of the tuple within the key
}

// ownRow is the states that a transaction gave one row, oldest first, never empty.
type ownRow struct {
	key txlog.Key
	// base is that of the row's key, unless the key is among the touched ones.
	base   txlog.LSN
	states []ownState
	first  [1]ownState // where states begins
}

type ownState struct {
	command int32
	growth  int8 // 1 for an insert, -1 for a deletion, and 0 for an update, also of the key
	ordinal Ordinal
	row     types.Row // nil: deleted
	tuples  []string
	rel     *catalog.Relation // system table only
	movedTo *txlog.Key        // set if the row is deleted here because it got this key
}

func (s *ownState) found(key txlog.Key) Found { return Found{Key: key, Row: s.row, ordinal: s.ordinal} }

func (r *ownRow) latest() *ownState { return &r.states[len(r.states)-1] }

// destination gives the key to which the committed row has moved, "" if it hasn't.
func (r *ownRow) destination() txlog.Key {
	for i := range r.states {
		if s := &r.states[i]; s.movedTo != nil {
			return *s.movedTo
		} else if s.row == nil {
			break
		}
	}
	return ""
}

// before gives the newest state that a command sees, nil if it sees none of them
// and the committed row counts.
func (r *ownRow) before(command int32) *ownState {
	for i := len(r.states) - 1; i >= 0; i-- {
		if r.states[i].command < command {
			return &r.states[i]
		}
	}
	return nil
}

func (own *ownTable) len() int { return own.rows.Len() + own.buffer.len() }

// push adds a state to a row, or with nil to a new row, and gives the row.
func (own *ownTable) push(r *ownRow, key txlog.Key, base txlog.LSN, state ownState) *ownRow {
	if r == nil {
		r = &ownRow{key: key, base: base}
		r.states = r.first[:0]
		own.rows.Load(key, r)
	}
	r.states = append(r.states, state)
	for i, tuple := range state.tuples {
		for part := range entriesOf(own.table, i, tuple) {
			own.indexes[i].Load(part+string(key), ownIndexEntry{r, len(part)})
		}
	}
	return r
}

// pop takes the newest state of a row back, and returns its growth. nil stands for the newest buffered row.
func (own *ownTable) pop(r *ownRow) (growth int) {
	if r == nil {
		return own.buffer.pop()
	}
	gone := r.latest()
	r.states = r.states[:len(r.states)-1]
	for i, tuple := range gone.tuples {
		for part := range entriesOf(own.table, i, tuple) {
			if !slices.ContainsFunc(r.states, func(s ownState) bool { return s.tuples != nil && hasEntry(own.table, i, s.tuples[i], part) }) {
				own.indexes[i].Delete(part + string(r.key))
			}
		}
	}
	if len(r.states) == 0 {
		own.rows.Delete(r.key)
	}
	return int(gone.growth)
}

// ownDescriptor is all that Relations reads of a descriptor that the transaction has written.
type ownDescriptor struct {
	key              txlog.Key
	latest           *catalog.Relation
	earlier, deleted bool // an earlier command has written it, and has left no row
}
