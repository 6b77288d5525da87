package oracle

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// effect is the update of a column, or the insertion or deletion of a row. key is the primary key of
// the updated row, or "" for all rows of the table.
type effect struct{ table, column, key string }

// The values of effect.column for whole rows. No column has these names.
const (
	inserted = "\x00inserted"
	deleted  = "\x00deleted"
)

// copySet is a set of copies, with a bit for each number.
type copySet uint

func (s copySet) has(number int) bool { return s&(1<<number) != 0 }
func (s copySet) several() bool       { return bits.OnesCount(uint(s)) > 1 }

// history summarizes the commits of a run.
type history struct {
	// counts says how often each effect was committed.
	counts map[effect]int
	// writers has the copies that have committed each effect. Its keys have no primary key.
	writers map[effect]copySet
	// shared has the columns in which several copies have changed the same row. Inserting or deleting
	// a row changes all of its columns.
	shared map[effect]bool
	// amounts has the columns that were updated from one number to another.
	amounts map[effect]bool
}

func historyOf(run *record.Run) history {
	h := history{map[effect]int{}, map[effect]copySet{}, map[effect]bool{}, map[effect]bool{}}
	ids, cells := rowIDs{}, map[effect]copySet{}
	for _, commit := range run.Commits {
		for _, c := range commit.Rows.Changes() {
			h.add(c, commit.Copy)
			for _, cell := range changedCells(c, ids.follow(c, commit.Copy)) {
				cells[cell] |= 1 << commit.Copy
			}
		}
	}
	for cell, writers := range cells {
		if writers.several() {
			h.shared[effect{table: cell.table, column: cell.column}] = true
		}
	}
	return h
}

func changedCells(c record.Change, rowID string) (cells []effect) {
	table := c.Row().Table
	for i, column := range table.Columns {
		if len(c.Columns) == 0 || slices.Contains(c.Columns, i) {
			cells = append(cells, effect{table.Name, column.Name, rowID})
		}
	}
	return cells
}

// rowIDs maps each version of a row without a primary key to an ID that stays the same across updates.
type rowIDs map[string]string

// follow returns the ID of the row that a copy has changed.
func (ids rowIDs) follow(c record.Change, number int) (id string) {
	if key := c.Row().Key(); key != "" {
		return key
	}
	version := func(row *record.Row) string { return fmt.Sprint(row.Table.Name, row.Values) }
	if c.Old == nil { // equal rows that two copies insert are different rows
		id = version(c.New) + strconv.Itoa(number)
	} else {
		id = cmp.Or(ids[version(c.Old)], version(c.Old))
	}
	if c.New != nil {
		ids[version(c.New)] = id
	}
	return id
}

func (h history) add(c record.Change, number int) {
	row := c.Row()
	count := func(column string) effect {
		e := effect{table: row.Table.Name, column: column}
		h.counts[e] += row.Count
		h.writers[e] |= 1 << number
		return e
	}
	switch {
	case c.Old == nil:
		count(inserted)
	case c.New == nil:
		count(deleted)
	}
	for _, i := range c.Columns {
		e := count(row.Table.Columns[i].Name)
		h.amounts[e] = h.amounts[e] || record.IsNumber(c.Old.Values[i]) && record.IsNumber(c.New.Values[i])
		if e.key = row.Key(); e.key != "" {
			h.counts[e]++
		}
	}
}
