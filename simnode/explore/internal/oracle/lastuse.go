package oracle

import (
	"maps"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// dropsLastUse accepts a time of last use that only the run or only the reference has refreshed. If both
// have, the times are compared like any others, so days that are added twice still show.
func dropsLastUse(c *comparison) (subject string, ok bool) {
	if len(c.oracle.Recording.Refreshed) == 0 {
		return "", false
	}
	onlyIn := func(run *record.Run, rows, other record.Delta) []record.Update {
		others := other.Updates()
		return slices.DeleteFunc(c.oracle.refreshesOf(run, rows), func(u record.Update) bool {
			return slices.ContainsFunc(others, func(o record.Update) bool { return o.Name() == u.Name() && o.Row.Key() == u.Row.Key() })
		})
	}
	extra, missing := onlyIn(c.run, c.got.Rows, c.want.Rows), onlyIn(c.Reference, c.want.Rows, c.got.Rows)
	all := slices.Concat(extra, missing)
	if len(all) == 0 {
		return "", false
	}
	c.got, c.want = withoutFields(withoutRefreshes(c.got, extra), all), withoutFields(withoutRefreshes(c.want, missing), all)
	return all[0].Name(), true
}

// refreshesOf returns the updates of times of last use among some rows of a run.
func (o *Oracle) refreshesOf(run *record.Run, rows record.Delta) []record.Update {
	if len(o.Recording.Refreshed) == 0 {
		return nil
	}
	return slices.DeleteFunc(rows.Updates(), func(u record.Update) bool {
		return !slices.Contains(o.Recording.Refreshed, u.Name()) || !o.followsClock(run, u)
	})
}

// followsClock reports whether an update has taken its time from the clock, and not from the old value or
// from the request.
func (o *Oracle) followsClock(run *record.Run, u record.Update) bool {
	t, isTime := record.ParseTime(u.New().Text)
	table, column := u.Row.Table.Name, u.ColumnName()
	addsToOld := slices.ContainsFunc(run.Statements, func(st record.Statement) bool {
		return record.Assigns(st.SQL, table, column) && !record.Overwrites(st.SQL, table, column) && t.Sub(run.Began) > maxZoneOffset
	})
	// A time in whole seconds may have been equal in all runs so far. Its distance from the clock is
	// round, as lifetimes and zones are. A time that a person has chosen is round itself.
	const round, slack = 5 * time.Minute, 3 * time.Second
	offset := t.Sub(run.Began)
	isRound := t.Second() != 0 && (offset-offset.Round(round)).Abs() < slack
	return isTime && !u.MovesTime() && !addsToOld && (isRound || o.Masks.Varies(u.Name()))
}

// maxZoneOffset is how far a local time may be ahead of UTC.
const maxZoneOffset = 15 * time.Hour

// commitsOfWork returns the commits of a run that do more than refresh times of last use.
func (o *Oracle) commitsOfWork(run *record.Run) []record.Commit {
	return slices.DeleteFunc(slices.Clone(run.Commits), func(c record.Commit) bool {
		return len(withoutRefreshes(mask.Outcome{Rows: c.Rows}, o.refreshesOf(run, c.Rows)).Rows) == 0
	})
}

// withoutRefreshes returns an outcome in which some updates have kept their old values.
func withoutRefreshes(outcome mask.Outcome, updates []record.Update) mask.Outcome {
	if len(updates) == 0 {
		return outcome
	}
	outcome.Rows = maps.Clone(outcome.Rows)
	latest := map[[2]string]record.Row{} // a row may have several such columns
	for _, u := range updates {
		key := [2]string{u.Row.Table.Name, u.Row.Key()}
		row, seen := latest[key]
		if !seen {
			row = u.Row
		}
		outcome.Rows.Add(row.Table, row.Values, -row.Count)
		row.Values = slices.Clone(row.Values)
		row.Values[u.Column] = u.Old
		outcome.Rows.Add(row.Table, row.Values, row.Count)
		latest[key] = row
	}
	return outcome
}

// withoutFields returns an outcome whose results lack the JSON fields that are named like some updated columns.
func withoutFields(outcome mask.Outcome, updates []record.Update) mask.Outcome {
	var names []string
	for _, u := range updates {
		names = append(names, u.Name())
	}
	outcome.Results = maps.Clone(outcome.Results)
	for number, result := range outcome.Results {
		outcome.Results[number] = mask.WithoutFields(result, names)
	}
	return outcome
}
