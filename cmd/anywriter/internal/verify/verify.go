package verify

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/replication"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// Config describes a run. All fields are required.
type Config struct {
	// Cluster is the result of cluster.ParseConfig.
	Cluster cluster.Config
	// Duration is how long the workloads run.
	Duration time.Duration
	// Timeout limits the wait for a node's response to a read.
	Timeout time.Duration
	// Progress gets a line for each step, one call at a time.
	Progress func(format string, args ...any)
}

// stepTimeout limits a write with its retries, which may have to outlast the failure of a node.
func (c Config) stepTimeout() time.Duration { return 2 * c.Timeout }

var (
	// errBroken ends a run early: further writes could harm a cluster that isn't what it was declared to be.
	errBroken      = errors.New("a promise is broken")
	errNoWriter    = errors.New("no node takes writes")
	errInterrupted = errors.New("the run was interrupted")
)

// verifier is one run.
type verifier struct {
	Config
	// control creates, reads and drops the tables. It has no fence, and its connections aren't cut.
	control *sql.DB
	cluster *cluster.Cluster // control's
	load    *load
	markers markers
	facts   facts
}

// Run checks a cluster. It returns an error only for an invalid configuration. If ctx ends, Run
// still drops its schema, and reports that it couldn't judge.
func Run(ctx context.Context, c Config) (Report, error) {
	v, err := open(ctx, c)
	if err != nil {
		return Report{}, err
	}
	defer v.control.Close()
	err = v.check(ctx)
	if ctx.Err() != nil {
		err = errInterrupted
	}
	if !errors.Is(err, errBroken) {
		v.facts.err = err
	}
	v.load.addFacts(&v.facts)
	_ = v.load.db.Close() // an open transaction would block DROP TABLE
	v.facts.nodes = status.Of(v.cluster.Stats(), time.Time{}).Nodes
	if v.facts.holdsKeptSchema {
		v.Progress("Deleting the rows in the schema %s.", keptSchema)
		v.facts.emptyErr = v.emptyKeptSchema(context.WithoutCancel(ctx))
	}
	if v.facts.schemaLeft {
		v.Progress("Dropping the schema %s.", v.facts.schema)
		v.facts.dropErr = v.drop(context.WithoutCancel(ctx))
	}
	return judge(&v.facts), nil
}

func open(ctx context.Context, c Config) (*verifier, error) {
	schema := "anywriter_verify_" + strings.ToLower(rand.Text()[:12])
	connector := driver.NewConnector(controlConfig(c))
	v := &verifier{Config: c, control: sql.OpenDB(connector)}
	v.facts = facts{schema: schema, reached: map[string]bool{}, compared: map[string]bool{}, violations: map[string][]string{}}
	v.facts.skipped = map[string]string{}
	v.facts.races.keysSpread = c.Cluster.Settings.Balancer != "" || c.Cluster.Settings.MaxWriters > 1
	v.markers = markers{db: v.control, table: markersIn(schema).Name, timeout: c.Timeout, facts: &v.facts}
	var err error
	if v.load, err = newLoad(ctx, c, schema, v.control); err == nil {
		v.cluster, err = connector.Cluster()
	}
	if err != nil {
		_ = v.control.Close()
		return nil, err
	}
	return v, nil
}

// controlConfig is the configuration of a pool whose statements all name their nodes.
func controlConfig(c Config) cluster.Config {
	config := c.Cluster
	config.Settings.CommitFence = "off"
	config.Settings.Errors = "wrapped"  // an unwrapped error has no outcome
	config.Settings.MaxConnsPerNode = 2 // for insertTwice
	config.Settings.AcquireTimeout = c.stepTimeout()
	config.Settings.MinIdle = 1 // an unused pool would stop probing
	return config
}

// check collects the facts. Its error says why it has stopped early.
func (v *verifier) check(ctx context.Context) error {
	v.Progress("Connecting.")
	writer, err := v.connect(ctx)
	if err != nil {
		return err
	}
	primaries, err := v.checkReplication(ctx)
	if err != nil {
		return err
	}
	if err := v.provideSchema(ctx, writer, primaries); err != nil {
		return err
	}
	v.Progress("Reading each node's writes on the others.")
	if err := v.checkNodes(ctx); err != nil {
		return err
	}
	if err := v.setUp(ctx, writer); err != nil {
		return err
	}
	v.Progress("Racing transactions, which run where your keys send them.")
	if err := v.checkRaces(ctx); err != nil {
		return err
	}
	v.Progress("Running the workloads for %v, with cut connections. You may kill nodes now.", v.Duration)
	v.markers.mayLag = true
	v.load.run(ctx, v.showLoad)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, w := range v.load.active() {
		if refusal := refusalIn(w.History()); refusal != nil {
			v.skipWorkload(w, refusal)
		}
	}
	v.Progress("Comparing the outcomes with each node's rows.")
	return v.retry(ctx, v.compare)
}

// connect waits until each node has responded or failed, and returns a node that takes writes.
func (v *verifier) connect(ctx context.Context) (writer string, err error) {
	ctx, cancel := context.WithTimeout(ctx, v.Timeout)
	defer cancel()
	err = v.control.PingContext(ctx)
	_ = v.cluster.WaitDiscovery(ctx) // Stats has its error
	pending := func(n cluster.NodeStats) bool { return n.Err == nil && n.SameAs == "" && !inUse(n) }
	for slices.ContainsFunc(v.cluster.Stats().Nodes, pending) && ctx.Err() == nil {
		pause(ctx)
	}
	if err != nil {
		return "", err
	}
	stats := v.cluster.Stats()
	if stats.Discovery.Error != "" {
		return "", fmt.Errorf("the nodes can't be discovered: %s", stats.Discovery.Error)
	}
	nodes := coordinatorFirst(stats.Nodes)
	if i := slices.IndexFunc(nodes, status.WriterInUse); i >= 0 {
		v.facts.profile, _ = engine.ByName(nodes[i].Engine)
		v.facts.citus.coordinatorOnly = nodes[i].Coordinator
		return nodes[i].Addr, nil
	}
	return "", errNoWriter
}

// checkReplication fails if commits wait or tables don't replicate. A verdict on the run's own tables
// would hide that.
func (v *verifier) checkReplication(ctx context.Context) (replication.Catalogs, error) {
	observer := status.Attach(v.cluster, v.Cluster.Settings)
	commits := observer.CheckCommits(ctx, v.Timeout).Certain()
	primaries, tables := observer.CheckTables(ctx, v.Timeout)
	for _, warning := range append(commits.Warnings, tables.Warnings...) {
		v.facts.warnings = append(v.facts.warnings, warning.String())
		v.Progress("Warning: %s", warning)
	}
	var errs []error
	for _, problem := range append(commits.Problems, tables.Problems...) {
		errs = append(errs, errors.New(problem.String()))
	}
	return primaries, errors.Join(errs...)
}

// provideSchema creates the run's schema, or takes keptSchema where logical replication needs that.
func (v *verifier) provideSchema(ctx context.Context, writer string, primaries replication.Catalogs) error {
	if !slices.ContainsFunc(primaries, func(c replication.Catalog) bool { return isProvider(primaries, c) }) {
		return v.createSchema(ctx, writer)
	}
	switch ready, err := v.hasKeptSchema(ctx); {
	case hasCode(err, sqlstate.InsufficientPrivilege):
		return v.askForGrants(ctx, writer, primaries)
	case err != nil:
		return err
	case ready:
		return v.takeKeptSchema(ctx, writer)
	case slices.ContainsFunc(primaries, mayCopyDDL):
		if err := v.createSchema(ctx, writer); !errors.Is(err, errAbsent) {
			return err
		}
	}
	return v.askForKeptSchema(ctx, writer, primaries)
}

// inUse reports whether the driver would send a read to a node if that were named.
func inUse(n cluster.NodeStats) bool {
	return status.Usable(n) && n.SameAs == "" && (n.Role == cluster.RoleWriter || n.Role == cluster.RoleReadOnly)
}

// liveNodes returns the run's nodes that are in use now, and those among them that take writes.
func (v *verifier) liveNodes() (nodes, writers []string) {
	for _, n := range coordinatorFirst(v.cluster.Stats().Nodes) {
		if !inUse(n) || v.facts.citus.leavesOut(n) {
			continue
		}
		nodes = append(nodes, n.Addr)
		if n.Role == cluster.RoleWriter {
			writers = append(writers, n.Addr)
		}
	}
	return nodes, writers
}

// retry calls a step with the live nodes until it succeeds, finds a broken promise, or stepTimeout
// is over. A step that writes must use new keys each time, or be idempotent.
func (v *verifier) retry(ctx context.Context, step func(ctx context.Context, writers, nodes []string) error) error {
	for deadline := time.Now().Add(v.stepTimeout()); ; pause(ctx) {
		err := errNoWriter
		if nodes, writers := v.liveNodes(); len(writers) > 0 {
			err = step(ctx, writers, nodes)
		}
		if err == nil || errors.Is(err, errBroken) || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
}

// pause waits between two polls, for a time that is too short for a person to notice.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(50 * time.Millisecond):
	}
}

// createSchema creates the schema and the markers' table, and waits until all nodes have that. No
// row is written before, because a row without a table stops logical replication.
func (v *verifier) createSchema(ctx context.Context, writer string) error {
	v.Progress("Creating the schema %s.", v.facts.schema)
	token := new(driver.Token)
	// An interruption must not leave it unknown whether there is a schema to drop.
	err := v.markers.exec(context.WithoutCancel(ctx), writer, token, "create schema "+v.facts.schema)
	v.facts.schemaLeft = !driver.OutcomeOf(err).SafeToRepeat()
	if err == nil {
		err = v.markers.exec(ctx, writer, token, markersIn(v.facts.schema).Create())
	}
	if hasCode(err, sqlstate.InsufficientPrivilege) {
		return fmt.Errorf("the role needs the privilege CREATE on the database, to create a schema: %w", err)
	}
	if err != nil {
		return fmt.Errorf("creating the schema: %w", err)
	}
	if err := v.examineWorkers(ctx); err != nil {
		return err
	}
	nodes, _ := v.liveNodes()
	return v.markers.readEverywhere(ctx, writer, nodes, 0, token)
}

// Each writer's rows are read on the other nodes 20 times, or as often as a second allows. At least
// three keys are contested, in case a stalled machine keeps two transactions from overlapping.
const (
	exchangeRounds   = 20
	exchangeDuration = time.Second
	minContestedKeys = 3
)

// checkNodes checks whether the nodes act as one database.
func (v *verifier) checkNodes(ctx context.Context) error {
	if err := v.checkFreshReads(ctx); err != nil {
		return err
	}
	for round, began := 0, time.Now(); round < exchangeRounds && time.Since(began) < exchangeDuration; round++ {
		if err := v.retry(ctx, v.markers.exchange); err != nil {
			return err
		}
	}
	_, writers := v.liveNodes()
	// One address of a quorum's cluster may lead to several writers.
	v.facts.severalWriters = len(writers) > 1 || slices.ContainsFunc(v.cluster.Stats().Nodes, func(n cluster.NodeStats) bool {
		profile, _ := engine.ByName(n.Engine)
		return profile.Quorum
	})
	if !v.facts.causal || !v.facts.severalWriters {
		return nil
	}
	for i := range max(minContestedKeys, len(writers)) {
		err := v.retry(ctx, func(ctx context.Context, writers, _ []string) error {
			return v.markers.insertTwice(ctx, [2]string{writers[i%len(writers)], writers[(i+1)%len(writers)]})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// setUp creates the other tables on one node, waits until all nodes have them, and opens the load's pool.
func (v *verifier) setUp(ctx context.Context, writer string) error {
	if !v.facts.holdsKeptSchema {
		if err := v.setUpFence(ctx, writer); err != nil {
			return err
		}
		if err := v.createChildren(ctx, writer); err != nil {
			return err
		}
	}
	for _, w := range v.load.workloads {
		refusal, err := v.prepare(ctx, writer, w.Setup)
		if err != nil {
			return err
		}
		if refusal != nil {
			v.skipWorkload(w, refusal)
		}
	}
	if err := v.retry(ctx, v.markers.exchange); err != nil {
		return err
	}
	return v.onNode(ctx, "", v.load.db.PingContext)
}

// onNode calls f with a context that has the step timeout and chooses a node, or any if node is "".
func (v *verifier) onNode(ctx context.Context, node string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(driver.WithNode(ctx, node), v.stepTimeout())
	defer cancel()
	return f(ctx)
}

func (v *verifier) showLoad(total workload.Stats) {
	var down strings.Builder
	for _, n := range v.cluster.Stats().Nodes {
		if n.State == health.Down {
			down.WriteString(", " + n.Addr + " is down")
		}
	}
	v.Progress("%6v  %d operations, %d of them failed or unknown, %d cuts%s",
		total.Elapsed.Round(time.Second), total.Ops, total.Ops-total.OK, v.load.cutter.cuts.Load(), down.String())
}

// compare checks the histories against the rows of each node.
func (v *verifier) compare(ctx context.Context, writers, nodes []string) error {
	v.facts.severalWriters = v.facts.severalWriters || len(writers) > 1
	// A node that lacks a marker is still compared: it has had its time to catch up.
	if err := v.markers.exchange(ctx, writers, nodes); err != nil && !errors.Is(err, errBroken) {
		return err
	}
	lostAt := time.Now().Add(v.Timeout)
	for _, node := range nodes {
		for _, w := range v.load.active() {
			switch err := v.compareRows(ctx, w, node, slices.Contains(writers, node), lostAt); {
			case isUnsupported(err):
				v.skipWorkload(w, err)
			case err != nil:
				return fmt.Errorf("reading the rows of %s: %w", node, err)
			}
		}
		v.facts.compared[node] = true
	}
	if now, _ := v.liveNodes(); slices.ContainsFunc(now, func(node string) bool { return !v.facts.compared[node] }) {
		return errors.New("a node has returned too late for the comparison")
	}
	return nil
}

// compareRows checks one history against a node's rows. A missing write counts as lost only at
// lostAt, because the node's address may lead to a standby that has yet to apply it.
func (v *verifier) compareRows(ctx context.Context, w checkedWorkload, node string, isWriter bool, lostAt time.Time) error {
	for missed := false; ; missed = true {
		var verdict *check.Verdict
		err := v.onNode(ctx, node, func(ctx context.Context) (err error) {
			verdict, err = w.Check(ctx)
			return err
		})
		switch lacks := lacksWrites(verdict, err); {
		case lacks && time.Now().Before(lostAt):
			pause(ctx)
			continue
		case !lacks && missed && isWriter && err == nil:
			v.facts.addStaleRead(node, "a write")
		}
		return v.facts.addVerdict(node, verdict, err)
	}
}

// drop removes the schema from each writer that has it. Unrelated servers need a DROP each.
func (v *verifier) drop(ctx context.Context) error {
	return v.retry(ctx, func(ctx context.Context, writers, _ []string) (err error) {
		for _, writer := range writers {
			err = errors.Join(err, v.dropOn(ctx, writer))
		}
		if err == nil && v.facts.schemaLeft {
			v.cluster.Reset() // an address may lead to several servers
			return errors.New("no node that responds has it")
		}
		return err
	})
}

// dropOn drops the tables one by one, because some engines refuse CASCADE or several DDL statements
// in a transaction. CASCADE could also drop objects of other schemas.
func (v *verifier) dropOn(ctx context.Context, node string) error {
	var schemas int
	err := v.onNode(ctx, node, func(ctx context.Context) error {
		return v.control.QueryRowContext(ctx, "select count(*) from pg_catalog.pg_namespace where nspname = $1", v.facts.schema).Scan(&schemas)
	})
	if err != nil || schemas == 0 {
		return err
	}
	for _, w := range v.load.workloads {
		if err := v.onNode(ctx, node, w.Teardown); err != nil {
			return err
		}
	}
	for _, table := range []string{childrenIn(v.facts.schema).Name, v.markers.table, v.facts.schema + ".fence"} {
		if err := v.markers.exec(ctx, node, nil, "drop table if exists "+table); err != nil {
			return err
		}
	}
	err = v.markers.exec(ctx, node, nil, "drop schema if exists "+v.facts.schema)
	// If the outcome is unknown, the next attempt looks again.
	v.facts.schemaLeft = v.facts.schemaLeft && driver.OutcomeOf(err).SafeToRepeat()
	return err
}
