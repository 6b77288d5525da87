// Package contention keeps operations on the same rows from failing each other. An operation
// with a key waits in that key's queue. An operation that has met conflicts goes to one node
// and runs under an adaptive concurrency limit.
//
// A Manager holds the state of a cluster, a Tracker that of a session, and a Work that of one
// call of Retry. Package hotrow learns which operations conflict, and package keyqueue has the
// queues and limiters. The package knows no connection, picks no node, and never decides whether
// a retry is safe. Open tracker.go first; raise.go has the rules for conflicts that a
// function raises, and hotrow/ejection.go those for a node that only conflicts.
//
// # Design
//
// Attempts that change one row on different nodes fail each other at COMMIT, often all of them. Backoff and a retry
// budget then turn contention into errors. Most servers don't name the row of a conflict, and the driver has no
// channel between programs. The packages hotrow and keyqueue have the numbers of these rules:
//
//   - Work is known by its first statement, exactly and by its shape, and only conflicts make it contended. A
//     deadlock involves several rows, so it counts only for the shape. cockroach-go's savepoint never stands for a
//     row: its retries happen inside the transaction, where no limiter can pace them.
//   - All contended work goes to one home node, chosen by the hash of the nodes' addresses, or by their order with
//     writer_order=listed. A node for each row would spread the load, but programs that reach a row by different
//     statements would disagree. Load and latency don't move the choice, because each program sees other figures.
//   - A limiter's limit follows its conflicts, as a congestion window follows losses. The driver can't know whether
//     two operations touch the same row. Being contended is a score that successful runs reduce: a timer would
//     either pin busy work for good, or provoke conflicts at a fixed rate.
//   - A limiter never blocks for good, because the program hasn't asked for the queue and may wait for it in a
//     transaction. A permit belongs to a session: a RunTx that kept its permit between attempts would wait for a
//     handle that a waiter holds.
//   - The queue replaces the retry budget while attempts succeed, because a queued retry adds no load.
//   - A node on which retries only conflict is ejected for that shape of work. Where each server decides its own
//     commits, work with a key of the program's stays nevertheless, because a row that is written on two nodes can
//     lose an update.
//
// Contended work costs a few more attempts than with a key, and has the throughput of one node. Programs take a row
// in turns of up to a second, so latency across programs has a long tail. TestContentionGetsThrough and
// BenchmarkHotKeys measure it.
//
// # Simpler rules that don't work
//
//   - With more attempts and no budget, the attempts still meet on different nodes, and a failing cluster gets all
//     of them.
//   - The row that a conflict names can't be the key. Only the simulator names one, and a statement with new
//     arguments always conflicts once.
//   - One turn at a time for each text serialises all rows of a table, and all transactions that begin with the
//     same SET.
//   - An advisory lock on the server costs a round trip, and not all engines have one.
package contention
