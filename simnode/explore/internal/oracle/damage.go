package oracle

import (
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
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
	return slices.Compact(slices.Sorted(slices.Values(names)))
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
