package mvcc

import (
	"cmp"
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// rowCounts is a number of rows over time, the oldest first. The time is an LSN or a command number.
// The size of a tree can't replace it: that includes deleted rows until each node collects them.
type rowCounts[T cmp.Ordered] []rowCount[T]

type rowCount[T cmp.Ordered] struct {
	since T
	rows  int
}

// upTo returns how many counts have begun by a time.
func (c rowCounts[T]) upTo(time T) int {
	return sort.Search(len(c), func(i int) bool { return c[i].since > time })
}

func (c rowCounts[T]) at(time T) int {
	if n := c.upTo(time); n > 0 {
		return c[n-1].rows
	}
	return 0
}

// add changes the number from a time on, which is not before that of the last call.
func (c *rowCounts[T]) add(time T, growth int) {
	switch n := len(*c); {
	case growth == 0:
	case n > 0 && (*c)[n-1].since == time:
		(*c)[n-1].rows += growth
	default:
		*c = append(*c, rowCount[T]{time, c.at(time) + growth})
	}
}

// prune drops the counts that have ended by horizon, and leaves room for as many as remain.
func (c *rowCounts[T]) prune(horizon T) {
	*c = slices.Delete(*c, 0, max(c.upTo(horizon)-1, 0))
	*c = slices.Grow(*c, len(*c)+4)
}

// count returns how many rows of a user's table the running command sees. In a transaction that can't
// commit, a row that another node has inserted or deleted too counts twice.
func (t *Txn) count(table *catalog.Table) int {
	rows := t.CommittedRows(table)
	if own := t.writes.inLayout(table); own != nil {
		rows += own.growth.at(t.Visibility.command - 1)
	}
	return rows
}

// Count returns how many rows of a user's table the running command sees. They count as read.
func (t *Txn) Count(table *catalog.Table) int {
	t.NoteRead(table, Search{})
	return t.count(table)
}

// CommittedRows returns how many rows a user's table has at the snapshot. They don't count as read.
func (t *Txn) CommittedRows(table *catalog.Table) int {
	if td := t.store.table(table.Place()); td != nil {
		return td.countAt(t.Visibility.snapshot)
	}
	return 0
}
