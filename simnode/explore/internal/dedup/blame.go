package dedup

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// blame says what is at fault for an anomaly of recorded requests.
type blame struct {
	// routes has the distinct routes of the requests, sorted.
	routes []string
	// place tells the anomaly from others of its kind and routes. It is the same for each fault in one
	// transaction, and has no part of a statement but its command and table.
	place string
	// causeTable is the table of a race's cause. It depends on the nearest serial order, so only IDs of
	// version 2 have it.
	causeTable string
	// cause is the likeliest cause. In a race of two routes, alternative may be as likely, or has no key.
	cause, alternative cause
	// transaction is the shape of the first write of the transaction whose error isn't checked. It is 0
	// if the request has failed.
	transaction uint32
	// overwrites is set for a lost update, whose cause is certain.
	overwrites bool
	// needsClose is set if a fault of the run is an ordinary close.
	needsClose bool
	// tables has the tables that differ. logs has those that statements name, if all of them are logs.
	tables, logs []string
}

// cause is a statement, or another part of the program, that one change would fix.
type cause struct {
	// key is equal for equal causes. text completes the sentence "The cause is".
	key, text string
	// route is the one in which the cause was seen.
	route string
	// namesData is set if the cause is a statement that reads or writes data, unlike a COMMIT.
	namesData bool
	// isShared is set if the cause lies outside the handlers: in the driver, the pool or the code that writes a
	// log. It isn't set for a statement, since a new handler may send the same one and make its own mistake.
	isShared bool
}

// excludes reports whether two anomalies are lost updates of which each has its own route and statement.
func (b *blame) excludes(other blame) bool {
	return b.overwrites && other.overwrites && b.cause.route != other.cause.route && b.cause.key != other.cause.key
}

// refine takes another fault with an unchecked error. If a statement before the COMMIT has one too, the
// program ignores how that transaction ends, which other transactions have no part in.
func (b *blame) refine(other blame) {
	if b.transaction != 0 && b.transaction == other.transaction && !b.cause.namesData && other.cause.namesData {
		b.cause = other.cause
	}
}

func blameOf(a *Anomaly, run *record.Run, v oracle.Verdict, logs []string) blame {
	b := blame{tables: oracle.Tables(oracle.Changes(v.Difference))}
	for _, c := range run.Copies {
		b.routes = union(b.routes, []string{c.Route})
	}
	if named := namedTables(run, b.tables); containsAll(logs, named) {
		b.logs = named
	}
	struck := run.Struck()
	b.needsClose = slices.ContainsFunc(struck, func(st *record.Statement) bool { return st.Ending == record.Close })
	switch {
	case a.kind == race:
		b.place = racedTable(run)
		b.blameRace(run, v)
	case a.kind == idleCrash:
		b.cause = cause{key: string(idleCrash), text: "the end of an idle connection, which nothing handles"}
	case lacksAtomicity(run, v):
		b.cause = writesOf(cmp.Or(v.Reference, run), v.Kind == report.WrittenTwice)
	case slices.Contains(a.fixes, driverResends):
		b.place, b.cause = driverResends, cause{key: "written twice: " + driverResends, text: "a driver that sends a write again", isShared: true}
	case a.kind == report.WrittenTwice && v.Reference != nil:
		b.blameRetry(run, v.Reference)
	case (a.kind == ignoredError || a.kind == report.WrongAfterError) && struck != nil:
		b.blameError(struck[len(struck)-1], run, cmp.Or(v.Reference, run), logs)
	case a.kind == report.Crash, a.kind == report.Panic:
		b.blameCrash(run, a.causes)
	case a.kind == report.Outage && run.LostConnection():
		b.place, b.cause = "after a lost connection", cause{key: "outage: after a lost connection", text: "a connection that isn't replaced", isShared: true}
	case a.kind == report.Invariant:
		b.place = digest(a.causes...)
		if run.Plan.IsSerial() {
			b.place = "without a fault " + b.place
			b.cause = cause{key: "invariant: " + b.place, text: "an invariant that fails without a fault"}
		}
	case v.Statement != nil:
		b.place, b.cause = record.TargetOf(v.Statement.SQL).String(), causeAt(string(a.kind), "the "+string(a.kind)+" at", v.Statement)
	case struck != nil:
		b.cause = causeAt(string(a.kind), "the "+string(a.kind)+" after a fault at", struck[0])
	}
	if b.logs != nil && (a.kind == race || a.kind == report.HalfDone) {
		names := strings.Join(b.logs, ", ")
		b.cause, b.alternative = cause{key: fmt.Sprintf("%s: only in %s", a.kind, names), text: "the way in which most routes add to " + names, isShared: true}, cause{}
	}
	b.cause.route = cmp.Or(b.cause.route, b.routes[0])
	if b.cause.key == "" {
		b.cause.key, b.cause.text = fmt.Sprint(a.kind, b.routes, b.place), "the handler of "+strings.Join(b.routes, " or ")
	}
	return b
}

// causeAt blames a statement for a class of anomalies. what begins the cause's text.
func causeAt(class, what string, st *record.Statement) cause {
	target := record.TargetOf(st.SQL) // a shape doesn't tell t1 from t2
	return cause{key: fmt.Sprintf("%s: %s %08x", class, target, st.Shape), text: fmt.Sprintf("%s %q", what, target), namesData: st.UsesData()}
}

// blameError blames the statement whose error the program hasn't checked.
func (b *blame) blameError(st *record.Statement, run, reference *record.Run, logs []string) {
	first := firstWriteBeside(st, reference)
	if first == nil {
		first = cmp.Or(firstWriteBeside(st, run), st)
	}
	if b.place = record.TargetOf(first.SQL).String(); !run.Failed() {
		b.transaction = first.Shape
	}
	if st.Role == record.Commits {
		b.cause = cause{key: "ignored error: commit", text: `the unchecked error of "commit"`}
		return
	}
	if !st.UsesData() {
		st = first
	}
	b.cause = causeAt(string(ignoredError), "the unchecked error of", st)
	// An ORM's INSERT depends on the row, so one beside other writes, as into a log, is known by its table.
	isBeside := slices.ContainsFunc(reference.Statements, func(other record.Statement) bool { return other.Shape != st.Shape && other.Wrote() })
	if target := record.TargetOf(st.SQL); target.Command == "insert into" && isBeside {
		if b.cause.key = fmt.Sprint(ignoredError, ": ", target); !st.Autocommit {
			b.cause.key += " in a transaction"
		}
		b.cause.isShared = slices.ContainsFunc(logs, target.Is)
	}
}

// firstWriteBeside returns the first write of the transaction that has a statement's point in a run, or nil.
func firstWriteBeside(st *record.Statement, run *record.Run) *record.Statement {
	at := slices.IndexFunc(run.Statements, func(other record.Statement) bool { return other.At == st.At })
	for i := range run.Statements {
		if other := &run.Statements[i]; at >= 0 && other.Transaction == run.Statements[at].Transaction && other.TriesToWrite() {
			return other
		}
	}
	return nil
}

// blameRetry blames the COMMIT after which the program has started over, or else the first repeated write.
func (b *blame) blameRetry(run, reference *record.Run) {
	surplus := map[uint32]int{}
	for _, st := range reference.CommittedWrites() {
		surplus[st.Shape]--
	}
	for _, st := range run.CommittedWrites() {
		if surplus[st.Shape]++; surplus[st.Shape] > 0 {
			b.place, b.cause = record.TargetOf(st.SQL).String(), causeAt(string(report.WrittenTwice), "the retry of", st)
			break
		}
	}
	if struck := run.Struck(); len(struck) == 1 && struck[0].Role == record.Commits && struck[0].Committed {
		b.cause = cause{key: "written twice: commit", text: `the retry after a lost response to "commit"`}
	}
}

// writesOf blames all writes of a request, which need one transaction, or one key if they are repeated.
func writesOf(run *record.Run, areRepeated bool) cause {
	var keys []string
	for _, st := range run.CommittedWrites() {
		keys = append(keys, causeAt("", "", st).key)
	}
	switch {
	case keys == nil:
		return cause{}
	case areRepeated:
		return cause{key: "written twice: writes " + digest(keys...), text: "the same writes without an idempotency key"}
	default:
		return cause{key: "half done: writes " + digest(keys...), text: "the same writes without a common transaction"}
	}
}

// blameRace blames the write that rests on an outdated read. In a lost update that is the later write.
// Otherwise it is the write of the copy that was interrupted, or that of the other copy.
func (b *blame) blameRace(run *record.Run, v oracle.Verdict) {
	changes := oracle.Changes(v.Difference)
	if o, ok := oracle.OrphanOf(run, changes); ok {
		b.causeTable = o.Child
		b.cause = cause{
			key:   fmt.Sprintf("orphan: %s.%s", o.Child, o.Column),
			text:  fmt.Sprintf("the missing foreign key from %s to %s", o.Child, o.Parent),
			route: run.Copies[o.Copy-1].Route,
		}
		return
	}
	conflicts := oracle.Conflicts(run, changes)
	number := interruptedCopy(run)
	if last := lastOverwrite(run, conflicts); v.Kind == report.LostUpdate && last != nil {
		b.overwrites, b.causeTable = true, last.Table
		b.cause = causeAt(string(race), "the outdated read before", last.Statement)
		b.cause.route = run.Copies[last.Statement.At.Copy-1].Route
		return
	}
	b.cause, b.causeTable = raceCause(run, conflicts, number, v.Kind)
	if len(b.routes) > 1 {
		var table string
		b.alternative, table = raceCause(run, conflicts, 3-number, v.Kind) // a pair has the copies 1 and 2
		if b.cause.key == "" {
			b.cause, b.causeTable = b.alternative, table
		}
	}
}

// racedTable names a race by its statements alone. That is the first table which the interrupted copy has used
// before the interruption and writes after it, or else the table of its nearest write or statement.
func racedTable(run *record.Run) string {
	number := interruptedCopy(run)
	var before []string
	var lastWrite, nextWrite, next string
	isInterrupted := false
	for _, st := range run.Statements {
		switch table := record.TargetOf(st.SQL).Table; {
		case !st.UsesData():
		case st.At.Copy != number:
			isInterrupted = before != nil
		case !isInterrupted:
			before = append(before, st.SQL)
			if st.TriesToWrite() {
				lastWrite = table
			}
		case !st.TriesToWrite():
			next = cmp.Or(next, table)
		case slices.ContainsFunc(before, func(sql string) bool { return record.Mentions(sql, table) }):
			return table
		default:
			nextWrite = cmp.Or(nextWrite, table)
		}
	}
	return cmp.Or(nextWrite, lastWrite, next)
}

// interruptedCopy returns the first copy that was interrupted, or 1.
func interruptedCopy(run *record.Run) int {
	if i := slices.IndexFunc(run.Steps, func(s record.Step) bool { return s.Switch }); i > 0 {
		return run.Steps[i-1].Copy
	}
	return 1
}

// lastOverwrite returns the last conflict that replaces the value of a column that differs, or nil.
func lastOverwrite(run *record.Run, conflicts []oracle.Conflict) *oracle.Conflict {
	for i := len(run.Statements) - 1; i >= 0; i-- {
		for _, c := range conflicts {
			overwrites := func(column string) bool { return record.Overwrites(c.Statement.SQL, c.Table, column) }
			if c.Statement == &run.Statements[i] && c.Writes && slices.ContainsFunc(c.Columns, overwrites) {
				return &c
			}
		}
	}
	return nil
}

// raceCause blames a copy's write of a table that a copy has checked, or else its first conflicting write.
// It returns the zero value if the copy has no such write.
func raceCause(run *record.Run, conflicts []oracle.Conflict, number int, kind report.Kind) (_ cause, table string) {
	writes := slices.DeleteFunc(slices.Clone(conflicts), func(c oracle.Conflict) bool { return !c.Writes || c.Statement.At.Copy != number })
	if len(writes) == 0 {
		return cause{}, ""
	}
	readOf := func(write oracle.Conflict) int {
		return slices.IndexFunc(conflicts, func(c oracle.Conflict) bool { return !c.Writes && c.Table == write.Table })
	}
	write := writes[max(0, slices.IndexFunc(writes, func(c oracle.Conflict) bool { return readOf(c) >= 0 }))]
	c := causeAt(string(race), "the outdated read before", write.Statement)
	c.route = run.Copies[number-1].Route
	// All rows of a table may be inserted by one statement, and each check needs its own index or lock.
	if i := readOf(write); i >= 0 && kind == report.Duplicate && record.TargetOf(write.Statement.SQL).Command == "insert into" {
		c.key += fmt.Sprintf(" after %08x", conflicts[i].Statement.Shape)
	}
	return c, write.Table
}

// lineNumber is left out of a cause, because it moves with each edit.
var lineNumber = regexp.MustCompile(`:\d+`)

// ownError matches the report of a mistake in a handler, as opposed to a driver's error that nothing catches.
var ownError = regexp.MustCompile(`\b(Type|Reference|Range)Error: `)

// blameCrash blames a stack trace, or the kind of error that nothing catches.
func (b *blame) blameCrash(run *record.Run, stacks []string) {
	switch {
	case ownError.MatchString(run.ServiceCrash):
		return
	case len(stacks) > 0:
		b.place, b.cause = "stack "+digest(lineNumber.ReplaceAllString(stacks[0], "")), cause{text: "a panic with the same stack trace"}
	case run.LostConnection():
		b.place, b.cause = "after a lost connection", cause{text: "a lost connection that nothing handles", isShared: true}
	case len(run.Struck()) > 0:
		b.place, b.cause = "after an error", cause{text: "an SQL error that nothing catches"}
	default:
		return
	}
	b.cause.key = "crash: " + b.place
}

// namedTables returns the tables that a run's statements name, and so leaves out what only triggers change.
// It returns nil if there is none.
func namedTables(run *record.Run, tables []string) (named []string) {
	for _, table := range tables {
		if table == record.CallTable || slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return record.Mentions(st.SQL, table) }) {
			named = append(named, table)
		}
	}
	return named
}

func digest(texts ...string) string {
	h := fnv.New32a()
	_, _ = fmt.Fprint(h, union(texts, nil))
	return fmt.Sprintf("%08x", h.Sum32())
}
