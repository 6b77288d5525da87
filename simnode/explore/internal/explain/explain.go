package explain

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/internal/shellword"
	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// anomaly is a run with its verdict.
type anomaly struct {
	oracle.Verdict
	run     *record.Run
	changes []record.Change // of Difference
}

func newAnomaly(run *record.Run, v oracle.Verdict, ranges []mask.Range) (anomaly, printer) {
	return anomaly{v, run, oracle.Changes(v.Difference)}, printer{ranges, secretsOf(run, v.Reference)}
}

// Finding describes the anomaly of a run. The caller sets Replay and IgnoreOption. IDs from the
// sequences with the given ranges are shown as if the sequences hadn't been moved.
func Finding(run *record.Run, v oracle.Verdict, ranges []mask.Range) *report.Finding {
	a, p := newAnomaly(run, v, ranges)
	if v.Kind == report.LostWrite {
		a.changes = oracle.MissingFirst(a.changes, run, v.Reference)
	}
	advice := a.advice()
	if run.DSQL {
		advice = a.onDSQL(advice)
	}
	advice.cause = a.withRefusal(advice.cause)
	if run.Plan.Together {
		advice.cause += " All requests were in flight before the first statement ran."
	}
	if slices.ContainsFunc(run.Struck(), (*record.Statement).HasClusterConflict) {
		advice.cause += " At READ COMMITTED only a multi-writer cluster raises this 40001; one PostgreSQL server doesn't."
	}
	if run.Broken != "" && v.Kind != report.Invariant {
		advice.cause += " The invariant fails too: " + firstLine(run.Broken)
	}
	faults := len(run.Struck())
	if run.Plan.ClosesIdle {
		faults++
	}
	return &report.Finding{
		Kind: v.Kind, Title: p.text(a.title(p)), Text: p.text(advice.cause), Mend: advice.fix, Hint: p.text(v.Hint),
		Faults: faults, Switches: run.Switches(), Token: run.Again().Token(),
		Steps: a.steps(p), Copies: a.copies(p), Output: p.text(a.output()),
		Reference: a.reference(), Rows: a.rows(p), Columns: columnsOf(a.changes), Ignore: a.ignore(),
	}
}

// Trace describes a run that has no verdict.
func Trace(run *record.Run) ([]report.Step, []report.Copy) {
	a, p := anomaly{run: run}, printer{secrets: secretsOf(run)}
	return a.steps(p), a.copies(p)
}

// printer prepares the program's texts for a report.
type printer struct {
	ranges  []mask.Range
	secrets secrets
}

func (p printer) text(text string) string { return mask.MoveBack(p.secrets.hide(text), p.ranges) }

func (p printer) compared(text, masked string) compared {
	return compared{strings.TrimSpace(p.text(text)), strings.TrimSpace(p.text(masked))}
}

func (a anomaly) copies(p printer) (copies []report.Copy) {
	for i, c := range a.run.Copies {
		out := report.Copy{Number: i + 1, Status: "no end", Result: p.text(c.Result), Error: p.text(c.Error), Retried: c.ResultIgnored}
		switch c.Status {
		case record.Succeeded:
			out.Status = "success"
			if a.isWorker() {
				out.Status, out.Retried = "idle", false
			} else if c.ResultIsRefusal() {
				out.Status = "refused"
			}
		case record.Failed, record.Panicked:
			out.Status = "error"
			if c.Refused {
				out.Status = "refused"
			}
		case record.Crashed:
			out.Status = "crash"
		case record.Absent:
			out.Status = "not started"
		}
		if slices.Contains(a.Difference.Results, i+1) && a.Reference.Copies[i].Status == record.Succeeded {
			expected := p.text(a.Reference.Copies[i].Result)
			out.Expected, out.Differences = &expected, strings.Join(resultDifferences(a.results(i+1, p)), "\n")
		}
		copies = append(copies, out)
	}
	return copies
}

// output returns the error that the finding is about, if it is about one.
func (a anomaly) output() string {
	switch {
	case a.Kind == report.Panic:
		return a.errorOf(record.Panicked)
	case a.Kind == report.Crash && a.run.ServiceCrash != "":
		return a.run.ServiceCrash
	case a.Kind == report.Crash:
		return a.errorOf(record.Crashed)
	case a.Kind == report.Outage && a.run.Outage != "":
		return a.run.Outage
	default:
		return ""
	}
}

// errorOf returns the error of the last copy with the given status.
func (a anomaly) errorOf(status record.Status) string {
	for _, c := range slices.Backward(a.run.Copies) {
		if c.Status == status {
			return c.Error
		}
	}
	return ""
}

func (a anomaly) reference() string {
	switch {
	case a.Kind == report.HalfDone && a.Reference == nil:
		return "the initial rows"
	case a.ReusesKey:
		return "the first call with the key"
	case a.Reference == nil:
		return ""
	case len(a.run.Copies) == 1 && a.Partial:
		return "the nearest state of the clean run"
	case len(a.run.Copies) == 1:
		return "the clean run"
	}
	var order []string
	for _, number := range a.Reference.Plan.Serial {
		order = append(order, strconv.Itoa(number))
	}
	return "the nearest serial order (" + strings.Join(order, ", ") + ")"
}

// ignore returns the names that silence the finding, or nil if none do.
func (a anomaly) ignore() []string {
	if a.run.Broken != "" || a.extraSuccess() || !a.Difference.CanBeIgnored() {
		return nil
	}
	return a.Difference.Names()
}

// IgnoreOption formats names as the flag --ignore, quoted for a shell, or as the Go field Ignore. It
// returns "" if there are no names.
func IgnoreOption(names []string, asFlag bool) string {
	if len(names) == 0 {
		return ""
	}
	if !asFlag {
		return fmt.Sprintf("Ignore: %#v", names)
	}
	// The flag splits its value at commas and spaces, so a wildcard stands in for those in a name.
	wildcard := func(r rune) rune {
		if r == ',' || unicode.IsSpace(r) || !unicode.IsGraphic(r) {
			return '*'
		}
		return r
	}
	var patterns []string
	for _, name := range names {
		patterns = append(patterns, strings.Map(wildcard, name))
	}
	return "--ignore " + shellword.Quote(strings.Join(patterns, ","))
}

// Short returns the beginning of a statement, for use in a sentence.
func Short(sql string) string {
	found := secrets{}
	found.addStatement(&record.Statement{SQL: sql})
	text := []rune(found.hide(stmtclass.Tidy(sql)))
	if len(text) > 60 {
		return string(text[:57]) + "..."
	}
	return string(text)
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	return line
}

func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
