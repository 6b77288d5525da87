package queue

import (
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A consumer may store the time of the last event that it has handled. That position looks like a
// lease, but it must be compared, and moving it back would deliver the events again.

// WithInitialRows returns a Model that also knows the times in the rows that each run begins with.
func (m *Model) WithInitialRows(rows record.Delta, now time.Time) *Model {
	with := *m
	with.initialTimes = map[string][]string{}
	for _, row := range rows {
		for _, v := range row.Values {
			t, ok := parseTime(v, now)
			// A lease may get the present second by chance.
			isWholeSecond := !strings.Contains(v.Text, ".") && t.unit%time.Second == 0
			if tables := with.initialTimes[v.Text]; ok && !slices.Contains(tables, row.Table.Name) && (!isWholeSecond || now.Sub(t.Time) > time.Minute) {
				with.initialTimes[v.Text] = append(tables, row.Table.Name)
			}
		}
	}
	return &with
}

// isPosition reports whether a value is a past time that is copied from another table, or named like a position.
func (m *Model) isPosition(c column, v hook.Value, now time.Time) bool {
	if t, ok := parseTime(v, now); !ok || t.Sub(now) > time.Minute {
		return false
	}
	return (positionName.in(c.name) || positionName.in(c.table)) && !bookkeepingName.in(c.name) ||
		slices.ContainsFunc(m.initialTimes[v.Text], func(table string) bool { return table != c.table })
}
