package handover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/sequence"
)

// advance is a sequence of the successor, and the state that it must get.
type advance struct {
	sequence.Sequence
	to sequence.State
}

// advances is a plan for a successor's sequences.
type advances []advance

func (plan advances) with(s sequence.Sequence, to sequence.State) advances {
	if to == s.State {
		return plan
	}
	return append(plan, advance{s, to})
}

// String names the first few sequences, with their values.
func (plan advances) String() string {
	const shown = 5 // a line that can still be read
	var parts []string
	for _, a := range plan[:min(len(plan), shown)] {
		parts = append(parts, fmt.Sprintf("%s to %d", a.Name, a.to.Last))
	}
	if len(plan) > shown {
		parts = append(parts, fmt.Sprintf("%d more", len(plan)-shown))
	}
	if len(plan) == 0 {
		return "no sequence"
	}
	return strings.Join(parts, ", ")
}

func (plan advances) apply(ctx context.Context, successor *mesh.Server, progress mesh.Progress) error {
	const perTransaction = 500 // each takes a lock
	for some := range slices.Chunk(plan, perTransaction) {
		var statements []string
		for _, a := range some {
			statements = append(statements, a.SetSQL(a.to))
		}
		if err := successor.Change(ctx, strings.Join(statements, "; ")); err != nil {
			return err
		}
	}
	progress("%s has advanced %s", successor.Name, plan)
	return nil
}

// followWriter plans to advance a successor's sequences to the writer's values.
func (d *database) followWriter(ctx context.Context, successor *mesh.Server) (plan advances, err error) {
	writers, own := d.sequences[d.writer.Name], d.sequences[successor.Name]
	if err := writers.ReadStates(ctx, d.writer.Query); err != nil {
		return nil, err
	}
	if err := own.ReadStates(ctx, successor.Query); err != nil {
		return nil, err
	}
	for _, name := range writers.Names() {
		to, err := follow(ctx, successor, own[name], writers[name])
		if err != nil {
			return nil, err
		}
		plan = plan.with(own[name], to)
	}
	return plan, nil
}

// follow returns the state of a successor's sequence after a handover. A sequence with its own range stays there,
// and moves only if rows have its next values. A sequence with its own offset keeps it, but passes the writer's value:
// a setval gives a sequence with INCREMENT 50 an offset by accident, and Hibernate uses the values in between.
func follow(ctx context.Context, successor *mesh.Server, own, writers sequence.Sequence) (sequence.State, error) {
	if !sequence.AreSeparate(own, writers) {
		return own.Follow(writers)
	}
	taken, err := own.FirstTaken(ctx, successor.Query)
	if taken != nil {
		own.State, err = passColumns(ctx, successor, own, []sequence.Sequence{writers})
	}
	if err != nil || own.Cycles || sequence.HaveSeparateRanges(own, writers) {
		return own.State, err
	}
	return own.Pass(writers.Last)
}

// passColumns returns the state with which a sequence continues after the values that its columns already have.
func passColumns(ctx context.Context, server *mesh.Server, s sequence.Sequence, others []sequence.Sequence) (sequence.State, error) {
	last, err := s.LastTaken(ctx, server.Query, others)
	if last == nil {
		return s.State, err
	}
	return s.Pass(*last)
}

// rowsShowLastValue reports whether the rows show how far a lost writer's sequence has got.
func rowsShowLastValue(s sequence.Sequence) bool { return len(s.Columns) > 0 && !s.Cycles }

// followRows plans to advance a successor's sequences past its rows, because the writer's values are lost.
func (d *database) followRows(ctx context.Context, successor *mesh.Server) (plan advances, err error) {
	for _, s := range d.members {
		if err := d.sequences[s.Name].ReadStates(ctx, s.Query); err != nil {
			return nil, err
		}
	}
	own := d.sequences[successor.Name]
	for _, name := range own.Names() {
		if !rowsShowLastValue(own[name]) {
			continue
		}
		var others []sequence.Sequence
		for _, s := range d.members {
			if other, has := d.sequences[s.Name][name]; has && s != successor {
				others = append(others, other)
			}
		}
		to, err := passColumns(ctx, successor, own[name], others)
		if err != nil {
			return nil, err
		}
		plan = plan.with(own[name], to)
	}
	return plan, nil
}
