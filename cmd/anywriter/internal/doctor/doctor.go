package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/internal/engine"
)

// BadName is the diagnosis of a configuration that the driver refuses.
func BadName(err error) Diagnosis {
	return Diagnosis{{"data source name", []Finding{problem("The driver can't use it.",
		"Correct what the error names. The form is postgres://user:password@host1:5432,host2:5432/database?key=value, "+
			"in single quotes for the shell and with special characters percent-encoded.").quoting(err)}}}
}

// examination is one run.
type examination struct {
	config   cluster.Config
	observer *status.Observer
	physical func() bool // see onlyPhysical
	// writes has the nodes that get the writes.
	writes []string
	// hasWriter is set if a listed node is a writer.
	hasWriter bool
	// awaitsMember reports whether a node of a mesh may only be waiting for a server that is down.
	awaitsMember func(status.Node) bool

	mu       sync.Mutex
	warnings []string // the driver's
}

// Examine diagnoses the cluster of a parsed configuration. Each step of [status.Observer.Survey] takes
// limit at most, and so do the further queries.
func Examine(ctx context.Context, config cluster.Config, limit time.Duration) Diagnosis {
	e := &examination{config: config}
	config.Events.Warned = e.warned
	var err error
	if e.observer, err = status.Open(ctx, config); err != nil {
		return BadName(err)
	}
	defer e.observer.Close()
	report := e.observer.Survey(ctx, limit)

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	e.physical = sync.OnceValue(func() bool { return e.onlyPhysical(ctx, report) })
	e.writes = report.Writes
	e.awaitsMember = func(n status.Node) bool { return report.Placement.Elected && report.ProviderMayBeDown(n) }
	e.hasWriter = slices.ContainsFunc(report.Nodes, func(n status.Node) bool { return n.Role == cluster.RoleWriter })
	d := make(Diagnosis, len(report.Nodes))
	var all sync.WaitGroup
	for i, n := range report.Nodes {
		all.Go(func() { d[i] = Section{"node " + n.Addr, append(e.node(ctx, n), reported(report, n)...)} }) // ends with ctx at the latest
	}
	rivals := e.rivals(ctx, report)
	all.Wait()
	return append(d, Section{"cluster", slices.Concat(rivals, e.whole(report), meshWarnings(report), e.failover(report), e.sequences(ctx, report),
		placement(report), e.foreignKeys(ctx, report), limits(report, config.Settings))})
}

// placement says which work the driver keeps on one writer, how to spread it, and how to choose that writer.
func placement(r status.Report) (out []Finding) {
	if r.Placement.HowToSpread != "" {
		out = append(out, Finding{Level: Note, What: r.Placement.String()})
	}
	if r.WriterOrderHint != "" {
		out = append(out, Finding{Level: Note, What: r.WriterOrderHint})
	}
	return out
}

// lockLimit is the limit of an engine with NodeLocalLocks.
const lockLimit = "SERIALIZABLE, locks and NOTIFY hold only within one node, so the driver sends such work to one node. " +
	"It can't do so for the locks of triggers, foreign keys and plain UPDATEs if writes are spread, behind one address for all nodes, " +
	"or while that node fails or returns."

// limits returns the cases in which the nodes' engines break a guarantee that the program may rely on.
func limits(r status.Report, settings cluster.Settings) (out []Finding) {
	// A mesh has neither feature. No key turns tokens on, but they matter only if work is spread.
	usesFence := !r.Placement.Elected && cmp.Or(settings.CommitFence, "off") != "off"
	spreadsWork := len(r.Nodes) > 1 && cmp.Or(settings.ReadFrom, "writers") != "writers" || writersInUse(r) > 1
	mayUseTokens := !r.Placement.Elected && spreadsWork
	for _, p := range engine.All() {
		if !slices.ContainsFunc(r.Nodes, func(n status.Node) bool { return n.Engine == p.Name }) {
			continue
		}
		note := func(feature, limit string) {
			if limit != "" {
				out = append(out, Finding{Level: Note, What: fmt.Sprintf("%s on %s: %s", feature, p.Name, limit)})
			}
		}
		if usesFence {
			note("Commit fence", p.Fence.Limit)
		}
		if mayUseTokens {
			note("Causality tokens", p.Causality.Limit)
		}
		if p.NodeLocalLocks {
			note("Locks", lockLimit)
		}
	}
	return out
}

// foreignKeys warns if writes are spread over nodes that check foreign keys with locks of their own.
func (e *examination) foreignKeys(ctx context.Context, r status.Report) []Finding {
	i := slices.IndexFunc(r.Nodes, func(n status.Node) bool {
		profile, _ := engine.ByName(n.Engine)
		return profile.NodeLocalLocks && n.Askable()
	})
	if i < 0 || writersInUse(r) < 2 || e.count(ctx, r.Nodes[i], "select count(*) from pg_catalog.pg_constraint where contype = 'f'") == 0 {
		return nil
	}
	return []Finding{warning("The database has foreign keys, and several nodes get writes. One node may delete a row while another adds a reference to it.",
		"Set max_writers=1 in all programs if they delete rows, or change keys, that others refer to.")}
}

// rivals finds plain PostgreSQL servers that take writes side by side. Their start times tell
// two servers from two ways to one.
func (e *examination) rivals(ctx context.Context, r status.Report) []Finding {
	if engine := e.config.Settings.Engine; engine == "mesh" || engine == "independent" {
		return nil
	}
	starts := map[int64]bool{}
	for _, n := range r.Nodes {
		if n.Engine != "postgres" || n.Role != cluster.RoleWriter || !n.Askable() {
			continue
		}
		if at, _ := e.observer.Ask(ctx, n.Addr, "select (extract(epoch from pg_postmaster_start_time()) * 1e6)::int8"); at != nil {
			starts[*at] = true
		}
	}
	if len(starts) < 2 {
		return nil
	}
	if !e.physical() {
		return []Finding{problem("Several PostgreSQL servers take writes, and the driver doesn't know them as a mesh.", meshRemedy)}
	}
	return []Finding{problem("Several PostgreSQL servers take writes, and show no logical replication. Unless something else keeps them equal, their data will diverge.",
		"List only the server that should be the primary. Back the others up before you make them its standbys: each may have commits of its own. "+
			"If a tool replicates between them with triggers, set engine=mesh instead, or engine=synchronous if each commit is decided for the whole cluster.")}
}

// meshRemedy is for servers that may be members of a mesh. Rebuilding one would destroy the
// commits that the others haven't received.
const meshRemedy = "Don't rebuild any of these servers: they may use logical replication. If they replicate to each other, set engine=mesh. " +
	"Otherwise list only the primary and its standbys, and stop any old primary: other programs may still write to it."

// strayStandbyRemedy is for an old primary whose successor isn't in sight. It may be the only primary.
const strayStandbyRemedy = "First find out whether a new primary exists. If a standby was only promoted by mistake and put back, " +
	"keep this server, and rebuild that standby. Otherwise list the new primary, and run doctor again."

// logicalLinks counts the subscriptions and logical slots of a server's database.
const logicalLinks = `select (select count(*) from pg_catalog.pg_replication_slots where database = current_database())
	+ (select count(*) from pg_catalog.pg_subscription s, pg_catalog.pg_database d where d.oid = s.subdbid and datname = current_database())`

// onlyPhysical reports whether the writers have all said that they take no part in logical
// replication.
func (e *examination) onlyPhysical(ctx context.Context, r status.Report) (physical bool) {
	for _, n := range r.Nodes {
		if n.Role != cluster.RoleWriter || !n.Askable() {
			continue
		}
		if links, _ := e.observer.Ask(ctx, n.Addr, logicalLinks); links == nil || *links > 0 {
			return false
		}
		physical = true
	}
	return physical
}

func (e *examination) warned(message string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.Contains(e.warnings, message) {
		e.warnings = append(e.warnings, message)
	}
}

// writersInUse counts the nodes that get writes, near or far.
func writersInUse(r status.Report) int { return countNodes(r, status.WriterInUse) }

// readersInUse is writersInUse for reads.
func readersInUse(r status.Report) int {
	return countNodes(r, func(n cluster.NodeStats) bool { return n.GetsReads || n.Far })
}

func countNodes(r status.Report, match func(cluster.NodeStats) bool) (count int) {
	for _, n := range r.Nodes {
		if match(n.Stats) {
			count++
		}
	}
	return count
}

// promotion is a warning: a primary that this machine can't reach may still serve others.
const promotion = "Promote a standby only if the primary is certainly stopped, and through the failover manager if there is one."

const standbysRemedy = "If the list is meant for standbys, set target_session_attrs=standby. "

// awaitsDrain is the finding for calls that have no other node than one that is draining.
func awaitsDrain(addr string) Finding {
	return problem("Calls wait until the drain of "+addr+" has ended, or another node takes over.",
		"If no switchover is under way, end the session that has the slot "+engine.DrainSlot+". Its active_pid is in pg_replication_slots.")
}

// whole returns the findings about the cluster.
func (e *examination) whole(r status.Report) []Finding {
	var out []Finding
	switch target := e.config.Settings.TargetSessionAttrs; {
	case target != "" && len(r.Reads) > 0:
		out = append(out, Finding{Level: OK, What: fmt.Sprintf("With target_session_attrs=%s, all work goes to %d of %d nodes.", target, readersInUse(r), len(r.Nodes))})
	case target != "" && r.DrainingNode() != "":
		out = append(out, awaitsDrain(r.DrainingNode()))
	case target != "":
		out = append(out, problem("No usable node matches target_session_attrs="+target+".",
			"Bring a standby back or add it to the list. To fall back on the primary, use prefer-standby."))
	case len(r.Writes) > 0 && len(r.Problems) > 0:
		out = append(out, Finding{Level: Note, What: "The writes go to " + strings.Join(r.Writes, ", ") + ", despite the problems above."})
	case len(r.Writes) > 0:
		out = append(out, Finding{Level: OK, What: fmt.Sprintf("Writes can go to %d of %d nodes, reads to %d.", writersInUse(r), len(r.Nodes), readersInUse(r))})
	case r.DrainingWriter() != "":
		out = append(out, awaitsDrain(r.DrainingWriter()))
	case slices.ContainsFunc(r.Nodes, func(n status.Node) bool { return errors.As(n.Stats.Err, new(*cluster.FenceError)) }):
		out = append(out, problem("No node gets writes.", "Solve the problem of the commit fence above."))
	case slices.ContainsFunc(r.Nodes, isUnchecked):
		out = append(out, uncheckedWriters)
	case r.Placement.WaitsFor != "":
		out = append(out, problem("The writes wait: "+r.Placement.WaitsFor+".", ""))
	case len(r.Reads) > 0:
		out = append(out, problem(fmt.Sprintf("No node takes writes. Reads can go to %d of %d nodes.", len(r.Reads), len(r.Nodes)),
			"If the program writes, bring a writer back or add it to the list. "+standbysRemedy+promotion))
	case slices.ContainsFunc(r.Nodes, func(n status.Node) bool { return n.Askable() }):
		out = append(out, problem("No node takes writes.",
			"Bring a writer back or add it to the list. "+standbysRemedy+"To let only reads go on without a writer, set read_from=any. "+promotion))
	default:
		out = append(out, problem("No node can be used.", "Solve the problems above."))
	}
	if r.DiscoveryError != "" {
		out = append(out, Finding{
			Level: Problem, What: "The list of nodes can't be discovered.", Detail: r.DiscoveryError,
			Remedy: "For discover=dns check the name's records; for discover=sql, the query and the user's right to run it.",
		})
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, message := range e.warnings {
		quoted := func(n status.Node) bool {
			return n.Stats.Err != nil && strings.HasSuffix(message, n.Stats.Err.Error()) ||
				n.Stats.Overtaken && strings.HasPrefix(message, "node "+n.Addr+" is an overtaken reserve") ||
				n.Stats.Lagging && strings.HasPrefix(message, "node "+n.Addr+" lags") ||
				n.Stats.SameAs != "" && strings.Contains(message, n.Addr) && strings.Contains(message, "are the same server")
		}
		if !slices.ContainsFunc(r.Nodes, quoted) && (r.DiscoveryError == "" || !strings.Contains(message, r.DiscoveryError)) {
			out = append(out, warning("The driver warns: "+message, ""))
		}
	}
	return out
}

// node returns the findings about one node.
func (e *examination) node(ctx context.Context, n status.Node) []Finding {
	if !status.Usable(n.Stats) {
		f := e.failure(ctx, n.Stats)
		if n.MayBeReplacedWriter {
			f.Remedy = status.ReplacedWriterRemedy
		}
		return []Finding{f}
	}
	out := []Finding{{Level: OK, What: fmt.Sprintf("%s answers in %.2f ms.", n.Server(), n.RoundTripMillis)}}
	switch {
	case n.Stats.SameAs != "":
		return append(out, e.alias(ctx, n.Stats))
	case n.Role == cluster.RoleSuperseded && !e.hasWriter:
		return append(out, problem("It "+n.Note+".", strayStandbyRemedy))
	case n.Role == cluster.RoleSuperseded && !e.physical():
		return append(out, problem("It "+n.Note+".", meshRemedy))
	case n.Role == cluster.RoleSuperseded:
		return append(out, problem("It "+n.Note+".", "Stop this server and back it up: it may have commits that the new primary lacks. "+
			"Then let your failover manager make it a standby, or do so with pg_rewind, which discards these commits."))
	case n.Draining:
		return append(out, Finding{Level: Note, What: "It is " + n.Note + "."})
	case !n.Askable():
		return append(out, e.replication(ctx, n)...)
	case n.Stats.Reserve, n.Stats.Far && n.Role == cluster.RoleWriter:
		out[0].What += " It is " + n.Note + "."
	case n.Role == cluster.RoleReadOnly && !n.Stats.Lagging:
		out[0].What += " It " + n.Note + "."
	}
	// The prober's connection may have been the last that the server allows.
	if _, n.Stats.Err = e.observer.Ask(ctx, n.Addr, "select 1"); n.Stats.Err != nil {
		return []Finding{e.failure(ctx, n.Stats)}
	}
	return slices.Concat(out, record(n), e.replicatedRecords(ctx, n), e.privileges(ctx, n), e.replication(ctx, n), e.keepalives(ctx, n), e.pooler(n), e.stateOnDB(n), e.settings(ctx, n))
}

// pooler mentions the key with which the server behind a pooler can reuse its plans.
func (e *examination) pooler(n status.Node) []Finding {
	if !n.Pooler || e.config.Settings.PoolerStatements == dsn.PoolerStatementsNamed {
		return nil
	}
	return []Finding{{
		Level: Note, What: "Behind a pooler, the server parses and plans each statement again.",
		Remedy: "If the pooler keeps prepared statements, as PgBouncer does in session mode and by default since 1.24, " +
			"consider pooler_statements=named. The guide to poolers says what that costs.",
	}}
}

// stateOnDB mentions the calls that fail because the driver can't keep their session state.
func (e *examination) stateOnDB(n status.Node) []Finding {
	if !n.Pooler || e.config.Settings.SessionReset == cluster.ResetOff {
		return nil
	}
	return []Finding{{
		Level: Note, What: "Behind a pooler, a SET or an advisory lock that runs directly on the DB or Pool fails.",
		Remedy: "Use SET LOCAL and pg_advisory_xact_lock in a transaction. In session mode, a sql.Conn works too.",
	}}
}

// failure explains a node that can't be used.
func (e *examination) failure(ctx context.Context, n cluster.NodeStats) Finding {
	if f, known := explain(n.Err); known {
		return f.quoting(n.Err)
	}
	if status.Silent(n) {
		n.Err = nil // it only says that the driver has given up
	}
	if f, found := greet(ctx, e.config, n.Addr); found {
		if f.Detail == "" {
			f = f.quoting(n.Err)
		}
		return f
	}
	return explainReason(n).quoting(n.Err)
}

// connectionLimit asks for the lower CONNECTION LIMIT of role and database. Superusers have none.
const connectionLimit = `select least(nullif(rolconnlimit, -1), nullif(datconnlimit, -1)) from pg_roles, pg_database
	where rolname = session_user and not rolsuper and datname = current_database()`

// settings returns what is wrong with the configuration of a server that answers.
func (e *examination) settings(ctx context.Context, n status.Node) (out []Finding) {
	if profile, _ := engine.ByName(n.Engine); profile.PartialCatalog {
		return nil
	}
	if pool := int64(cmp.Or(e.config.Settings.MaxConnsPerNode, dsn.DefaultMaxConnsPerNode)); !n.Pooler && n.MaxConnections != nil && n.Connections != nil {
		demand, remedy := fmt.Sprintf("A program may open %d connections", pool), "Lower max_conns_per_node"
		if e.config.Settings.MaxConnsPerNode == 0 {
			demand += " for short statements, and one for each handle of its sql.DB for slow or distant work"
			remedy = "Call SetMaxOpenConns or set max_conns_per_node"
		}
		// The doctor's connections, two at most, will go.
		if free := *n.MaxConnections - max(*n.Connections-2, 0); pool > free {
			out = append(out, warning(fmt.Sprintf("%s, but the server has room for about %d.", demand, free),
				remedy+", raise max_connections, or use a pooler."))
		}
		if limit, _ := e.observer.Ask(ctx, n.Addr, connectionLimit); limit != nil && pool > *limit {
			out = append(out, warning(fmt.Sprintf("%s, but its role or database allows %d.", demand, *limit),
				remedy+", or raise CONNECTION LIMIT with ALTER ROLE or ALTER DATABASE."))
		}
	}
	return out
}
