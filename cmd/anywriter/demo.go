package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/page"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/verify"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// The load of the demo: enough to see every node work, little enough that two
// cores serve clients, driver, nodes and storage without falling behind.
const (
	demoClients  = 12
	demoRate     = 25 // operations per second and client
	demoAccounts = 40
	settleTime   = 20 * time.Second // for the caches to become equal after the run
	demoPatience = 10 * time.Second // of one operation
)

// The SQLSTATE of a storage without a write quorum, and how often the bank then tries again.
const (
	noQuorum    = "53000"
	quorumPause = 50 * time.Millisecond
)

// shortestDemo leaves each fault 0.9 s, longer than a frozen node takes to be
// found.
const shortestDemo = 5 * time.Second

// followMembers makes the driver notice soon that a node was added or removed.
const followMembers = "&discover=sql&discover_interval=500ms"

// usualBalancer names the default, because on a seeded cluster the driver would pick nodes by the seed.
const usualBalancer = "&balancer=p2c"

// demoFaults are the kinds of fault that a run must show. The groups are played side by side.
func demoFaults() [][]simnode.FaultKind {
	return [][]simnode.FaultKind{
		{simnode.FaultKill, simnode.FaultFreeze, simnode.FaultPartition}, simnode.StorageFaults(), {simnode.FaultAddNode},
	}
}

const demoUsage = `usage: anywriter demo [flags]

Runs a bank on a simulated cluster while its nodes are killed, frozen and
partitioned. The exit status is 0 only if nothing was lost.
`

// demoFlags are the command line of demo.
type demoFlags struct {
	nodes    int
	seed     uint64
	duration time.Duration
	plain    bool
	http     httpFlag
	sabotage simnode.Sabotage
	compare  compareFlags
}

func parseDemo(args []string, stderr io.Writer) (demoFlags, error) {
	var f demoFlags
	var sabotage string
	flags := newFlagSet("demo", demoUsage)
	flags.IntVar(&f.nodes, "nodes", 3, fmt.Sprintf("database nodes, 3 to %d", simnode.MaxNodes))
	flags.Uint64Var(&f.seed, "seed", 1, "seed of the transfers and of the faults")
	flags.DurationVar(&f.duration, "duration", 30*time.Second, "how long the bank works, "+shortestDemo.String()+" or more")
	flags.BoolVar(&f.plain, "plain", false, "print lines instead of redrawing the screen, also on a terminal")
	flags.StringVar(&sabotage, "sabotage", "", "break the cluster on purpose: lost-write, double-apply or stale-cache")
	f.compare.define(flags)
	if err := parseFlags(flags, f.http.define(flags, args), stderr); err != nil {
		return f, err
	}
	if err := f.compare.check(flags, stderr); err != nil {
		return f, err
	}
	var err error
	switch f.sabotage, err = simnode.ParseSabotage(sabotage); {
	case err != nil:
		return f, badUsage(stderr, "unknown --sabotage %q: want lost-write, double-apply or stale-cache", sabotage)
	case f.nodes < 3 || f.nodes > simnode.MaxNodes:
		return f, badUsage(stderr, "--nodes must be between 3 and %d, got %d: a majority must be left when one node dies", simnode.MaxNodes, f.nodes)
	case f.duration < shortestDemo:
		return f, badUsage(stderr, "--duration is %v, but must be at least %v, because each fault needs its time", f.duration, shortestDemo)
	}
	return f, nil
}

// replay is the command that repeats the run.
func (f demoFlags) replay() string {
	line := fmt.Sprintf("go run ./cmd/anywriter demo --nodes %d --seed %d --duration %v", f.nodes, f.seed, f.duration)
	if f.sabotage != simnode.NoSabotage {
		line += " --sabotage " + f.sabotage.String()
	}
	return line
}

// demo is one run.
type demo struct {
	flags     demoFlags
	sim       *simnode.Sim
	db        *sql.DB
	cluster   *cluster.Cluster
	bank      *workload.Bank
	schedules []*simnode.Schedule
	refused   atomic.Int64 // transfers that met a storage without a quorum
	view      view
	page      string // the address of --http, or ""
}

// runDemo runs the bank and prints the verdict.
func runDemo(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags, err := parseDemo(args, stderr)
	if err != nil {
		return err
	}
	if flags.compare.on {
		return runCompare(ctx, flags, stdout, stderr)
	}
	d := &demo{flags: flags, view: newView(stdout, flags.plain)}
	defer d.close()
	verdict, err := d.run(ctx, stdout, stderr)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return err
	}
	_, _ = io.WriteString(stdout, verdict.String())
	if !verdict.Clean() {
		return errVerdict
	}
	return nil
}

// errInterrupted is the error of a run that was interrupted before its verdict.
var errInterrupted = errors.New("interrupted, so there is no verdict")

// run is the demo up to its verdict.
func (d *demo) run(ctx context.Context, stdout, stderr io.Writer) (*verdict, error) {
	if err := d.open(ctx); err != nil {
		return nil, err
	}
	if err := d.work(ctx, stdout, stderr); err != nil {
		return nil, err
	}
	return d.judge(ctx)
}

// open starts the cluster and prepares the bank through the driver.
func (d *demo) open(ctx context.Context) error {
	starting, cancel := context.WithTimeout(ctx, startPatience)
	defer cancel()
	var err error
	d.sim, err = simnode.Start(starting, simnode.Config{Nodes: d.flags.nodes, Seed: d.flags.seed, Sabotage: d.flags.sabotage})
	if err != nil {
		return err
	}
	cfg, err := driver.ParseConfig(d.sim.DSN() + followMembers + usualBalancer)
	if err != nil {
		return err
	}
	cfg.Seed = d.flags.seed + 1 // 0 would draw one
	// A machine that stands still for more than the defaults' second breaks no promise.
	cfg.Settings.AcquireTimeout = demoPatience
	d.db = sql.OpenDB(driver.NewConnector(cfg))
	if err := d.db.PingContext(starting); err != nil {
		return err
	}
	if d.cluster, err = driver.FromDB(d.db); err != nil {
		return err
	}
	d.bank, err = workload.NewBank(workload.BankConfig{
		DB: d.db, Seed: d.flags.seed, Clients: demoClients, Rate: demoRate, Duration: d.flags.duration,
		Timeout: demoPatience, Tx: d.runTx, Replay: d.flags.replay(),
		Accounts: demoAccounts,
	})
	if err != nil {
		return err
	}
	for _, kinds := range demoFaults() {
		schedule, err := simnode.NewSchedule(d.sim, simnode.Plan(d.flags.duration, d.flags.nodes, d.flags.seed, kinds...))
		if err != nil {
			return err
		}
		d.schedules = append(d.schedules, schedule)
	}
	return d.bank.Setup(starting)
}

// faults returns those of all schedules in the order of their times.
func (d *demo) faults() (all []simnode.Fault) {
	for _, schedule := range d.schedules {
		all = append(all, schedule.Faults()...)
	}
	slices.SortStableFunc(all, func(a, b simnode.Fault) int { return cmp.Compare(a.From, b.From) })
	return all
}

// runTx is driver.RunTx for a bank that waits while the storage has no quorum: such a transfer is
// refused as not committed, and no other node could do better.
func (d *demo) runTx(ctx context.Context, db *sql.DB, opts *sql.TxOptions, fn func(ctx context.Context, tx *sql.Tx) error) error {
	for first := true; ; first = false {
		err := verify.RunTx(ctx, db, opts, fn)
		if server, ok := errors.AsType[*pgconn.PgError](err); !ok || server.Code != noQuorum || driver.OutcomeOf(err) != driver.DefinitelyAborted {
			return err
		}
		if first {
			d.refused.Add(1)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(quorumPause):
		}
	}
}

// work runs the bank and the faults side by side and shows how it goes.
func (d *demo) work(ctx context.Context, stdout, stderr io.Writer) error {
	if d.flags.http.on() {
		server, err := d.flags.http.serve(page.Simulated("demo", d.sim, d.cluster), stderr)
		if err != nil {
			return err
		}
		defer server.Close() // ends the page's faults before the verdict
		d.page = server.URL()
		_, _ = io.WriteString(stdout, pageLine(server))
	}
	working, cancel := context.WithCancel(ctx)
	defer cancel()
	var joined sync.WaitGroup
	for _, schedule := range d.schedules {
		joined.Go(func() { schedule.Play(working) }) // ends with its last fault, or with working
	}
	watching, stopWatching := context.WithCancel(working)
	// Ends when the bank has ended.
	joined.Go(func() { d.watch(watching) })
	err := d.bank.Run(working)
	stopWatching()
	if ctx.Err() != nil {
		cancel() // what is left of the schedule
	}
	joined.Wait()
	return err
}

// watch draws the state of the run a few times a second.
func (d *demo) watch(ctx context.Context) {
	ticker := time.NewTicker(d.view.interval())
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			d.view.draw(d.frame())
			return
		case <-ticker.C:
			d.view.draw(d.frame())
		}
	}
}

// frame gathers what one drawing shows.
func (d *demo) frame() frame {
	known := d.cluster.Stats().Nodes
	f := frame{
		flags: d.flags, stats: d.bank.Stats(), faults: d.faults(),
		log: d.sim.LogLength(), page: d.page, head: d.sim.Head(),
	}
	for _, n := range d.sim.Nodes() {
		if i := slices.IndexFunc(known, func(k cluster.NodeStats) bool { return k.Addr == n.Addr() }); i >= 0 {
			f.nodes = append(f.nodes, shownNode{n.Number(), n.Status(), known[i]})
		}
	}
	return f
}

func (d *demo) close() {
	if d.db != nil {
		_ = d.db.Close()
	}
	if d.sim != nil {
		_ = d.sim.Close()
	}
}

// terminalSize tells whether w is a terminal, and its size now.
func terminalSize(w io.Writer) (columns, rows int, ok bool) {
	file, ok := w.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		return 0, 0, false
	}
	columns, rows, err := term.GetSize(int(file.Fd()))
	return columns, rows, err == nil
}
