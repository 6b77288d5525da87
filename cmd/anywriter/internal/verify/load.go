package verify

import (
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// Four workloads of 2 clients with 15 operations a second make 120 in all. That is small for any
// server, and a default run still has about 1,000 writes.
const (
	clientsPerWorkload = 2
	clientRate         = 15
)

// progressInterval is short enough to show that a run is alive.
const progressInterval = 2 * time.Second

// checkedWorkload is what sqltest's workloads have in common.
type checkedWorkload interface {
	Tables() []workload.Table
	Setup(context.Context) error
	Run(context.Context) error
	Check(context.Context) (*check.Verdict, error)
	Teardown(context.Context) error
	History() []history.Op
	Stats() workload.Stats
}

// namedWorkload is a workload of a run.
type namedWorkload struct {
	checkedWorkload
	name string
	// skipped is set once the server has refused a statement that the workload needs.
	skipped bool
}

// The names of the workloads. Only the bank shows whether transactions are atomic.
const (
	bankWorkload      = "bank"
	counterWorkload   = "counter"
	registersWorkload = "registers"
	idsWorkload       = "ids"
)

// load is the pool under test with its workloads. It has the user's keys, except that its fence
// table is in the run's schema. The driver doesn't gather the workloads' writes; see package spread.
type load struct {
	db        *sql.DB
	cutter    cutter
	workloads []*namedWorkload

	mu         sync.Mutex
	operations map[string]int // by node
	fence      Fence
	nodeFailed bool
}

// withOwnFence returns a configuration whose fence table is in the run's schema. table is the zero
// value unless commit_fence may use a table.
func withOwnFence(config cluster.Config, schema string) (_ cluster.Config, table fence.Table) {
	if mode := config.Settings.CommitFence; mode == "table" || mode == "auto" {
		table = fence.Table{Schema: schema, Name: "fence"}
		config.Settings.FenceTable = table.String()
	}
	return config, table
}

// newLoad checks the configuration, and prepares a pool that connects at its first use. The
// workloads create and read their tables through control.
func newLoad(ctx context.Context, c Config, schema string, control *sql.DB) (*load, error) {
	config, _ := withOwnFence(c.Cluster, schema)
	checked, err := cluster.Open(ctx, config)
	if err != nil {
		return nil, err
	}
	checked.Close()
	l := &load{operations: map[string]int{}, fence: Fence{Mode: config.Settings.CommitFence}}
	l.cutter.autocommitPrefix = "insert into " + schema + ".ids "
	config.Nodes = slices.Clone(config.Nodes)
	for i := range config.Nodes {
		config.Nodes[i].Conn = config.Nodes[i].Conn.Copy()
		l.cutter.install(config.Nodes[i].Conn)
	}
	config.Events = cluster.EventListener{Picked: l.countPick, Resolved: l.countResolution, StateChanged: l.recordState}
	l.db = sql.OpenDB(driver.NewConnector(config))
	in := func(table string, isolation sql.IsolationLevel) workload.Config {
		return workload.Config{
			DB: l.db, Control: control, Table: schema + "." + table, Clients: clientsPerWorkload, Rate: clientRate,
			Duration: c.Duration, Timeout: c.stepTimeout(), Isolation: isolation, Tx: RunTx, KeepTables: schema == keptSchema,
		}
	}
	// At READ COMMITTED the bank would lock rows, which keeps work on one node of some engines.
	bank, bankErr := workload.NewBank(workload.BankConfig{Config: in(bankWorkload, sql.LevelRepeatableRead)})
	counter, counterErr := workload.NewCounter(in(counterWorkload, sql.LevelDefault))
	registers, registersErr := workload.NewRegisters(in(registersWorkload, sql.LevelDefault))
	ids, idsErr := workload.NewUniqueIDs(in(idsWorkload, sql.LevelDefault), true)
	l.workloads = []*namedWorkload{
		{checkedWorkload: bank, name: bankWorkload},
		{checkedWorkload: counter, name: counterWorkload},
		{checkedWorkload: registers, name: registersWorkload},
		{checkedWorkload: ids, name: idsWorkload},
	}
	return l, errors.Join(bankErr, counterErr, registersErr, idsErr)
}

// active returns the workloads that aren't skipped.
func (l *load) active() []*namedWorkload {
	return slices.DeleteFunc(slices.Clone(l.workloads), func(w *namedWorkload) bool { return w.skipped })
}

// RunTx is driver.RunTx as a [workload.TxFunc].
func RunTx(ctx context.Context, db *sql.DB, opts *sql.TxOptions, fn func(ctx context.Context, tx *sql.Tx) error) error {
	var options driver.TxOptions
	if opts != nil {
		options.TxOptions = *opts
	}
	return driver.RunTx(ctx, db, &options, fn)
}

func (l *load) countPick(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.operations[node]++
}

func (l *load) countResolution(_ string, outcome cluster.Outcome, _ time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if outcome == cluster.CommitSent {
		l.fence.Unresolved++
	} else {
		l.fence.Resolved++
	}
}

func (l *load) recordState(_ string, to health.State, _ health.Reason) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodeFailed = l.nodeFailed || to == health.Down
}

// run returns when all workloads have ended, and calls progress meanwhile.
func (l *load) run(ctx context.Context, progress func(total workload.Stats)) {
	running, done := context.WithCancel(ctx)
	var clients, watcher sync.WaitGroup
	watcher.Go(func() { // ends with the clients
		for ticks := time.Tick(progressInterval); ; {
			select {
			case <-running.Done():
				return
			case <-ticks:
				progress(l.total())
			}
		}
	})
	for _, w := range l.active() {
		clients.Go(func() { _ = w.Run(ctx) }) // ends with the duration or with ctx, whose error it returns
	}
	clients.Wait()
	done()
	watcher.Wait()
}

// total returns the elapsed time and the number of operations of all workloads.
func (l *load) total() (total workload.Stats) {
	for _, w := range l.active() {
		s := w.Stats()
		total.Elapsed, total.Ops, total.OK = max(total.Elapsed, s.Elapsed), total.Ops+s.Ops, total.OK+s.OK
	}
	return total
}

// addFacts adds what the clients were told.
func (l *load) addFacts(f *facts) {
	for _, w := range l.active() {
		f.histories = append(f.histories, w.History())
		lacksTable := func(op history.Op) bool { return !op.Kind.IsRead() && isUndefined(op.Err) }
		// A worker of Citus lacks them by design, and takes over while its coordinator is down.
		if f.causal && !f.citus.coordinatorOnly && slices.ContainsFunc(w.History(), lacksTable) {
			f.violate(visible, "a write has reached a server that lacks the tables")
		}
	}
	f.cuts = Cuts{Total: int(l.cutter.cuts.Load()), Commits: int(l.cutter.commitCuts.Load())}
	l.mu.Lock()
	defer l.mu.Unlock()
	f.operations, f.fence, f.nodeFailed = maps.Clone(l.operations), l.fence, l.nodeFailed
}
