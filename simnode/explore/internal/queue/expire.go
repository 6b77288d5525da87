package queue

import (
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// A queue may compare a stored time with the clock of its own process, which no jump of the
// database's clock reaches. Moving the stored time back works for both clocks, and on PostgreSQL.

// Expire returns the updates that make the leases in some rows older by age, and the jobs due that
// are due within the Horizon. rounds are those of the run so far.
func (t *Tracker) Expire(rows record.Delta, rounds []*record.Run, age time.Duration, now time.Time) (updates []hook.Change) {
	text := t.model.idleText
	if !t.model.isLearned() {
		text = emptySearches(rounds)
	}
	for _, row := range rows.Sorted() {
		if record.IsSynthetic(row.Table.Name) {
			continue
		}
		times, shift := map[int]storedTime{}, age
		for i, v := range row.Values {
			if at, ok := parseTime(v, now); ok && t.isDeadline(row, i, at.Time, now, text) {
				times[i], shift = at, max(shift, at.Sub(now).Truncate(time.Second)+time.Minute)
			}
		}
		if len(times) == 0 {
			continue
		}
		moved := slices.Clone(row.Values)
		for i, at := range times { // all by the same amount, so that they keep their order
			moved[i] = at.minus(shift)
		}
		updates = append(updates, hook.Change{Table: row.Table, Old: row.Values, New: moved})
	}
	return updates
}

// isDeadline reports whether a time is one of the queue's. A time that a job only carries must stay:
// its handler may use it as a key. text has the statements with which the worker looks for work.
func (t *Tracker) isDeadline(row record.Row, i int, at, now time.Time, text string) bool {
	m, c, ahead := t.model, columnOf(row.Table, i), at.Sub(now)
	if row.Table.Columns[i].Key || ahead > Horizon+t.offset || ahead <= 0 && m.isPosition(c, row.Values[i], now) {
		return false
	}
	isOurs := t.written[rowID(row.Table, row.Values)]
	if m.hidden[column{table: c.table}] == invisible || m.transient[c.table] && m.jobs[c.table] == nil {
		return isOurs
	}
	inQueue := m.hidden[c] != visible
	if !m.isLearned() { // the job tables aren't known yet
		inQueue = m.catalog.reaches(text, c.table)
	}
	return inQueue && (isOurs && t.updated[c] || ahead > 0 && (isOurs && bookkeepingName.in(c.name) || comparesWith(text, c.name)))
}

// comparesWith reports whether a column is named in a condition of some statements.
func comparesWith(text, name string) bool {
	return slices.ContainsFunc(strings.Split(text, "where")[1:], func(condition string) bool {
		condition, _, _ = strings.Cut(condition, "returning")
		condition, _, _ = strings.Cut(condition, "select")
		return mentions(condition, name)
	})
}

// emptySearches returns the texts of the statements that have found no row.
func emptySearches(rounds []*record.Run) string {
	var text strings.Builder
	seen := map[uint32]bool{}
	for _, round := range rounds {
		for i := range round.Statements {
			if st := &round.Statements[i]; !seen[st.Shape] && foundNothing(st) {
				seen[st.Shape] = true
				text.WriteString(strings.ToLower(st.SQL) + "\n")
			}
		}
	}
	return text.String()
}

// Release returns the updates that give back the jobs which are still claimed, if they belong to a
// library that leases its jobs. Such libraries end a lease on a timer of the process, which may take
// minutes. The updates keep the counters, as the library would.
func (t *Tracker) Release(rows record.Delta) (updates []hook.Change) {
	for _, row := range rows.Sorted() {
		claim, isClaimed := t.claims[rowID(row.Table, row.Values)]
		jobs := t.model.jobs[row.Table.Name]
		if !isClaimed || jobs == nil || !jobs.leased || t.model.schemaOf(row.Table.Name) == "" || len(claim.Old) != len(row.Values) {
			continue
		}
		released := slices.Clone(row.Values)
		for _, i := range changedColumns(claim) {
			if !record.IsNumber(claim.Old[i]) {
				released[i] = claim.Old[i]
			}
		}
		if !slices.Equal(released, row.Values) {
			updates = append(updates, hook.Change{Table: row.Table, Old: row.Values, New: released})
		}
	}
	return updates
}
