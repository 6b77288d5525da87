package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/anywriter/anywriter/internal/simsupport/shellword"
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
	switch a.Kind {
	case report.Panic:
		return a.errorOf(record.Panicked)
	case report.Crash:
		return cmp.Or(a.run.ServiceCrash, a.errorOf(record.Crashed))
	case report.Outage:
		return a.run.Outage
	default:
		return ""
	}
}

// errorOf returns the error of the last copy with the given status.
func (a anomaly) errorOf(status record.Status) string {
	if numbers := a.run.CopiesWith(status); numbers != nil {
		return a.run.Copies[slices.Max(numbers)-1].Error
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

// Doubt says why a run can't be judged, and what the user can do about it. asFlags selects the wording
// for the command.
func Doubt(run *record.Run, v oracle.Verdict, ranges []mask.Range, asFlags bool) string {
	a, p := newAnomaly(run, v, ranges)
	when := strings.TrimSpace(cmp.Or(a.afterFaults(), "beside another copy"))
	accept := "accept it with " + IgnoreOption(v.Doubt.Names, asFlags)
	switch v.Doubt.Reason {
	case oracle.MayReportError:
		remedy := "set ErrorPattern to a regular expression that matches it"
		if asFlags {
			remedy = "pass --error-pattern with a regular expression that matches it"
		}
		result := strings.Join(strings.Fields(p.text(run.Copies[v.Doubt.Copy-1].Result)), " ")
		return fmt.Sprintf("%s, the request gets another response: %s. If that reports the error, %s. Otherwise the service has ignored the error.",
			when, excerpt(strings.Map(graphicOnly, result), 0, 200), remedy)
	case oracle.MayBeDuration:
		return fmt.Sprintf("%s, %s. Only its name says that the number is a measured time. If it is, leave it out of the result, or %s",
			when, strings.Map(graphicOnly, a.summarizeResult(v.Difference.Results[0], 1, p)), accept)
	}
	difference := strings.Map(graphicOnly, p.text(a.summarize()))
	if v.Doubt.Reason == oracle.MayBeRefund {
		return fmt.Sprintf("%s, %s. A call may take another one back. If it does, let the stub respond with an ID that a call such as /refunds then sends, or %s",
			when, difference, accept)
	}
	return fmt.Sprintf("%s, %s. That may be the queue's record of its attempts, or a bug. If it is harmless, %s", when, difference, accept)
}

// graphicOnly replaces a character that a terminal would interpret.
func graphicOnly(r rune) rune {
	if unicode.IsGraphic(r) {
		return r
	}
	return unicode.ReplacementChar
}

// Harmless describes a difference that an exemption has accepted. The caller sets Routes and Replay.
// withTrace adds the run's steps.
func Harmless(run *record.Run, e oracle.Exempted, ranges []mask.Range, withTrace bool) report.Harmless {
	a, p := newAnomaly(run, e.Verdict, ranges)
	text := a.acceptedDifference(p)
	if when := strings.TrimSpace(a.afterFaults()); when != "" {
		text = when + ", " + text
	}
	h := report.Harmless{
		Rule: e.Exemption.Name, Reason: e.Exemption.Reason, Subject: Short(p.text(e.Subject)),
		Text: excerpt(strings.Join(strings.Fields(p.text(text)), " "), 0, maxHarmlessRunes), Token: run.Again().Token(),
	}
	if withTrace {
		h.Steps, h.Copies = a.steps(p), a.copies(p)
	}
	return h
}

// maxHarmlessRunes limits the text of a difference, which may quote a result.
const maxHarmlessRunes = 200

// acceptedDifference says in a few words what differs.
func (a anomaly) acceptedDifference(p printer) string {
	if a.Kind == "" && a.Hint != "" { // nothing differs once the rule is applied
		return a.Hint
	}
	if a.Kind == report.OpenTransaction {
		return fmt.Sprintf("no COMMIT or ROLLBACK follows %q", Short(p.text(a.Statement.SQL)))
	}
	if a.Kind == report.NotRetried {
		return "the " + a.subject() + " fails at its first conflict"
	}
	if a.Difference.InRows() {
		return a.summarize()
	}
	if numbers := oracle.ExtraSuccesses(a.run, a.Reference); len(numbers) > 0 {
		return fmt.Sprintf("copy %d succeeds with %s, and fails when the copies run one at a time", numbers[0],
			cmp.Or(excerpt(firstLine(p.text(a.run.Copies[numbers[0]-1].Result)), 0, 40), "no result"))
	}
	if len(a.Difference.Results) > 0 {
		return a.summarizeResult(a.Difference.Results[0], 1, p)
	}
	return "the run shows the anomaly " + fmt.Sprintf("%q", a.Kind)
}
