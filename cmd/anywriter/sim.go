package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/serverversion"
	"github.com/anywriter/anywriter/simnode"
)

// startPatience bounds the start of a cluster, which takes milliseconds.
const startPatience = 10 * time.Second

// farewellPatience is how long clients have to read that their node goes.
const farewellPatience = time.Second

const simUsage = `usage: anywriter sim [flags] [-- COMMAND...]

Keeps a simulated cluster on loopback ports, or runs one command against a fresh cluster.
A command finds node 1 in DATABASE_URL and all nodes in ` + dsnVariable + `.
`

// simFlags are the command line of sim.
type simFlags struct {
	config  simnode.Config
	schema  schemaFlag
	faults  faultsFlag
	http    httpFlag
	command []string // nil without "--"
}

func parseSim(args []string, stderr io.Writer) (f simFlags, err error) {
	cfg, flags := &f.config, newFlagSet("sim", simUsage)
	args, f.command = splitCommand(args)
	port := 6432
	if f.command != nil {
		port = 0 // so that several can run at once
	}
	flags.IntVar(&cfg.Nodes, "nodes", 3, fmt.Sprintf("database nodes, 1 to %d", simnode.MaxNodes))
	flags.IntVar(&cfg.Port, "port", port, "TCP port of node 1; the others follow; 0 takes free ports, and is the default with a command")
	eventual := flags.Bool("eventual", false, "answer commits before the other nodes' caches have them")
	flags.StringVar(&cfg.Postgres, "postgres", "", "`URL` of a PostgreSQL server that runs the SQL and stands for the storage")
	flags.BoolVar(&cfg.SequenceBlocks, "sequence-blocks", false, "let each node take sequence values in blocks, out of order across nodes")
	memory := flags.Int64("statement-memory-mb", 0, "memory limit of a statement in MiB (default 1024)")
	single := flags.Bool("single-writer", false, "let node 1 write and the others be replicas, behind a cluster endpoint and a reader endpoint")
	flags.BoolVar(&cfg.Aurora, "aurora", false, "like --single-writer, with nodes that answer as Aurora PostgreSQL")
	flags.BoolVar(&cfg.DSQL, "dsql", false, "stand in for Aurora DSQL; each node is an endpoint of one cluster")
	defineServerVersion(flags, &cfg.ServerVersion)
	flags.StringVar(&cfg.Database, "database", "", databaseUsage)
	flags.DurationVar(&cfg.PromoteAfter, "promote-after", 0, "how long the single writer is lost until a replica is promoted (default 5s)")
	flags.DurationVar(&cfg.EndpointDelay, "endpoint-delay", 0, "how late the endpoints follow a failover (default 5s)")
	flags.Uint64Var(&cfg.Seed, "seed", 0, "seed of the cluster and of the schedule of --faults")
	f.schema.define(flags)
	if err := parseLeadingFlags(flags, f.http.define(flags, f.faults.define(flags, args)), stderr); err != nil {
		return f, err
	}
	cfg.StatementMemoryBytes, cfg.SingleWriter = *memory<<20, *single || cfg.Aurora
	if *eventual {
		cfg.Mode = simnode.Eventual
	}
	notOfDSQL := serverversion.CheckDSQL(cfg.ServerVersion, "--server-version", "--dsql")
	switch {
	case flags.NArg() > 0:
		return f, badUsage(stderr, "sim takes no argument %q; put -- before a command: anywriter sim [flags] -- COMMAND", flags.Arg(0))
	case cfg.Nodes < 1 || cfg.Nodes > simnode.MaxNodes:
		return f, badUsage(stderr, "--nodes must be between 1 and %d, got %d", simnode.MaxNodes, cfg.Nodes)
	case cfg.Port < 0 || cfg.Port+cfg.Nodes-1 > 65535:
		return f, badUsage(stderr, "--port must be between 0 and %d with %d nodes, got %d", 65536-cfg.Nodes, cfg.Nodes, cfg.Port)
	case *memory < 0 || *memory > 1<<20:
		return f, badUsage(stderr, "--statement-memory-mb must be between 1 and 1048576, got %d", *memory)
	case f.command != nil && len(f.command) == 0:
		return f, badUsage(stderr, "a command must follow --")
	case cfg.ServerVersion != 0 && cfg.Postgres != "":
		return f, badUsage(stderr, "--server-version can't be used with --postgres: that server has its own version")
	case cfg.DSQL && notOfDSQL != nil:
		return f, badUsage(stderr, "%v", notOfDSQL)
	case cfg.Database != "" && cfg.Postgres != "":
		return f, badUsage(stderr, "--database can't be used with --postgres: name the database in that URL")
	case cfg.DSQL && cfg.Database != "" && cfg.Database != "postgres":
		return f, badUsage(stderr, "--dsql can't be used with --database: its only database is postgres")
	case cfg.DSQL && (cfg.Postgres != "" || cfg.SingleWriter || *eventual || cfg.SequenceBlocks):
		return f, badUsage(stderr, "--dsql can't be used with --postgres, --single-writer, --aurora, --eventual or --sequence-blocks")
	}
	return f, errors.Join(f.faults.resolve(*cfg, stderr), checkSingleWriter(*cfg, stderr))
}

// runSim keeps a cluster until ctx ends, or until the command ends if there is one. The command
// writes to stdout and rawStderr.
func runSim(ctx context.Context, args []string, stdout, stderr, rawStderr io.Writer) (err error) {
	f, err := parseSim(args, stderr)
	if err != nil {
		return err
	}
	roots, err := writeRootFile(f.config.DSQL)
	if err != nil {
		return err
	}
	defer roots.remove()
	starting, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	sim, err := simnode.Start(starting, f.config)
	if err != nil {
		return err
	}
	defer func() {
		farewell(sim)
		err = errors.Join(err, sim.Close())
	}()
	if err := buildSchema(ctx, f.schema, sim, roots, stderr); err != nil {
		return err
	}
	// A command may survive Ctrl-C, as psql does, and its cluster must then go on.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	pageLine, stopPage := "", func() {}
	if f.http.on() {
		if pageLine, stopPage, err = serveSim(running, f.http, sim, stderr); err != nil {
			return err
		}
	}
	defer stopPage()
	var joined sync.WaitGroup
	defer joined.Wait()
	defer stop()
	joined.Go(func() { f.faults.play(running, sim, f.config.Seed) }) // ends with stop
	if f.command == nil {
		printCluster(stdout, sim, f.config.Postgres != "", roots)
		_, _ = fmt.Fprintln(stdout, pageLine)
		printEvents(ctx, stdout, sim)
		_, _ = fmt.Fprintln(stdout, "closing the cluster")
		return nil
	}
	_, _ = io.WriteString(stderr, pageLine)
	if f.faults.kinds != nil {
		joined.Go(func() { printEvents(running, stderr, sim) }) // ends with stop
	}
	env := append(child.Environment(os.Environ(), roots.verified(plainURL(sim))), dsnVariable+"="+roots.verified(sim.DSN()))
	status, err := child.Attach(ctx, f.command, env, stdout, rawStderr)
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "anywriter:", err)
	}
	return exitStatus(status)
}

// buildSchema runs --init and --setup. No process of --setup outlives it.
func buildSchema(ctx context.Context, schema schemaFlag, sim *simnode.Sim, roots rootFile, stderr io.Writer) error {
	ctx, stop := signal.NotifyContext(ctx, child.Signals()...)
	defer stop()
	p, server := &processes{roots: roots}, plainURL(sim)
	defer p.family.Close()
	watch := schema.newWatch(func(f migrationwatch.Finding) { printLine(stderr, "anywriter: %s", withRemedy(f)) })
	friend.Of(sim).WatchMigrations(sim, watch)
	inSummary := new(missingfeature.Log)
	friend.Of(sim).LogMissingFeatures(sim, inSummary)
	afterInit := sync.OnceFunc(func() { printMissingFeatures(stderr, sim, inSummary.Features()) })
	defer afterInit()
	err := schema.build(ctx, roots.verified(server), watch, stderr, func(line string) error {
		afterInit()
		return p.runSetup(ctx, server, line)
	})
	if ctx.Err() != nil {
		return errors.New("interrupted before the cluster was ready")
	}
	return err
}

// printMissingFeatures prints a line from now on, when an exception handler first catches the error for a feature
// that the simulator lacks. It omits the known features.
func printMissingFeatures(w io.Writer, sim *simnode.Sim, known []string) {
	found := func(feature string) { printLine(w, "anywriter: %s", missingfeature.Warning(feature)) }
	friend.Of(sim).LogMissingFeatures(sim, &missingfeature.Log{Known: known, Found: found})
}

// plainURL returns a URL with one host that takes writes: the cluster endpoint, or node 1.
func plainURL(sim *simnode.Sim) string {
	if sim.Writer() != nil {
		return sim.ClusterDSN()
	}
	dsn, err := url.Parse(sim.DSN())
	if err != nil {
		return sim.DSN() // the simulator has made it
	}
	dsn.Host = sim.Nodes()[0].Addr()
	return dsn.String()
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
func printCluster(w io.Writer, sim *simnode.Sim, postgres bool, roots rootFile) {
	end := "everything is lost when it ends (Ctrl-C)"
	if postgres {
		end = "it ends with Ctrl-C; the data stay on the PostgreSQL server, which asks for its users' passwords"
	}
	_, _ = fmt.Fprintf(w, "cluster of %d nodes is ready; %s\n\n", len(sim.Nodes()), end)
	dsn, err := url.Parse(roots.verified(sim.DSN()))
	if err != nil {
		return // the simulator has made it
	}
	if postgres {
		dsn.User = url.User(dsn.User.Username())
	}
	_, _ = fmt.Fprintf(w, "  DSN    %s\n", dsn)
	if sim.Writer() != nil {
		_, _ = fmt.Fprintf(w, "  writer %s\n  reader %s\n", sim.ClusterDSN(), sim.ReaderDSN())
	}
	for _, n := range sim.Nodes() {
		dsn.Host = n.Addr()
		_, _ = fmt.Fprintf(w, "  URL %-2d %s\n", n.Number(), dsn)
	}
	if roots == "" {
		dsn.RawQuery = ""
	} else {
		_, _ = fmt.Fprintf(w, "  CA     %s\n", roots)
	}
	_, _ = fmt.Fprintln(w)
	for _, n := range sim.Nodes() {
		dsn.Host = n.Addr()
		_, _ = fmt.Fprintf(w, "  node %d psql \"%s\"\n", n.Number(), dsn)
	}
}

// printEvents prints what happened to the cluster and what happens to it until ctx
// ends. It leaves out the phases of a node's start, which concern only the protocol.
func printEvents(ctx context.Context, w io.Writer, sim *simnode.Sim) {
	show := func(e simnode.Event) {
		if e.Kind != "phase" {
			printLine(w, "%v", e)
		}
	}
	events, stop := sim.Watch()
	defer stop()
	var printed uint64
	for _, e := range sim.Events() {
		show(e)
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
				show(e)
			}
		}
	}
}
