package mvcc

import "github.com/anywriter/anywriter/simnode/internal/schema/catalog"

// RowOverhead estimates the bytes that the transaction keeps for its next new row of a table,
// beside the row's values.
func (t *Txn) RowOverhead(table *catalog.Table) int64 {
	const buffered, inTrees, perIndex = 64, 300, 100
	if own := t.writes[table.Place()]; own != nil && own.buffer != nil {
		return buffered
	}
	return inTrees + perIndex*int64(len(table.Indexes))
}
