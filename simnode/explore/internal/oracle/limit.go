package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// ExceedsLimit reports whether a race has too many rows because the copies have passed a limit, such as a balance or a
// number of seats, and not the check of a key. ref is the nearest serial order, and changes is the difference.
func ExceedsLimit(run, ref *record.Run, changes []record.Change) bool {
	tables := race{run: run, changes: changes, got: historyOf(run)}.duplicatedTables()
	for _, table := range tables {
		checksKey := func(read *record.Statement) bool { return !isSumOrCountOfLimit(run, ref, read, table) }
		if slices.ContainsFunc(differingReads(run, ref, table), checksKey) {
			return false
		}
	}
	return len(tables) > 0
}

// isSumOrCountOfLimit reports whether a read of a table checks a limit, and not that a key is new. A service that
// sums the withdrawals before it inserts another checks a limit, and so does one that counts the booked seats before
// it books another. One that counts the users with an address before it inserts that address checks a key: both
// copies then insert equal rows. A lookup of rows that the service itself adds up or counts is like a count.
func isSumOrCountOfLimit(run, ref *record.Run, read *record.Statement, table string) bool {
	words := record.Words(read.SQL)
	// The check of a key passes only if it finds no row. This one has passed with some, and not with more.
	listsRows := read.Rows > 0 && counterpart(ref, read).Rows > read.Rows
	isCount := listsRows || slices.Contains(words, "count")
	return slices.Contains(words, "sum") || isCount && insertsOtherValues(run, ref, table)
}

// insertsOtherValues reports whether an insert that a reference lacks has other values than one that it has.
func insertsOtherValues(run, ref *record.Run, table string) bool {
	inserts := run.Where(func(st *record.Statement) bool {
		return strings.HasPrefix(st.Tag, "INSERT") && record.TargetOf(st.SQL).Is(table)
	})
	return slices.ContainsFunc(inserts, func(extra *record.Statement) bool {
		return counterpart(ref, extra) == nil && slices.ContainsFunc(inserts, func(usual *record.Statement) bool {
			return counterpart(ref, usual) != nil && usual.Shape == extra.Shape && !hasSameValues(ref, extra, usual)
		})
	})
}
