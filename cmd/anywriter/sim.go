package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/anywriter/anywriter/simnode"
)

// startPatience bounds the start of a cluster, which takes milliseconds.
const startPatience = 10 * time.Second

// farewellPatience is how long clients have to read that their node goes.
const farewellPatience = time.Second

// runSim keeps a cluster until ctx ends.
func runSim(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("sim", flag.ContinueOnError)
	nodes := flags.Int("nodes", 3, fmt.Sprintf("database nodes, 1 to %d", simnode.MaxNodes))
	port := flags.Int("port", 6432, "TCP port of node 1; the others follow; 0 takes free ports")
	eventual := flags.Bool("eventual", false, "answer commits before the other nodes' caches have them")
	postgres := flags.String("postgres", "", "URL of a PostgreSQL server that runs the SQL and stands for the storage")
	blocks := flags.Bool("sequence-blocks", false, "let each node take sequence values in blocks, out of order across nodes")
	memory := flags.Int64("statement-memory-mb", 0, "memory limit of a statement in MiB (default 1024)")
	single := flags.Bool("single-writer", false, "let node 1 write and the others be replicas, behind a cluster endpoint and a reader endpoint")
	aurora := flags.Bool("aurora", false, "like --single-writer, with nodes that answer as Aurora PostgreSQL")
	promote := flags.Duration("promote-after", 0, "how long the single writer is lost until a replica is promoted (default 5s)")
	delay := flags.Duration("endpoint-delay", 0, "how late the endpoints follow a failover (default 5s)")
	var http httpFlag
	if err := parseFlags(flags, http.define(flags, args), stderr); err != nil {
		return err
	}
	if *nodes < 1 || *nodes > simnode.MaxNodes {
		return badUsage(stderr, "--nodes is %d, allowed are 1 to %d", *nodes, simnode.MaxNodes)
	}
	if *port < 0 || *port+*nodes-1 > 65535 {
		return badUsage(stderr, "--port is %d, allowed are 0 to %d with %d nodes", *port, 65536-*nodes, *nodes)
	}
	if *memory < 0 || *memory > 1<<20 {
		return badUsage(stderr, "--statement-memory-mb is %d, allowed are 1 to 1048576", *memory)
	}
	cfg := simnode.Config{Nodes: *nodes, Port: *port, Postgres: *postgres, SequenceBlocks: *blocks, StatementMemoryBytes: *memory << 20}
	cfg.SingleWriter, cfg.Aurora, cfg.PromoteAfter, cfg.EndpointDelay = *single || *aurora, *aurora, *promote, *delay
	if err := checkSingleWriter(cfg, stderr); err != nil {
		return err
	}
	if *eventual {
		cfg.Mode = simnode.Eventual
	}
	starting, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	sim, err := simnode.Start(starting, cfg)
	if err != nil {
		return err
	}
	pageLine, stopPage := "", func() {}
	if http.on() {
		if pageLine, stopPage, err = serveSim(ctx, http, sim, stderr); err != nil {
			return errors.Join(err, sim.Close())
		}
	}
	printCluster(stdout, sim, *postgres != "")
	_, _ = fmt.Fprintln(stdout, pageLine)
	printEvents(ctx, stdout, sim)
	stopPage()
	_, _ = fmt.Fprintln(stdout, "closing the cluster")
	farewell(sim)
	return sim.Close()
}

// checkSingleWriter refuses flags of the single writer that don't fit the others.
func checkSingleWriter(cfg simnode.Config, stderr io.Writer) error {
	switch {
	case cfg.PromoteAfter < 0 || cfg.EndpointDelay < 0:
		return badUsage(stderr, "--promote-after and --endpoint-delay may not be negative")
	case !cfg.SingleWriter && cfg.PromoteAfter+cfg.EndpointDelay != 0:
		return badUsage(stderr, "--promote-after and --endpoint-delay need --single-writer or --aurora")
	case cfg.SingleWriter && cfg.Postgres != "":
		return badUsage(stderr, "--single-writer and --aurora need the simulated storage, not --postgres")
	}
	return nil
}

// farewell tells the clients of every node that it goes, as PostgreSQL does.
func farewell(sim *simnode.Sim) {
	ctx, cancel := context.WithTimeout(context.Background(), farewellPatience)
	defer cancel()
	for _, n := range sim.Nodes() {
		// A node that is not running has no clients, and one whose clients do not
		// go in time has closed their connections: either way there is nothing to do.
		_, _ = n.Drain(ctx)
	}
}

// printCluster says how to reach the nodes. The password of a PostgreSQL server isn't
// shown.
func printCluster(w io.Writer, sim *simnode.Sim, postgres bool) {
	end := "everything is lost when it ends (Ctrl-C)"
	if postgres {
		end = "it ends with Ctrl-C; the data stay on the PostgreSQL server, which asks for its users' passwords"
	}
	_, _ = fmt.Fprintf(w, "cluster of %d nodes is ready; %s\n\n", len(sim.Nodes()), end)
	dsn, err := url.Parse(sim.DSN())
	if err != nil {
		return // the simulator has made it
	}
	dsn.User = url.User(dsn.User.Username())
	_, _ = fmt.Fprintf(w, "  DSN    %s\n", dsn)
	dsn.RawQuery = ""
	if sim.Writer() != nil {
		_, _ = fmt.Fprintf(w, "  writer %s\n  reader %s\n", sim.ClusterDSN(), sim.ReaderDSN())
	}
	for _, n := range sim.Nodes() {
		dsn.Host = n.Addr()
		_, _ = fmt.Fprintf(w, "  node %d psql \"%s\"\n", n.Number(), dsn)
	}
}

// printEvents prints what happened to the cluster and what happens to it until ctx
// ends.
func printEvents(ctx context.Context, w io.Writer, sim *simnode.Sim) {
	events, stop := sim.Watch()
	defer stop()
	var printed uint64
	for _, e := range sim.Events() {
		printLine(w, "%v", e)
		printed = e.Seq
	}
	for {
		select {
		case <-ctx.Done():
			return
		case e, ok := <-events:
			if !ok {
				return
			}
			if e.Seq > printed {
				printLine(w, "%v", e)
			}
		}
	}
}
