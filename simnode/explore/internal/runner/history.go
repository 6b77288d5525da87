package runner

import (
	"errors"
	"maps"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
)

// History has the states of a database during a recording: the first one, and what has changed from
// each to the next. The numbers of record.Footprint name the states. It is immutable.
type History struct {
	first *Snapshot
	steps []historyStep
}

type historyStep struct {
	rows      record.Delta
	order     mvcc.SavedOrder
	sequences sequenceValues // only those that have moved
}

// ErrOtherSchema is the error for a state whose schema isn't that of the first one.
var ErrOtherSchema = errors.New("the schema had changed since the first request")

// At returns the state with a number.
func (h *History) At(state int) (*Snapshot, error) {
	s := &Snapshot{base: h.first.base, changes: h.Between(0, state), sequences: maps.Clone(h.first.sequences)}
	s.orders = []mvcc.SavedOrder{h.orderAt(state)}
	for _, step := range h.steps[:state] {
		maps.Copy(s.sequences, step.sequences)
	}
	if s.changes.HasTable(record.SchemaTable) {
		return nil, ErrOtherSchema
	}
	return s, nil
}

func (h *History) orderAt(state int) mvcc.SavedOrder {
	if state == 0 {
		return h.first.orders[0]
	}
	return h.steps[state-1].order
}

// Between returns the change of rows from one state to a later one.
func (h *History) Between(from, to int) record.Delta {
	rows := record.Delta{}
	for _, step := range h.steps[from:to] {
		rows.Merge(step.rows, 1)
	}
	return rows
}

// Without returns a later state as it would be without an earlier request. It returns nil if a change in
// between may depend on that request.
func (h *History) Without(state int, earlier record.Footprint) *Snapshot {
	s, err := h.At(state)
	if err != nil {
		return nil
	}
	undone := h.Between(earlier.Image, earlier.End)
	if h.Between(earlier.End, state).DependsOn(undone) {
		return nil
	}
	s.changes.Merge(undone, -1)
	s.orders = append(s.orders, h.orderAt(earlier.Image))
	return s
}
