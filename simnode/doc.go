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
