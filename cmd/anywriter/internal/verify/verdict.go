package verify

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
)

// The names of the promises, as the JSON has them.
const (
	notLost      = "not_lost"
	notTwice     = "not_twice"
	noEffect     = "no_effect"
	atomicTx     = "atomic"
	visible      = "visible"
	uniqueKey    = "unique_key"
	fenceDecides = "fence"
	foreignKey   = "foreign_key"
	plainTx      = "plain_tx"
)

// fenceTable names the check of the fence's table, if the fence works without it.
const fenceTable = "fence_table"

// promiseOf returns the promise that a violated invariant breaks, or "" if the driver makes none.
func promiseOf(invariant check.Invariant) string {
	switch invariant {
	case check.Lost:
		return notLost
	case check.Double, check.Unique:
		return notTwice
	case check.Ghost, check.FutureRead:
		return noEffect
	case check.StaleRead: // the workloads read without a causality token
		return ""
	default:
		return atomicTx
	}
}

// facts is what a run has seen.
type facts struct {
	schema string
	// schemaLeft is set while the schema may exist. dropErr says why it couldn't be dropped.
	schemaLeft bool
	dropErr    error
	// holdsKeptSchema is set if the run has written to keptSchema. emptyErr says why its rows are left.
	holdsKeptSchema bool
	emptyErr        error
	// setupSQL is the script that creates keptSchema, if the run needs that.
	setupSQL string
	// warnings has what the check of the replication has found, or couldn't see.
	warnings []string
	// err says why the run has stopped early, unless that was for a violation.
	err error
	// violations holds a few examples for each broken promise.
	violations map[string][]string
	// skipped has the cause for each check that the server has refused: a promise, a workload or fenceTable.
	skipped map[string]string

	// profile is that of the first writer.
	profile engine.Profile
	// nodes are as the driver saw them at the end.
	nodes []status.Node
	// reached has the nodes on which the schema was seen, and compared those whose rows were checked.
	reached, compared map[string]bool
	// causal is set if the driver has accepted a causality token, and so treats the nodes as one database.
	causal, severalWriters bool
	// reads counts the markers that were found, and contestedKeys the keys that were decided once.
	reads, contestedKeys int
	// staleWriter is set if a read on a writer has missed a write that the writer had.
	staleWriter bool
	races       raceFacts
	citus       citusFacts

	// histories has the operations of each workload, and operations their number by node.
	histories  [][]history.Op
	operations map[string]int
	cuts       Cuts
	fence      Fence
	// nodeFailed is set if a node was down at some time during the load.
	nodeFailed bool
}

// raceFacts is what the overlapping transactions under the user's routing have seen.
type raceFacts struct {
	// keysSpread is set if the user's keys ask for work on several writers.
	keysSpread bool
	// foreignKeys counts the races for a parent, and orphans those in which both sides have committed.
	foreignKeys, orphans int
	// plainTxs counts the plain transactions, and conflicts those that have failed with a conflict.
	plainTxs, conflicts int
}

// maxViolations limits the examples of a promise, because one fault often shows in many rows.
const maxViolations = 3

func (f *facts) violate(promise, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if known := f.violations[promise]; promise != "" && len(known) < maxViolations && !slices.Contains(known, text) {
		f.violations[promise] = append(known, text)
	}
}

// skip records that the server has refused what a check needs.
func (f *facts) skip(check, what string, refusal error) {
	server := serverError(refusal)
	f.skipped[check] = fmt.Sprintf("the server refuses %s: %s (SQLSTATE %s)", what, server.Message, server.Code)
}

// addStaleRead records that a read on a writer has missed a committed write that isn't lost.
func (f *facts) addStaleRead(writer, what string) {
	f.staleWriter = true
	f.violate(visible, "stale read: %s has missed %s that it had committed", writer, what)
}

// lacksWrites reports whether the result of a workload's Check shows that acknowledged writes are missing.
func lacksWrites(verdict *check.Verdict, err error) bool {
	if err != nil {
		return errors.Is(err, sql.ErrNoRows)
	}
	return slices.ContainsFunc(verdict.Violations, func(v check.Violation) bool { return v.Invariant == check.Lost })
}

// addVerdict adds the result of a workload's Check on a node. It returns an error that proves nothing.
func (f *facts) addVerdict(node string, verdict *check.Verdict, err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		f.violate(notLost, "%s: the counter's row is missing", node)
		return nil
	}
	if err != nil {
		return err
	}
	for _, v := range verdict.Violations {
		f.violate(promiseOf(v.Invariant), "%s: %s", node, v.Detail)
	}
	return nil
}

// judge returns the report of a run. A promise holds only if the run could have seen it broken.
func judge(f *facts) Report {
	r := Report{Version: jsonVersion, Schema: f.schema, Cuts: f.cuts, Fence: f.fence, Nodes: []Node{}, Problems: []string{}, Notes: notesOf(f), SetupSQL: f.setupSQL}
	problem := func(format string, args ...any) {
		r.Problems = append(r.Problems, strings.NewReplacer("anywriter: ", "", "\n  ", "; ", "\n", "; ").Replace(fmt.Sprintf(format, args...)))
	}
	if f.err != nil {
		problem("%v", f.err)
	}
	idle := r.Writes.count(f.histories)
	loadProven := len(f.compared) > 0 && !idle && f.cuts.Commits > 0
	switch {
	case len(f.compared) == 0:
	case len(f.histories) == 0:
		problem("the server refuses every workload")
	case idle:
		problem("a workload had no acknowledged write")
	case f.cuts.Commits == 0:
		problem("no cut has hit a commit")
	}
	if f.citus.workersGetWork {
		problem("your keys send work to the workers of Citus, which the run couldn't check; " +
			"for a verdict on the coordinator, remove balancer, max_writers and read_from")
	}
	for _, n := range f.nodes {
		r.Nodes = append(r.Nodes, nodeOf(f, n))
		reached := f.reached[n.Addr] || f.reached[n.Stats.SameAs]
		if len(f.compared) > 0 && !reached && !f.citus.leavesOut(n.Stats) {
			problem("%s was never reached", n.Addr)
		}
	}
	if r.SchemaLeft = f.schemaLeft || f.dropErr != nil; r.SchemaLeft {
		problem("the schema %s may be left (%v); remove it with: drop schema %[1]s cascade", f.schema, f.dropErr)
	}
	if f.emptyErr != nil {
		problem("rows may be left in the schema %s (%v); the next run says how to delete them", keptSchema, f.emptyErr)
	}
	add := func(name, text string, result Result, detail string, args ...any) {
		p := Promise{Name: name, Text: text, Result: result, Violations: append([]string{}, f.violations[name]...)}
		switch {
		case len(p.Violations) > 0:
			p.Result = Broken
		case result == Broken:
			p.Violations = append(p.Violations, fmt.Sprintf(detail, args...))
		case result != Warning && f.whySkipped(name) != "":
			p.Result, p.Detail = Skipped, f.whySkipped(name)
		case result != Unjudged || len(f.compared) > 0:
			p.Detail = fmt.Sprintf(detail, args...)
		}
		if p.Result == Broken || p.Result == Warning {
			p.Advice = adviceOn(f, name)
		}
		r.Promises = append(r.Promises, p)
	}
	add(notLost, "An acknowledged write is committed", heldIf(loadProven), "%d acknowledged", r.Writes.Acknowledged)
	add(notTwice, "No write is applied twice", heldIf(loadProven), "%d commits cut, %d outcomes unknown", f.cuts.Commits, r.Writes.Unknown)
	add(noEffect, "A failed write has no effect", heldIf(loadProven), "%d failed, %d retries", r.Writes.Failed, r.Writes.Retries)
	add(atomicTx, "Transactions are atomic and isolated", heldIf(loadProven), "%d transfers", r.Writes.transfers)
	result, detail := judgeVisibility(f)
	add(visible, "Each node's writes can be read on all nodes", result, "%s", detail)
	result, detail = judgeUniqueKey(f)
	add(uniqueKey, "Two nodes can't commit the same key", result, "%s", detail)
	result, detail = judgeFence(f)
	add(fenceDecides, "The commit fence resolves lost commits", result, "%s", detail)
	result, detail = judgeForeignKey(f.races)
	add(foreignKey, "A foreign key allows no orphan", result, "%s", detail)
	result, detail = judgePlainTx(f.races)
	add(plainTx, "Plain transactions wait for each other", result, "%s", detail)

	has := func(want Result) bool {
		return slices.ContainsFunc(r.Promises, func(p Promise) bool { return p.Result == want })
	}
	if r.Result = heldIf(len(r.Problems) == 0 && !has(Unjudged)); has(Broken) {
		r.Result = Broken
	}
	return r
}

// whySkipped returns the server's refusal of what a promise needs, or "".
func (f *facts) whySkipped(promise string) string {
	if promise == atomicTx {
		return f.skipped[bankWorkload]
	}
	return f.skipped[promise]
}

func heldIf(proven bool) Result {
	if proven {
		return Held
	}
	return Unjudged
}

func judgeVisibility(f *facts) (Result, string) {
	detail := fmt.Sprintf("%d reads", f.reads)
	if !f.causal && len(f.reached) > 1 {
		detail += ", which waited for replication"
	}
	return heldIf(f.reads > 0 && len(f.compared) > 0), detail
}

func judgeUniqueKey(f *facts) (Result, string) {
	switch {
	case len(f.compared) == 0 && f.contestedKeys < minContestedKeys:
		return Unjudged, ""
	case !f.severalWriters:
		return Skipped, "only one node takes writes"
	case !f.causal:
		return Skipped, "each node decides by itself on this engine"
	case f.contestedKeys == 0:
		return Unjudged, "only one writer was up at the start"
	}
	return Held, fmt.Sprintf("%d keys", f.contestedKeys)
}

// judgeFence never finds the promise broken: a wrong resolution breaks another promise, and a
// missing one may be among the fence's limits.
func judgeFence(f *facts) (Result, string) {
	detail := fmt.Sprintf("%d resolved, %d not", f.fence.Resolved, f.fence.Unresolved)
	switch {
	case f.fence.Mode == "off":
		return Skipped, "commit_fence is off"
	case len(f.compared) == 0:
		return Unjudged, ""
	case f.fence.Mode == "auto" && f.fence.Resolved+f.fence.Unresolved == 0 && !f.causal:
		return Skipped, "commit_fence=auto fences nothing here"
	case f.fence.Unresolved > 0 && !f.nodeFailed:
		return Unjudged, detail + ", although no node was down"
	}
	return heldIf(f.fence.Resolved > 0), detail
}

// judgeForeignKey finds an orphan broken even if the user's keys have caused it: no error tells the
// program that its data is damaged.
func judgeForeignKey(f raceFacts) (Result, string) {
	if f.orphans > 0 {
		return Broken, fmt.Sprintf("%d of %d races have left a child without its parent", f.orphans, f.foreignKeys)
	}
	return heldIf(f.foreignKeys >= raceRounds), fmt.Sprintf("%d races", f.foreignKeys)
}

// judgePlainTx never finds the promise broken. A conflict is reported to the program and damages
// nothing, and some engines and isolation levels work that way by design.
func judgePlainTx(f raceFacts) (Result, string) {
	if f.conflicts > 0 {
		return Warning, fmt.Sprintf("%d of %d have failed with a conflict", f.conflicts, f.plainTxs)
	}
	return heldIf(f.plainTxs >= 2*raceRounds), fmt.Sprintf("%d transactions", f.plainTxs)
}

// adviceOn says what to do about a promise that hasn't held, or returns "".
func adviceOn(f *facts, promise string) string {
	const retry = "Run transactions that may change the same rows with RunTx or Retry, which repeat them after a conflict."
	switch {
	case promise == visible && f.staleWriter:
		return "A writer's address leads to a server that lags, as behind a proxy that sends reads to standbys. " +
			"List each server's own address, or turn the proxy's load balancing off."
	case promise == foreignKey:
		return "Send all writes to one node: list each server's own address, and set max_writers=1."
	case promise == plainTx && f.races.keysSpread && f.profile.NodeLocalRowLocks:
		return retry + " Or remove balancer and max_writers from the data source name, so that plain transactions meet on one node."
	case promise == plainTx:
		return retry
	default:
		return ""
	}
}

// notesOf returns what a reader must know to weigh the verdict.
func notesOf(f *facts) []string {
	notes := append([]string{}, f.warnings...)
	var workers []string
	for _, n := range f.nodes {
		if f.citus.leavesOut(n.Stats) {
			workers = append(workers, n.Addr)
		}
	}
	if len(workers) > 0 {
		notes = append(notes, "verify has checked only the coordinator, which gets all work by default, and any standbys of it; "+
			"its tables don't exist on the workers "+strings.Join(workers, ", "))
	}
	if f.profile.Name == "citus" {
		notes = append(notes, "verify has distributed no table, so it hasn't checked transactions that span Citus's workers")
	}
	for _, check := range []string{bankWorkload, counterWorkload, registersWorkload, idsWorkload, fenceTable} {
		if cause := f.skipped[check]; cause != "" {
			notes = append(notes, "a check was skipped, because "+cause)
		}
	}
	if f.skipped[fenceDecides] != "" {
		notes = append(notes, "commit_fence="+f.fence.Mode+" can't be used on this cluster, so the other checks ran without it")
	}
	return notes
}

// count adds the writes of the histories. idle reports whether a history has no acknowledged write,
// or there is no history.
func (w *Writes) count(histories [][]history.Op) (idle bool) {
	idle = len(histories) == 0
	for _, ops := range histories {
		before := w.Acknowledged
		for _, op := range ops {
			w.add(op)
		}
		idle = idle || w.Acknowledged == before
	}
	return idle
}

func (w *Writes) add(op history.Op) {
	switch {
	case op.Kind.IsRead():
		return
	case op.Outcome == history.OK:
		w.Acknowledged++
	case op.Outcome.MayHaveHappened():
		w.Unknown++
	default:
		w.Failed++
		w.LastError = strings.ReplaceAll(fmt.Sprint(op.Err), "anywriter: ", "")
	}
	w.Retries += max(op.Attempts-1, 0)
	if op.Kind == history.Transfer {
		w.transfers++
	}
}

func nodeOf(f *facts, n status.Node) Node {
	total := 0
	for _, operations := range f.operations {
		total += operations
	}
	return Node{
		Addr: n.Addr, Engine: n.Engine, Role: n.Role, State: n.State, Note: n.Note, Compared: f.compared[n.Addr],
		Operations: f.operations[n.Addr], Share: float64(f.operations[n.Addr]) / float64(max(total, 1)),
	}
}
