package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/hook"
)

// leastDamage returns the value of Verdict.Damage for a run's differences from its references. It doesn't
// take the nearest reference, because a time that differs by a second may decide which one that is.
func (o *Oracle) leastDamage(run *record.Run, differences []mask.Difference) (least []string) {
	for i, d := range differences {
		if names := o.damage(run, d); i == 0 || len(names) < len(least) {
			least = names
		}
	}
	return least
}

// damage returns the names of a difference that don't depend on when the runs were made.
func (o *Oracle) damage(run *record.Run, d mask.Difference) []string {
	isDamaged := map[string]bool{}
	for _, u := range record.UpdatesOf(Changes(d)) {
		isDamaged[u.Name()] = isDamaged[u.Name()] || !o.differsByClock(run, u)
	}
	names := slices.DeleteFunc(d.Names(), func(name string) bool {
		damaged, isCompared := isDamaged[name]
		return isCompared && !damaged
	})
	for _, u := range d.Rows().Updates() { // Names has no column of a table with a row too many or too few
		table, column := u.Row.Table.Name, u.ColumnName()
		assigns := func(st record.Statement) bool { return record.Assigns(st.SQL, table, column) }
		mayVary := d.Hidden[u.Name()] || o.differsByClock(run, u)
		if slices.Contains(names, table) && !mayVary && slices.ContainsFunc(run.Statements, assigns) {
			names = append(names, u.Name())
		}
	}
	for i, name := range names { // the date may choose a partition
		for partition, parent := range o.Masks.Parents {
			if strings.HasPrefix(name+".", partition+".") {
				names[i] = parent + name[len(partition):]
			}
		}
	}
	return sortedSet(names)
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

// parentOf returns the table of a partition, and any other table itself.
func (o *Oracle) parentOf(table string) string { return cmp.Or(o.Masks.Parents[table], table) }

// withFaultDamage gives its Damage to an anomaly of recorded requests that is no race. An outage and a failure by
// concurrency have none, because the rows of their runs are still compared.
func (o *Oracle) withFaultDamage(run *record.Run, v Verdict) Verdict {
	isRace := v.Reference != nil && run.IsInterleaved()
	if v.Kind == "" || isRace || run.Copies[0].Route == "" {
		return v
	}
	clean := o.Reference(record.Clean(len(run.Copies)))
	isBadRetry := run.Copies[0].ResultIgnored && (v.Kind == report.WrittenTwice || v.Kind == report.LostWrite)
	switch {
	case v.Statement != nil:
		v.Damage = tablesOfTransaction(run, v.Statement.Transaction)
	case clean == nil:
	case len(run.Copies) == 1 && (v.Kind == report.HalfDone || isBadRetry):
		v.Damage = o.damageOfParts(clean, []int{1}, o.logsOf(clean))
	case len(run.Copies) == 1 && mayHideHalfDoneWork(run, v.Kind):
		parts := o.damageOfParts(clean, []int{1}, o.logsOf(clean))
		v.Damage = slices.DeleteFunc(parts, func(name string) bool { return !IsCommit(name) })
	case v.Kind == report.HalfDone:
		v.Damage = o.damageOfParts(run, run.CopiesWith(record.Failed), o.logsOf(clean))
	case v.Reference != nil:
		v.Damage = o.damageOfWrites(run, v)
	}
	return v
}

// mayHideHalfDoneWork reports whether an anomaly looks the same whatever part of its writes a request has kept.
// No retry shows that part after a crash or a hang, and an invariant fails with one text.
func mayHideHalfDoneWork(run *record.Run, kind report.Kind) bool {
	return !run.Plan.ClosesIdle && slices.Contains([]report.Kind{report.Crash, report.Hang, report.Invariant}, kind)
}

// commitPrefix begins the damage that stands for a request's second or later commit.
const commitPrefix = "commit#"

// IsCommit reports whether a name in Verdict.Damage is that of a commit, and not of a table or a column.
func IsCommit(name string) bool { return strings.HasPrefix(name, commitPrefix) }

func tablesOfTransaction(run *record.Run, transaction int) (tables []string) {
	for _, st := range run.Where(func(st *record.Statement) bool { return st.Transaction == transaction }) {
		for _, target := range record.WriteTargets(st.SQL) {
			tables = append(tables, target.Table)
		}
	}
	return sortedSet(tables)
}

// maxEqualCommits is how many commits of the same statements count. An ORM sends one statement for a debit and
// a credit, but the length of a loop depends on the test.
const maxEqualCommits = 2

// damageOfParts returns the damage of work that isn't atomic: the tables that some copies write, and a name such
// as "commit#2" for each commit after the first. A transaction that is removed adds no table, but a commit.
func (o *Oracle) damageOfParts(run *record.Run, copies []int, logs []string) (names []string) {
	parts, equal := 0, map[string]int{}
	for _, commit := range run.Commits {
		tables := slices.DeleteFunc(Tables(Changes(o.changeOf(run, commit.Rows))), func(table string) bool {
			return table == record.CallTable || slices.Contains(logs, table) || commit.Rows.OfTable(table).OnlyRefreshes()
		})
		if len(tables) == 0 || !slices.Contains(copies, commit.Copy) {
			continue
		}
		for _, table := range tables {
			names = append(names, o.parentOf(table))
		}
		key := statementsOf(run, commit)
		equal[key]++
		if equal[key] <= maxEqualCommits {
			parts++
		}
	}
	for n := 2; n <= parts; n++ {
		names = append(names, fmt.Sprint(commitPrefix, n))
	}
	return sortedSet(names)
}

// statementsOf returns a key that is equal for the commits of a loop.
func statementsOf(run *record.Run, commit record.Commit) string {
	var shapes []string
	for _, st := range run.Where(func(st *record.Statement) bool { return st.Transaction == commit.Transaction }) {
		shapes = append(shapes, fmt.Sprint(st.Shape))
	}
	return fmt.Sprint(sortedSet(shapes))
}

// damageOfWrites returns all that the statements behind a difference write. Which of an UPDATE's columns differ
// depends on the request, and the order of the tests decides which request of a shape gets the faults.
func (o *Oracle) damageOfWrites(run *record.Run, v Verdict) (names []string) {
	differing := o.damage(run, v.Difference)
	surplus := map[uint32]int{}
	for _, st := range run.CommittedWrites() {
		surplus[st.Shape]++
	}
	for _, st := range v.Reference.CommittedWrites() {
		surplus[st.Shape]--
	}
	all := slices.Concat(run.CommittedWrites(), v.Reference.CommittedWrites())
	miscounted := slices.DeleteFunc(slices.Clone(all), func(st *record.Statement) bool { return surplus[st.Shape] == 0 })
	tables := map[string][]hook.Column{}
	for _, c := range Changes(v.Difference) {
		tables[o.parentOf(c.Row().Table.Name)] = c.Row().Table.Columns
	}
	for table, columns := range tables {
		own := slices.DeleteFunc(slices.Clone(differing), func(name string) bool { return !strings.HasPrefix(name+".", table+".") })
		if len(own) == 0 {
			continue
		}
		written := writtenBy(miscounted, table, columns, own)
		if written == nil { // a statement has written other values
			written = writtenBy(all, table, columns, own)
		}
		if written == nil { // a trigger, a function or a call
			written = own
		}
		names = append(names, written...)
	}
	return sortedSet(names)
}

// writtenBy returns a table if a statement inserts or deletes there, and all columns of each UPDATE that sets a
// differing one.
func writtenBy(statements []*record.Statement, table string, columns []hook.Column, differing []string) (names []string) {
	for _, st := range statements {
		targets := slices.DeleteFunc(record.WriteTargets(st.SQL), func(t record.Target) bool { return !t.Is(table) })
		if len(targets) == 0 {
			continue
		}
		if targets[0].Command != "update" {
			names = append(names, table)
			continue
		}
		var assigned []string
		for _, c := range columns {
			if record.Assigns(st.SQL, table, c.Name) {
				assigned = append(assigned, table+"."+c.Name)
			}
		}
		if slices.ContainsFunc(assigned, func(name string) bool { return slices.Contains(differing, name) }) {
			names = append(names, assigned...)
		}
	}
	return names
}

// maxClockSpan is longer than a sweep, and shorter than a day that is added to a time.
const maxClockSpan = 12 * time.Hour

// differsByClock reports whether two values differ only in when the clock was read for them. That needs
// evidence of a clock: the column has varied between clean runs, or the time is that of the run in some zone.
func (o *Oracle) differsByClock(run *record.Run, u record.Update) bool {
	onlyInTimes := u.Old.Null == u.New().Null && record.WithoutTimes(u.Old.Text) == record.WithoutTimes(u.New().Text)
	return onlyInTimes && slices.EqualFunc(record.Times(u.Old.Text), record.Times(u.New().Text), func(before, after time.Time) bool {
		isClock := o.Masks.Varies(u.Name()) || after.Sub(run.Began).Abs() < maxZoneOffset
		isTick := after.Sub(before).Abs() < maxClockSpan && !record.IsRoundSpan(before, after)
		return after.Equal(before) || isClock && isTick
	})
}
