// Package simnode runs a simulated multi-writer PostgreSQL cluster inside your process. Its nodes
// commit by quorum to shared storage. Call [Start], connect any PostgreSQL client to [Sim.DSN], and
// inject faults:
//
//	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 3})
//	if err != nil {
//		log.Fatal(err)
//	}
//	defer sim.Close()
//	undo := sim.Node(2).Freeze()
//	defer undo()
//
// In a Go test, [github.com/anywriter/anywriter/simnode/simtest.New] is simpler: it
// starts a cluster with your schema and stops it with the test.
//
// The nodes listen on loopback TCP ports and in memory. By default every node takes writes. A commit
// needs the votes of a majority of the nodes, and is durable once four of six storage nodes have it.
// A conflict is SQLSTATE 40001. Without a majority, the nodes still answer reads.
//
// Each fault is one call that returns an [Undo]. See the methods of [Node] and [Sim], such as
// [Node.Kill], [Node.Freeze] and [Sim.Fail].
//
// The simulator is a test tool and not a database. It keeps its data in memory and trusts every
// client by default, so keep it on the loopback interface.
package simnode

// How a cluster starts from an Image
//
// A database for each test, and each run of an exploration, needs a cluster that begins with a schema and its rows.
// That happens thousands of times in a process, and in different bubbles of testing/synctest. So an image holds no
// channel, timer or goroutine. It has the same rows twice, and neither copy ever changes:
//
//   - A checkpoint, folded from the log of the leading head, without the records about nodes and undecided
//     transactions. Every copy of the new cluster's log begins with it, at its LSN. So the storage needs no notion
//     of an image: a deleted row of the image is an ordinary delete, and later checkpoints share the pages that no
//     commit has touched.
//   - A cache that has loaded this checkpoint. Each life of a node begins with a fork of its B-trees, and fetches
//     only the log after it. The first write to a row replaces the row's entry, in all indexes, by one of the
//     node's own whose oldest version is the shared one. So a reader's entry may lack versions that are applied
//     after its lookup, and code that judges a row at the newest LSN takes that LSN first.
//
// What lies beside the log is copied: the positions of sequences, and the counters of transaction IDs and hidden
// row keys. The cache of parsed texts is shared, since it depends on no schema. A table's compiled checks are not.
//
// A start costs time for each table and sequence, and none for a row. Taking an image costs time and memory for
// each row. Once the log has been cut, a node that starts gets a whole checkpoint, as in any cluster. The other
// ways cost more:
//
//   - Running the migrations for each cluster costs their SQL.
//   - CREATE DATABASE … TEMPLATE in one cluster copies every row through the log, and the tests share their faults.
//   - If each node loads a checkpoint, each builds every index.
//   - Reading through to a frozen store gives every lookup and scan a third layer, also in clusters without an
//     image.
