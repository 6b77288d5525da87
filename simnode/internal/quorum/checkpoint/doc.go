// Package checkpoint folds a prefix of the log into what it leaves behind: the live rows with
// the LSN of their last write, the parts of undecided transactions, the last record about each
// node and sequence, and the newest notifications. The storage folds and then cuts its log; a
// node loads a checkpoint in place of the records.
//
// It knows keys and bytes only, and does no I/O. A Checkpoint never changes, and shares its
// unchanged pages with the one that it was folded from.
//
// Open checkpoint.go first, then fold.go and page.go.
//
// # Costs and effects
//
//   - A page has 4 KiB, and a part of a large transaction becomes a page without a copy.
//   - A fold costs up to one page for each changed row; see BenchmarkFold. So a checkpoint of up to 8 MiB is folded
//     less often as it grows, and several rows share the copy of a page. A larger one is folded every 512 records,
//     which keeps the head's pauses short.
//   - A node's restart costs in proportion to the live rows. Those of tables without secondary indexes stay encoded
//     until they are read.
//   - A checkpoint has no index of certification. So a transaction gets 40001 if a majority of the nodes has loaded
//     a checkpoint from after its beginning.
//   - Rows skip their intermediate versions. A READ COMMITTED statement that waits for a row lock across a load
//     doesn't follow a row whose primary key has changed, and takes it as deleted.
//   - A checkpoint keeps the last 1 MiB of notifications. A listener that would miss older ones loses its
//     connection.
package checkpoint
