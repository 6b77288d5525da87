package dml

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// fires reports whether a trigger is for the session's replication role and, with UPDATE OF, for
// the columns of the command. A generated column counts as set if a column that it reads is set,
// or if a BEFORE trigger could set one.
func (f *firing) fires(g *catalog.Trigger) (bool, error) {
	if g.Enabled != 'A' && (g.Enabled == 'R') != f.env.Replica {
		return false, nil
	}
	if f.event != "UPDATE" || g.Columns == nil || f.sets(g.Columns) {
		return true, nil
	}
	rules, err := f.rulesOf(f.table)
	if err != nil {
		return false, err
	}
	anySet := f.setsGenerated || slices.ContainsFunc(f.table.Triggers, func(other catalog.Trigger) bool {
		return other.EachRow && other.Timing == "BEFORE" && slices.Contains(other.Events, "UPDATE") && (other.Part == 0 || other.Part == g.Part)
	})
	return slices.ContainsFunc(rules.generated, func(r rule) bool {
		return slices.Contains(g.Columns, r.column) && (anySet || tree.Any(r.tree, f.setsColumn))
	}), nil
}

// allGenerated counts every generated column as set, as PostgreSQL does for MERGE and ON CONFLICT.
// h may be nil.
func (h *hooks) allGenerated() *hooks {
	if h != nil {
		h.setsGenerated = true
	}
	return h
}

// mayConcern is false for a trigger of UPDATE OF that fires can never accept.
func (h *hooks) mayConcern(g *catalog.Trigger) bool {
	generated := func(column int) bool { return h.table.Columns[column].Generated != "" }
	return g.Columns == nil || h.sets(g.Columns) || slices.ContainsFunc(g.Columns, generated)
}

// sets reports whether UPDATE names one of the columns.
func (h *hooks) sets(columns []int) bool {
	return slices.ContainsFunc(h.set, func(a assignment) bool { return slices.Contains(columns, a.column) })
}

func (h *hooks) setsColumn(e tree.Expr) bool {
	c, ok := e.(*tree.Column)
	return ok && h.sets([]int{c.Attr})
}
