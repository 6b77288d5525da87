package queue

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Observation is a run without faults, round by round. The clock has jumped before each round but the
// first.
type Observation struct {
	Rounds  []*record.Run
	Catalog Catalog
	// Prior has the user's patterns, the initial times, and the start-up enqueues that were undone in these rounds.
	Prior *Model
}

// Learn infers a Model from at least two rounds. The last round must be one in which the worker had
// nothing to do. If it wasn't, changing names the tables and columns that it has changed.
//
// A poll is a statement that has found rows in an early round and none in the last. The tables that
// it reaches and that the worker changes are job tables. What the last round changes is bookkeeping,
// and so are the columns of job tables that columns.go selects.
func (o Observation) Learn() (m *Model, changing []string) {
	m = &Model{
		catalog: o.Catalog, ignore: o.Prior.ignore, initialTimes: o.Prior.initialTimes, enqueues: o.Prior.enqueues, idle: map[uint32]bool{},
		jobs: map[string]*jobTableInfo{}, written: map[string]bool{}, transient: map[string]bool{},
		hidden: map[column]visibility{}, effects: ColumnSet{}, changed: ColumnSet{}, empty: map[column]hook.Value{},
		distances: distancesOf(o.Rounds[0]),
	}
	last := o.Rounds[len(o.Rounds)-1]
	for i := range last.Statements {
		if st := &last.Statements[i]; !m.idle[st.Shape] {
			m.idle[st.Shape], m.idleText = true, m.idleText+"\n"+o.Catalog.expand(st.SQL)
		}
	}
	working := o.findPolls(m)
	m.learnJobTables(working)
	for _, round := range o.Rounds {
		for _, c := range m.workOf(round) {
			m.written[c.Table.Name] = true
		}
	}
	m.learnTransientTables(working)
	if changing = o.learnIdleChanges(m, working); changing == nil {
		m.learnColumns(working)
	}
	return m, changing
}

// findPolls sets the polls and the job tables, and returns the first round with a job.
func (o Observation) findPolls(m *Model) (working *record.Run) {
	last := o.Rounds[len(o.Rounds)-1]
	drained := map[uint32]bool{}
	for _, st := range last.Where(foundNothing) {
		drained[st.Shape] = true
	}
	for _, st := range last.Where(foundRows) {
		delete(drained, st.Shape)
	}
	for _, isPoll := range []func(*record.Statement) bool{
		func(st *record.Statement) bool { return foundRows(st) && drained[st.Shape] },
		// A procedure doesn't tell whether it has found a job.
		func(st *record.Statement) bool { return m.idle[st.Shape] && o.skipsLocked(st) },
		// The program reads all jobs, and chooses among them itself.
		func(st *record.Statement) bool {
			return m.idle[st.Shape] && st.Role == record.Reads && slices.ContainsFunc(o.reached(st, slices.Collect(maps.Keys(o.Catalog.Parents))), jobTable.in)
		},
	} {
		for _, round := range o.Rounds[:len(o.Rounds)-1] {
			changed := changedTables(round)
			m.polls = map[uint32]bool{}
			for i := range round.Statements {
				st := &round.Statements[i]
				if m.polls[st.Shape] || !isPoll(st) {
					continue
				}
				for _, table := range o.reached(st, changed) {
					m.polls[st.Shape], m.jobs[table] = true, &jobTableInfo{keepsFinished: true}
				}
				// A consumer may read one table, and keep its position in another.
				m.polls[st.Shape] = m.polls[st.Shape] || len(changed) > 0 && foundRows(st)
			}
			if maps.DeleteFunc(m.polls, func(_ uint32, isPoll bool) bool { return !isPoll }); len(m.polls) > 0 {
				return round
			}
		}
	}
	return o.Rounds[0]
}

func (o Observation) skipsLocked(st *record.Statement) bool {
	return strings.Contains(strings.Join(strings.Fields(o.Catalog.expand(st.SQL)), " "), "skip locked")
}

// reached returns those of some tables that a statement reaches.
func (o Observation) reached(st *record.Statement, tables []string) []string {
	text := o.Catalog.expand(st.SQL)
	return slices.DeleteFunc(slices.Clone(tables), func(table string) bool { return !o.Catalog.reaches(text, table) })
}

func transactionsWhere(round *record.Run, holds func(*record.Statement) bool) map[int]bool {
	transactions := map[int]bool{}
	for _, st := range round.Where(holds) {
		transactions[st.Transaction] = true
	}
	return transactions
}

func changedTables(round *record.Run) (tables []string) {
	for _, commit := range round.Commits {
		for _, row := range commit.Rows {
			if !record.IsSynthetic(row.Table.Name) && !slices.Contains(tables, row.Table.Name) {
				tables = append(tables, row.Table.Name)
			}
		}
	}
	return tables
}

// workOf returns the changes of a round's commits, without those of cleanups.
func (m *Model) workOf(round *record.Run) (work []hook.Change) {
	for _, commit := range round.Commits {
		if changes := Changes(commit.Rows); !m.isCleanup(changes) {
			work = append(work, changes...)
		}
	}
	return work
}

// learnJobTables finds out which job tables keep a finished job, and adds the archives of the others.
func (m *Model) learnJobTables(working *record.Run) {
	for _, commit := range working.Commits {
		changes := Changes(commit.Rows)
		for _, c := range changes {
			m.written[c.Table.Name] = true
			if m.jobs[c.Table.Name] == nil || c.New != nil {
				continue
			}
			m.jobs[c.Table.Name].keepsFinished = false
			for _, other := range changes {
				if m.jobs[other.Table.Name] == nil && other.Old == nil && isArchive(other.Table, c.Table) {
					m.jobs[other.Table.Name] = &jobTableInfo{keepsFinished: true, archiveOf: c.Table.Name}
				}
			}
		}
	}
}

// isArchive reports whether a table has most columns of a job table, and more than a few.
func isArchive(table, jobs *hook.Table) bool {
	shared := slices.DeleteFunc(slices.Clone(jobs.Columns), func(c hook.Column) bool {
		return !slices.ContainsFunc(table.Columns, func(other hook.Column) bool { return other.Name == c.Name })
	})
	return 2*len(shared) >= len(jobs.Columns) && len(shared) > 3
}

// learnTransientTables finds the tables whose rows exist only while a job runs.
func (m *Model) learnTransientTables(working *record.Run) {
	for _, table := range changedTables(working) {
		m.transient[table] = true
	}
	for _, row := range working.Rows(len(working.Commits)) {
		delete(m.transient, row.Table.Name)
	}
}

// learnIdleChanges hides what the last round has changed. If that may be more than bookkeeping, it
// returns the names instead.
func (o Observation) learnIdleChanges(m *Model, working *record.Run) (changing []string) {
	n := len(o.Rounds)
	last, before := m.footprint(o.Rounds[n-1], nil), m.footprint(o.Rounds[n-2], nil)
	byJobs := m.footprint(working, transactionsWhere(working, m.IsWork))
	// Any change but that of a time must come in two rounds, so that it isn't a late job.
	isIdle := n > 2 && len(m.polls) > 0
	for c, onlyTimes := range last {
		_, recurs := before[c]
		_, jobsChangeColumn := byJobs[c]
		jobsChangeTable := slices.ContainsFunc(slices.Collect(maps.Keys(byJobs)), func(other column) bool { return other.table == c.table })
		isShared := jobsChangeColumn || c.name == "" && jobsChangeTable
		// Even without a job, a worker keeps rows of its own, such as a heartbeat or a leader's lease.
		ofMembers := m.jobs[c.table] == nil && revisitsOwnRow(c.table, o.Rounds...)
		switch {
		case m.isIgnored(c):
		case ofMembers && !jobsChangeTable && (onlyTimes || m.transient[c.table] || isIdle && recurs): // whether a row is there depends on timers too
			m.hidden[column{table: c.table}] = invisible
		case onlyTimes, isIdle && recurs && m.jobs[c.table] == nil && c.table != record.CallTable && (!isShared || ofMembers):
			m.hidden[c], m.changed[c] = invisible, true
		default:
			changing = append(changing, c.String())
		}
	}
	slices.Sort(changing)
	return changing
}

// revisitsOwnRow reports whether some rounds insert a row into a table, and the last of them then changes
// or deletes it.
func revisitsOwnRow(table string, rounds ...*record.Run) bool {
	inserted := map[string]bool{}
	for n, round := range rounds {
		for _, commit := range round.Commits {
			for _, c := range Changes(commit.Rows) {
				if c.Table.Name == table && c.Old != nil && inserted[changedRowID(c)] && n == len(rounds)-1 {
					return true
				}
				inserted[changedRowID(c)] = inserted[changedRowID(c)] || c.Old == nil
			}
		}
	}
	return false
}

// footprint returns what the commits of a round change, and whether they only set it to times near
// the present. If transactions isn't nil, only those count.
func (m *Model) footprint(round *record.Run, transactions map[int]bool) (onlyTimes map[column]bool) {
	onlyTimes = map[column]bool{}
	note := func(c column, isTime bool) {
		earlier, seen := onlyTimes[c]
		onlyTimes[c] = isTime && (earlier || !seen)
	}
	for _, commit := range round.Commits {
		changes := Changes(commit.Rows)
		if m.isCleanup(changes) || transactions != nil && !transactions[commit.Transaction] {
			continue
		}
		for _, c := range changes {
			isIgnoredCall := c.Table.Name == record.CallTable && m.isIgnored(column{table: c.New[0].Text}) // by the stub's name
			if !isUpdate(c) && !isIgnoredCall {
				note(column{table: c.Table.Name}, false)
			}
			for _, i := range changedColumns(c) {
				t, ok := parseTime(c.New[i], round.Began)
				note(columnOf(c.Table, i), ok && t.Sub(round.Began) < 2*Horizon)
			}
		}
	}
	return onlyTimes
}

// FindEnqueues returns the prior Model with the statements that enqueue a job at each start, or nil
// if there are no new ones. Such a statement comes before its copy has found a job, inserts into a
// table in which a job is found, and has done so in the first and in the last round.
func (o Observation) FindEnqueues() *Model {
	first, last := o.Rounds[0], o.Rounds[len(o.Rounds)-1]
	again, enqueues := o.startupInserts(last, false), map[record.Point]bool{}
	maps.Copy(enqueues, o.Prior.enqueues)
	for at := range o.startupInserts(first, true) {
		if again[at] {
			enqueues[at] = true
		}
	}
	if len(enqueues) == len(o.Prior.enqueues) {
		return nil
	}
	return &Model{ignore: o.Prior.ignore, initialTimes: o.Prior.initialTimes, enqueues: enqueues}
}

// startupInserts returns the statements of a round that insert a job. With beforeWork, only those
// count that come before their copy has found one.
func (o Observation) startupInserts(round *record.Run, beforeWork bool) map[record.Point]bool {
	sources, finders := o.jobSources()
	points := map[record.Point]bool{}
	for _, commit := range round.Commits {
		inserts := slices.ContainsFunc(Changes(commit.Rows), func(c hook.Change) bool { return c.Old == nil && sources[c.Table.Name] })
		atWork := beforeWork && slices.ContainsFunc(round.Statements, func(st record.Statement) bool {
			return st.At.Copy == commit.Copy && st.Transaction <= commit.Transaction && finders[st.Shape] && foundRows(&st)
		})
		if inserts && !atWork {
			for _, at := range committedPoints(round, commit) {
				points[at] = true
			}
		}
	}
	return points
}

// jobSources guesses the job tables and the polls without a round in which the worker is idle.
func (o Observation) jobSources() (tables map[string]bool, shapes map[uint32]bool) {
	tables, shapes = map[string]bool{}, map[uint32]bool{}
	for _, round := range o.Rounds {
		changed, found := changedTables(round), map[uint32]*record.Statement{}
		inserting, drained := map[int]bool{}, map[uint32]bool{}
		for _, commit := range round.Commits {
			inserting[commit.Transaction] = !commit.Rows.Removes()
		}
		for i := range round.Statements {
			switch st := &round.Statements[i]; {
			case foundRows(st) && (!inserting[st.Transaction] || st.Peeks):
				found[st.Shape] = st
			case found[st.Shape] != nil && foundNothing(st):
				drained[st.Shape] = true
			}
		}
		for shape, st := range found {
			for _, table := range o.reached(st, changed) {
				// A worker that takes one job and exits shows neither sign, but it changes the job's row.
				polls := drained[shape] || o.skipsLocked(st) || jobTable.in(table) && st.Role == record.Reads && revisitsOwnRow(table, round)
				if polls && (jobTable.in(table) || !bookkeepingName.in(table)) {
					tables[table], shapes[shape] = true, true
				}
			}
		}
	}
	return tables, shapes
}

// distancesOf returns how far from the start of a round the times are that it has written.
func distancesOf(round *record.Run) map[column][]time.Duration {
	distances := map[column][]time.Duration{}
	for _, row := range round.Rows(len(round.Commits)) {
		for i, v := range row.Values {
			t, ok := parseTime(v, round.Began)
			c, d := columnOf(row.Table, i), t.Sub(round.Began).Round(time.Minute)
			if ok && row.Count > 0 && !slices.Contains(distances[c], d) {
				distances[c] = append(distances[c], d)
			}
		}
	}
	return distances
}
