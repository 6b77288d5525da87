package queue

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Model is what Learn has inferred about a worker. It is immutable. The zero value knows nothing, and
// hides nothing.
type Model struct {
	catalog Catalog
	ignore  []string
	// initialTimes gives, for the text of each time in the initial rows, the tables that have it.
	initialTimes map[string][]string

	polls map[uint32]bool // the shapes of the statements that look for a job
	idle  map[uint32]bool // the shapes that a worker sends without a job
	// idleText has the expanded texts of those statements.
	idleText string
	// enqueues has the statements with which each start of the program enqueues a job.
	enqueues map[record.Point]bool

	jobs      map[string]*jobTableInfo
	written   map[string]bool // the tables that a run without faults changes
	transient map[string]bool // those that it leaves as they were
	hidden    map[column]visibility
	effects   ColumnSet             // what is certainly the work of a job
	changed   ColumnSet             // the hidden columns that a run without faults updates
	empty     map[column]hook.Value // what a run without faults has in each column that is amountsOnly
	// distances has, for the times in each column, how far they were from the start of the run.
	distances map[column][]time.Duration
}

// jobTableInfo describes a table in which a worker finds its jobs.
type jobTableInfo struct {
	keepsFinished bool   // the worker doesn't delete a job when it has done it
	archiveOf     string // the job table from which the worker moves finished jobs here, or ""
	leased        bool   // the claim of a job is a commit of its own, and stores a time
}

// visibility is how much of a column is compared.
type visibility uint8

const (
	visible visibility = iota
	// amountsOnly is for a column that is empty without a failure. It may record the
	// failure, with a text, a time or a count, or it may be a refund.
	amountsOnly
	nullnessOnly
	invisible
)

// compared returns what is compared of a value.
func (m *Model) compared(c column, v hook.Value, now time.Time) hook.Value {
	switch visibility := m.visibilityOf(c); {
	case visibility == invisible:
		return hook.Value{}
	case visibility == amountsOnly && !isAmountOrFlag(v, now):
		return m.empty[c]
	case visibility == nullnessOnly && !v.Null:
		return hook.Value{Text: "(set)"}
	}
	return v
}

func (m *Model) isLearned() bool { return m.idle != nil }

// Ignoring returns a Model that knows only the user's patterns for tables and columns that may differ.
func Ignoring(patterns []string) *Model { return &Model{ignore: patterns} }

// JobTables returns the sorted names of the tables in which the worker finds its jobs.
func (m *Model) JobTables() []string { return slices.Sorted(maps.Keys(m.jobs)) }

// Bookkeeping returns the sorted names of the tables and columns that aren't compared, and that a
// run without faults changes or leftOut has. The columns of a table share one entry, such as
// "jobs (attempts, locked_at)".
func (m *Model) Bookkeeping(leftOut ColumnSet) (names []string) {
	columns := map[string][]string{}
	for _, c := range slices.Concat(slices.Collect(maps.Keys(m.hidden)), slices.Collect(maps.Keys(leftOut))) {
		if table := m.DisplayName(c.table); leftOut[c] && !m.isIgnored(c) || m.hidden[c] != visible && (c.name == "" || m.changed[c]) {
			columns[table] = append(columns[table], c.name)
		}
	}
	for _, table := range slices.Sorted(maps.Keys(columns)) {
		if slices.Sort(columns[table]); columns[table][0] != "" {
			table += " (" + strings.Join(slices.Compact(columns[table]), ", ") + ")"
		}
		names = append(names, table)
	}
	return names
}

// DisplayName returns the name of a table, or that of its parent if it is a partition.
func (m *Model) DisplayName(table string) string {
	if parents := m.catalog.Parents[table]; len(parents) > 0 {
		schema, _ := splitName(table)
		return strings.TrimPrefix(schema+"."+parents[0], ".")
	}
	return table
}

// HasPoll reports whether any statement was recognised as a poll.
func (m *Model) HasPoll() bool { return len(m.polls) > 0 }

// IsPoll reports whether a statement looks for a job.
func (m *Model) IsPoll(st *record.Statement) bool { return m.polls[st.Shape] }

// FindsJob reports whether a statement is a poll that has found a job.
func (m *Model) FindsJob(st *record.Statement) bool { return m.polls[st.Shape] && foundRows(st) }

// IsWork reports whether a statement shows that the worker isn't idle.
func (m *Model) IsWork(st *record.Statement) bool {
	return st.UsesData() && !m.idle[st.Shape] || m.FindsJob(st)
}

// EnqueuesAtStart reports whether the program enqueues a job each time it starts.
func (m *Model) EnqueuesAtStart() bool { return len(m.enqueues) > 0 }

// Enqueue returns the start-up enqueue that a commit of a round has made, if it is one.
func (m *Model) Enqueue(round *record.Run, commit record.Commit) (record.Point, bool) {
	for _, at := range committedPoints(round, commit) {
		if m.enqueues[at] {
			return at, true
		}
	}
	return record.Point{}, false
}

// Companions returns the indexes of the commits that have inserted the rows which a job refers to,
// such as its order. They precede the commit at index i, which has enqueued the job.
func Companions(round *record.Run, i int) (indexes []int) {
	var text strings.Builder
	for _, row := range round.Commits[i].Rows {
		for n, v := range row.Values {
			if !row.Table.Columns[n].Key {
				text.WriteString(strings.ToLower(v.Text) + " ")
			}
		}
	}
	isReferred := func(c hook.Change) bool {
		key := slices.IndexFunc(c.Table.Columns, func(c hook.Column) bool { return c.Key })
		return key >= 0 && mentions(text.String(), c.New[key].Text)
	}
	for n, commit := range round.Commits[:i] {
		if commit.Copy == round.Commits[i].Copy && !commit.Rows.Removes() && slices.ContainsFunc(Changes(commit.Rows), isReferred) {
			indexes = append(indexes, n)
		}
	}
	return indexes
}

// committedPoints names the statements of a commit. Nth counts only the committed statements of the
// round, so that a retry has the same point as a first attempt.
func committedPoints(round *record.Run, commit record.Commit) (points []record.Point) {
	counts := map[uint32]int{}
	for _, st := range round.StatementsOf(commit.Copy) {
		if !st.Committed || !st.UsesData() {
			continue
		}
		if counts[st.Shape]++; st.Transaction == commit.Transaction {
			points = append(points, record.Point{Copy: commit.Copy, Shape: st.Shape, Nth: counts[st.Shape]})
		}
	}
	return points
}

// MarkMaintenance sets Maintenance in the statements of a round that are part of no job.
func (m *Model) MarkMaintenance(round *record.Run) {
	if !m.HasPoll() {
		return
	}
	// What a copy sends before it has found a job is its start-up, such as a migration.
	work, started := map[int]bool{}, map[int]bool{}
	for i := range round.Statements {
		st := &round.Statements[i]
		started[st.At.Copy] = started[st.At.Copy] || m.FindsJob(st)
		work[st.Transaction] = work[st.Transaction] || started[st.At.Copy] && m.IsWork(st) || st.Fault != record.NoFault
	}
	for _, commit := range round.Commits {
		changes := Changes(commit.Rows)
		work[commit.Transaction] = work[commit.Transaction] || !m.isCleanup(changes) && slices.ContainsFunc(changes, func(c hook.Change) bool {
			return m.jobs[c.Table.Name] != nil && m.shows(c)
		})
	}
	for i := range round.Statements {
		round.Statements[i].Maintenance = !work[round.Statements[i].Transaction]
	}
}

// schemaOf returns the schema of a table if that belongs to a queue library, or "".
func (m *Model) schemaOf(table string) string {
	schema, _ := splitName(table)
	for jobs := range m.jobs {
		if in, _ := splitName(jobs); in == schema && m.catalog.isVersioned(schema) {
			return schema
		}
	}
	return ""
}

// shows reports whether any part of a job's change is compared.
func (m *Model) shows(c hook.Change) bool {
	return slices.ContainsFunc(touched(c), func(col column) bool { return m.visibilityOf(col) != invisible })
}

func (m *Model) visibilityOf(c column) visibility {
	if m.isIgnored(c) {
		return invisible
	}
	return m.hidden[c]
}

func (m *Model) isIgnored(c column) bool {
	return slices.ContainsFunc(m.ignore, func(pattern string) bool {
		return mask.Matches(strings.TrimSpace(pattern), c.table, c.name)
	})
}

// hidesTable reports whether a whole table is bookkeeping.
func (m *Model) hidesTable(table string) bool {
	return m.visibilityOf(column{table: table}) == invisible
}

// Writes reports whether a run without faults changes a table.
func (m *Model) Writes(table string) bool { return m.written[table] }

// isCleanup reports whether a commit only deletes or archives jobs that the worker has left behind.
// When a queue does that depends on timers, and the deletion would hide how the job has ended.
func (m *Model) isCleanup(changes []hook.Change) bool {
	deletes := false
	for _, c := range changes {
		switch jobs := m.jobs[c.Table.Name]; {
		case jobs != nil && jobs.keepsFinished && c.New == nil:
			deletes = true
		case jobs != nil, m.written[c.Table.Name] && !m.hidesTable(c.Table.Name):
			return false
		}
	}
	return deletes
}

// foundRows reports whether a statement has returned or changed rows. A count of 0, or a function's
// row of nulls, is no row.
func foundRows(st *record.Statement) bool {
	if st.Rows == 1 && len(st.Sample.Rows) == 1 && !st.Wrote() {
		return slices.ContainsFunc(st.Sample.Rows[0], func(v hook.Value) bool { return !isZero(v) })
	}
	return st.Rows > 0 || st.Wrote() && !st.Defines()
}

// foundNothing reports whether a statement has looked for rows without success.
func foundNothing(st *record.Statement) bool {
	command, _, _ := strings.Cut(st.Tag, " ")
	looks := slices.Contains([]string{"SELECT", "UPDATE", "DELETE", "MERGE"}, command) ||
		command == "INSERT" && mentions(strings.ToLower(st.SQL), "from")
	return looks && !foundRows(st)
}

func isZero(v hook.Value) bool {
	return v.Null || slices.Contains([]string{"", "0", "f", "{}", "[]"}, v.Text) || strings.Trim(v.Text, "(,)") == ""
}

// Waits reports whether a statement is one that a worker may end with when it has no job.
func Waits(st *record.Statement) bool { return foundNothing(st) || st.Tag == "LISTEN" }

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
