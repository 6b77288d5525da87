package explain

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/plural"
	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// maxSteps keeps the report of a retry loop that never ends below a megabyte or so.
const maxSteps = 2000

// steps lists the run's statements and calls in order.
func (a anomaly) steps(p printer) (steps []report.Step) {
	statements := a.run.Statements[:min(len(a.run.Statements), maxSteps)]
	locations, involved, commits, round := locate(statements), a.involved(), a.run.Commits, 0
	differing, incidental, conflicts := columnsOf(a.changes), a.incidental(), a.conflicts(p)
	addCalls := func(position int) {
		for ; len(commits) > 0 && commits[0].Statements <= position; commits = commits[1:] {
			for _, row := range commits[0].Rows {
				if row.Table.Name == record.CallTable && len(steps) < maxSteps {
					steps = append(steps, report.Step{Copy: commits[0].Copy, Call: p.text(rowText(row)), Round: round})
				}
			}
		}
	}
	for i := range statements {
		addCalls(i)
		step := stepOf(&statements[i], differing, p)
		if involved(&statements[i]) {
			step.Location = locations[i]
		}
		step.Incidental, step.Conflict = incidental[statements[i].Transaction], conflicts[&statements[i]]
		steps, round = append(steps, step), step.Round
	}
	addCalls(len(a.run.Statements))
	if a.run.Plan.ClosesIdle && len(steps) > 0 {
		steps[len(steps)-1].Fault = "after the response, the idle connections are closed"
	}
	return steps
}

// maxConflicts is enough for two copies that each read and write two tables, and fits on a screen. Only
// reads are marked beyond it, since any of them may be the outdated one.
const maxConflicts = 8

// conflicts returns the values of Step.Conflict.
func (a anomaly) conflicts(p printer) map[*record.Statement]string {
	if a.Kind == "" || !a.run.IsInterleaved() {
		return nil
	}
	texts := map[*record.Statement]string{}
	for _, c := range oracle.Conflicts(a.run, a.changes) {
		if texts[c.Statement] != "" {
			texts[c.Statement] += ", " + conflictText(c, p)
		} else if !c.Writes || len(texts) < max(maxConflicts, 2*len(a.run.Copies)) {
			texts[c.Statement] = conflictText(c, p)
		}
	}
	return texts
}

// conflictText names the columns that differ, each with the value that is read or written if that is known.
func conflictText(c oracle.Conflict, p printer) string {
	verb, sample := "reads ", c.Statement.Sample
	if c.Writes {
		verb = "writes "
	}
	var parts []string
	for _, column := range c.Columns[:min(len(c.Columns), briefColumns)] {
		value, known := c.Statement.AssignedValue(column)
		if i := slices.Index(sample.Columns, column); !known && i >= 0 && c.Statement.Rows == 1 && len(sample.Rows) == 1 && i < len(sample.Rows[0]) {
			value, known = sample.Rows[0][i], true
		}
		part := c.Table + "." + column
		if known && !p.secrets[value.Text] {
			part += "=" + excerpt(p.text(valueText(column, value)), 0, briefRunes)
		}
		parts = append(parts, part)
	}
	return verb + cmp.Or(strings.Join(parts, ", "), c.Table)
}

// incidental returns the transactions that only read system catalogs, and meet no fault. The catalogs
// matter to a run that changes the schema, and a run without a verdict is shown in full.
func (a anomaly) incidental() map[int]bool {
	transactions, matters := map[int]bool{}, map[int]bool{}
	for i := range a.run.Statements {
		st := &a.run.Statements[i]
		if st.Defines() || a.Kind == "" {
			return nil
		}
		usesData := st.Role == record.Works || st.Role == record.Reads && !st.CatalogOnly
		isLast := i == len(a.run.Statements)-1
		matters[st.Transaction] = matters[st.Transaction] || usesData || isLast || st.Fault != record.NoFault || st.Code != "" || st == a.Statement
		transactions[st.Transaction] = (transactions[st.Transaction] || st.CatalogOnly) && !matters[st.Transaction]
	}
	return transactions
}

// involved returns a test for the statements whose location helps to find the bug: those with a
// fault, and those that use a table that differs. If they are unknown, all reads and writes count.
func (a anomaly) involved() func(*record.Statement) bool {
	tables := oracle.Tables(a.changes)
	usesDifferingTable := func(st record.Statement) bool { return record.Mentions(st.SQL, tables...) }
	// In a race, the read that a write depends on may be of another table.
	byTable := a.run.Switches() == 0 && slices.ContainsFunc(a.run.Statements[:min(len(a.run.Statements), maxSteps)], usesDifferingTable)
	return func(st *record.Statement) bool {
		usesData := st.Role == record.Reads || st.Role == record.Works
		return st.Fault != record.NoFault || st == a.Statement || usesData && (!byTable || usesDifferingTable(*st))
	}
}

// queryName matches the name that sqlc has given a query.
var queryName = regexp.MustCompile(`^\s*(?:--|/\*) name: (\w+)`)

func stepOf(st *record.Statement, differing []string, p printer) report.Step {
	step := report.Step{Copy: st.At.Copy, SQL: p.text(stmtclass.Tidy(st.SQL)), Outcome: p.text(outcomeOf(st)), Fault: faultText(st), Round: st.Round}
	if name := queryName.FindStringSubmatch(st.SQL); name != nil {
		step.SQL = "/* " + name[1] + " */ " + step.SQL
	}
	for _, arg := range st.Args {
		if p.secrets[arg.Text] {
			step.Args = append(step.Args, secret.Hidden)
		} else {
			step.Args = append(step.Args, p.text(quote(arg)))
		}
	}
	// After these faults the client has seen no row.
	if st.Code == "" && st.Fault != record.CutBefore && st.Fault != record.CutAfter {
		step.Returned = sampleText(st, differing, p)
	}
	return step
}

func outcomeOf(st *record.Statement) string {
	outcome := st.Tag
	switch {
	case st.Fault == record.Conflict, st.Fault == record.Timeout, st.Fault == record.CutBefore,
		st.Fault == record.SchemaConflict, st.Fault == record.Unavailable:
		outcome = ""
	case st.Code != "":
		outcome = st.Code + " " + st.Message
	case st.Role == record.Setup, st.Role == record.RollsBack, st.Tag == "COMMIT" && st.Role == record.Commits:
		outcome = "" // the tag would repeat the statement
	case strings.HasPrefix(st.Tag, "SELECT "):
		outcome = plural.Count(st.Rows, "row")
	}
	switch {
	case st.Waited && (!st.Ended || outcome == ""):
		return "waits for a lock"
	case st.Waited:
		return "waits for a lock, then " + outcome
	default:
		return outcome
	}
}

var endingTexts = map[record.Ending]string{
	record.Reset:    "the connection is reset",
	record.Close:    "the connection is closed",
	record.Shutdown: "the server shuts down (57P01)",
	record.Kill:     "the process is killed",
}

// faultWords names each kind of fault in a title, and describes it at its step.
var faultWords = map[record.FaultKind]struct{ title, step string }{
	record.Conflict:         {"a conflict (40001)", "fails with 40001"},
	record.Timeout:          {"a statement timeout (57014)", "fails with 57014, a statement timeout"},
	record.SchemaConflict:   {"a schema conflict (OC001)", "fails with 40001 (OC001), as after a schema change"},
	record.Unavailable:      {"an unavailable server (XX000)", "fails with XX000, server unavailable"},
	record.UnavailableAfter: {"a COMMIT with an unknown outcome (XX000)", "{ran}, but the response is XX000, server unavailable"},
	record.CutBefore:        {"a lost connection", "{ending} before the statement runs"},
	record.CutAfter:         {"a lost connection", "{ran}, but {ending} before the response arrives"},
	record.CutWithin:        {"a truncated result", "{ran}, but the connection is closed after the first row"},
	record.Lag:              {"a read from a lagging node", "a lagging node responds, without the last commit"},
}

// faultText describes a statement's fault, or returns "" if it has none.
func faultText(st *record.Statement) string {
	ran := "executed"
	if lostCommit(st) {
		ran = "committed"
	}
	return strings.NewReplacer("{ran}", ran, "{ending}", endingTexts[st.Ending]).Replace(faultWords[st.Fault].step)
}
