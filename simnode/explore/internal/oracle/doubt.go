package oracle

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Behaviour decides whether a run differs. A name, or a likeness to something harmless, only turns a
// finding into a request for the user's decision. Two rules do let a run pass by a name: package mask
// excuses the growth of a process ID, and calls.Undoes accepts a refund that has the stub's ID.

// Doubt says why an anomaly may be harmless. The zero value is no doubt.
type Doubt struct {
	Reason DoubtReason
	// Names has the names that accept the difference when they are ignored.
	Names []string
	// Copy is the number of the copy whose result MayReportError.
	Copy int
}

// DoubtReason is a harmless explanation of an anomaly that can't be verified.
type DoubtReason uint8

// The reasons.
const (
	NoDoubt DoubtReason = iota
	// MayReportError is a successful response that may tell its client of a failure.
	MayReportError
	// MayBeBookkeeping is a worker's row that may only record an attempt.
	MayBeBookkeeping
	// MayBeRefund is a call whose name or ID suggests that it takes back another.
	MayBeRefund
	// MayBeDuration is a number in a result that is named like a measured time.
	MayBeDuration
)

// Queue is what is known about the job queue of workers.
type Queue interface {
	// SuggestsBookkeeping reports whether a table.column, or a table, is named like a record of attempts.
	SuggestsBookkeeping(name string) bool
	// Writes reports whether a run without faults changes a table.
	Writes(table string) bool
}

// withDoubt adds its Doubt to the verdict on a run's rows and results.
func (o *Oracle) withDoubt(run *record.Run, v Verdict) (_ Verdict, needed *record.Plan) {
	if stubs := possibleRefunds(run); stubs != nil {
		byName := *o
		byName.trustsNames, byName.isReported = true, nil
		other, needed := byName.judgeRows(run)
		if needed != nil {
			return Verdict{}, needed
		}
		if (other.Kind == "") != (v.Kind == "") {
			if v.Kind == "" {
				v = other
			}
			v.Doubt = Doubt{Reason: MayBeRefund, Names: stubs}
			return v, nil
		}
	}
	if v.Reference == nil {
		return v, nil
	}
	if o.Queue != nil {
		names := v.Difference.Names()
		v.Bookkeeping = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return !o.Queue.SuggestsBookkeeping(name) && !o.logsFailures(v.Difference, name)
		})
		if len(names) > 0 && len(v.Bookkeeping) == len(names) {
			v.Doubt = Doubt{Reason: MayBeBookkeeping, Names: names}
		}
		return v, nil
	}
	if names := namedDurations(v.Difference); names != nil {
		v.Doubt = Doubt{Reason: MayBeDuration, Names: names}
		return v, nil
	}
	return o.withErrorResponses(run, v)
}

// maxCount is more than a job's ID or its count of attempts reaches in a run.
const maxCount = 25

// logsFailures reports whether only a failure writes a table, and each new row has a message and no amount.
func (o *Oracle) logsFailures(d mask.Difference, table string) bool {
	isMessage := func(v hook.Value) bool {
		return len(letters.FindAllString(v.Text, 2)) > 1 && strings.Contains(v.Text, " ")
	}
	isAmount := func(v hook.Value) bool {
		n, err := strconv.Atoi(mask.MoveBack(v.Text, o.Masks.Ranges))
		return record.IsNumber(v) && (err != nil || n < 0 || n > maxCount)
	}
	rows := slices.DeleteFunc(slices.Clone(d.Extra), func(row record.Row) bool { return row.Table.Name != table })
	return len(rows) > 0 && !o.Queue.Writes(table) && !slices.ContainsFunc(rows, func(row record.Row) bool {
		return !slices.ContainsFunc(row.Values, isMessage) || slices.ContainsFunc(row.Values, isAmount)
	})
}

var (
	letters       = regexp.MustCompile(`\pL+`)
	namedDuration = regexp.MustCompile(`(?i)(\w*(?:elapsed|duration|took|latency)\w*)"\s*:\s*[\d.]+`)
)

// namedDurations returns the names of the JSON fields that are named like durations, if nothing else
// differs. Such a number may be 0 in each clean run, and 1 after the pause of a retry.
func namedDurations(d mask.Difference) (names []string) {
	for _, number := range d.Results {
		got, want := d.MaskedResults(number)
		if d.InRows() || got == want || namedDuration.ReplaceAllString(got, "$1") != namedDuration.ReplaceAllString(want, "$1") {
			return nil
		}
		for _, match := range namedDuration.FindAllStringSubmatch(got, -1) {
			names = append(names, mask.ResultTable+"."+match[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// withErrorResponses doubts a verdict if the run would be right had some requests reported an error,
// and their responses may do so.
func (o *Oracle) withErrorResponses(run *record.Run, v Verdict) (_ Verdict, needed *record.Plan) {
	if !o.Responses {
		return v, nil
	}
	lenient, doubt := *run, Doubt{}
	lenient.Copies = slices.Clone(run.Copies)
	for i, c := range run.Copies {
		if c.Status == record.Succeeded && o.mayReportError(run, v.Reference, i+1) {
			lenient.Copies[i].Status, doubt = record.Failed, Doubt{Reason: MayReportError, Copy: i + 1}
		}
	}
	if doubt.Reason == NoDoubt {
		return v, nil
	}
	again, needed := o.plain().judgeRows(&lenient)
	if again.Kind == "" {
		v.Doubt = doubt
	}
	return v, needed
}

// mayReportError reports whether a copy has stopped at an error, and its result shows that it has
// noticed. A result that only lacks the data of the failed statement doesn't show that.
func (o *Oracle) mayReportError(run, ref *record.Run, number int) bool {
	var failed *record.Statement
	for _, st := range run.StatementsOf(number) {
		if st.Failed() {
			failed = cmp.Or(failed, st)
		} else if st.UsesData() {
			failed = nil
		}
	}
	resultOf := func(r *record.Run) mask.Outcome {
		return mask.Outcome{Began: r.Began, Results: map[int]string{number: r.Copies[number-1].Result}}
	}
	got, want := o.Masks.Compare(resultOf(run), resultOf(ref)).MaskedResults(number)
	if failed == nil || got == want {
		return false
	}
	usual := append(letters.FindAllString(want, -1), "null")
	hasNewWord := slices.ContainsFunc(letters.FindAllString(got, -1), func(word string) bool { return !slices.Contains(usual, word) })
	lacksData := slices.ContainsFunc(ref.Statements, func(st record.Statement) bool { return st.Shape == failed.Shape && st.Rows > 0 })
	o.errorResponses[got] = o.errorResponses[got] || hasNewWord || !lacksData
	return o.errorResponses[got]
}
