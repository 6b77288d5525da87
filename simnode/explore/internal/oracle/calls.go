package oracle

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// dropsNotices accepts the calls with which a program answers a failure, such as an alert.
func dropsNotices(c *comparison) (subject string, ok bool) { return c.dropCalls(notice) }

// dropsRefunds accepts a refund after a failure, and the call that it takes back.
func dropsRefunds(c *comparison) (subject string, ok bool) { return c.dropCalls(refund) }

// dropCalls removes the compensations with a purpose from the run's side, and returns the endpoint of the first.
func (c *comparison) dropCalls(p purpose) (endpoint string, ok bool) {
	list := c.oracle.compensations(c.run, c.Reference)[p]
	if len(list) == 0 {
		return "", false
	}
	c.got.Rows = maps.Clone(c.got.Rows)
	for _, call := range list {
		c.got.Rows.Merge(call.Rows, -1)
	}
	return list[0].endpoint, true
}

// compensations returns the calls of a run that need no counterpart in a reference. A program may answer
// a failure with calls that a run without one never makes. Such a call that looks like a refund also
// takes back one earlier call, which follows it in the list; any other, such as an alert, doesn't.
func (o *Oracle) compensations(run, ref *record.Run) map[purpose][]call {
	made := callsOf(run)
	if len(made) == 0 || !hasFailure(run) {
		return nil
	}
	purposes := make([]purpose, len(made))
	surplus := map[string]int{} // of work, by endpoint
	usual := map[callKind]*usualCalls{}
	for i, c := range made {
		kind := o.kindOf(c)
		if usual[kind] == nil {
			usual[kind] = o.usualCalls(kind, ref)
		}
		if purposes[i] = o.purposeOf(c, usual[kind]); purposes[i] == work {
			surplus[c.endpoint]++
		}
	}
	for _, c := range callsOf(ref) {
		surplus[c.endpoint]--
	}
	found := map[purpose][]call{}
	var worked, refunded [record.MaxCopies + 1]int
	var open []call // work that no refund has taken back
	for i, c := range made {
		switch purposes[i] {
		case work:
			open = append(open, c)
			worked[c.Copy]++
		case notice:
			found[notice] = append(found[notice], c)
		case refund:
			// One refund may be a precaution. Beyond that, more refunds than calls pay back twice.
			if refunded[c.Copy]++; refunded[c.Copy] > max(worked[c.Copy], 1) {
				continue
			}
			found[refund] = append(found[refund], c)
			if j := o.takenBack(c, open, surplus); j >= 0 {
				found[refund] = append(found[refund], open[j])
				surplus[open[j].endpoint]--
				open = slices.Delete(open, j, j+1)
			}
		}
	}
	return found
}

// hasFailure reports whether a program has seen an error or has returned one.
func hasFailure(run *record.Run) bool {
	return run.Failed() || slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return st.Failed() })
}

// purpose is why a program has made a call in a run with a failure.
type purpose uint8

const (
	// work is what the program also does without a failure.
	work purpose = iota + 1
	notice
	refund
)

// callKind is what the calls that are compared with the same usualCalls have in common.
type callKind struct {
	endpoint string
	undoes   bool
	copy     int
}

func (o *Oracle) kindOf(c call) callKind { return callKind{c.endpoint, o.undoes(c), c.Copy} }

// usualCalls has the calls of one kind that a program makes without a failure.
type usualCalls struct {
	calls []call
	// next follows the latest match. A loop makes its calls in the same order in each run, so a search begins there.
	next int
}

// usualCalls returns the calls of the copies that succeed in a reference, and those of the kind's own copy in the
// clean run.
func (o *Oracle) usualCalls(kind callKind, ref *record.Run) *usualCalls {
	clean := o.Reference(record.Clean(len(ref.Copies)))
	return &usualCalls{calls: slices.DeleteFunc(slices.Concat(callsOf(ref), callsOf(clean)), func(u call) bool {
		return u.endpoint != kind.endpoint || o.undoes(u) != kind.undoes ||
			u.status() != record.Succeeded || u.run != ref && u.Copy != kind.copy
	})}
}

func (u *usualCalls) contains(c call, masks *mask.Masks) bool {
	for i := range u.calls {
		if at := (u.next + i) % len(u.calls); masks.Compare(c.outcome(), u.calls[at].outcome()).Size() == 0 {
			u.next = at + 1
			return true
		}
	}
	return false
}

func (o *Oracle) purposeOf(c call, usual *usualCalls) purpose {
	switch {
	case len(usual.calls) == 0 && o.undoes(c):
		return refund
	case len(usual.calls) == 0:
		return notice
	case c.status() == record.Failed && !o.AllOrNothing && !usual.contains(c, o.Masks): // such as a mail that says "failed"
		return notice
	default:
		return work
	}
}

func (o *Oracle) undoes(c call) bool {
	return calls.Undoes(c.row) || o.trustsNames && calls.MayUndo(c.row)
}

// possibleRefunds returns the stubs that have got a call which may or may not be a refund.
func possibleRefunds(run *record.Run) (stubs []string) {
	for _, c := range callsOf(run) {
		if stub := calls.Stub(c.row); !slices.Contains(stubs, stub) && calls.MayUndo(c.row) && !calls.Undoes(c.row) {
			stubs = append(stubs, stub)
		}
	}
	return stubs
}

// reusedKey returns the verdict on a call that has the Idempotency-Key of an earlier one, and other values.
func (o *Oracle) reusedKey(run *record.Run) Verdict {
	if o.Masks == nil { // see JudgeAlone
		return Verdict{}
	}
	for _, c := range run.RepeatedCalls {
		if d := o.Masks.Compare(mask.Outcome{Began: run.Began, Rows: c.Again}, mask.Outcome{Began: run.Began, Rows: c.First}); d.Size() > 0 {
			return Verdict{Kind: report.WrongRows, Reference: o.Reference(record.Clean(len(run.Copies))), Difference: d, ReusesKey: true}
		}
	}
	return Verdict{}
}

// UncomparedCalls returns the endpoints to which a run has sent a body that can't be compared.
func UncomparedCalls(run *record.Run) (endpoints []string) {
	for _, c := range callsOf(run) {
		if calls.IsOpaque(c.row) && !slices.Contains(endpoints, c.endpoint) {
			endpoints = append(endpoints, c.endpoint)
		}
	}
	return endpoints
}

// takenBack returns the index of the call that a refund takes back, or -1. That is its copy's latest
// call to an endpoint with a surplus. Without AllOrNothing any other call may stay, as it would after
// an honest error.
func (o *Oracle) takenBack(refund call, open []call, surplus map[string]int) int {
	latest := -1
	for i, c := range slices.Backward(open) {
		switch {
		case c.Copy != refund.Copy:
		case surplus[c.endpoint] > 0:
			return i
		case o.AllOrNothing && c.status() == record.Failed:
			latest = max(latest, i)
		}
	}
	return latest
}

// RepeatsCall reports whether a run has called an endpoint of a stub more often than its reference.
func RepeatsCall(run *record.Run, v Verdict) bool {
	return slices.ContainsFunc(v.Difference.Extra, func(row record.Row) bool { return IsRepeatedCall(record.Change{New: &row}, run, v.Reference) })
}

// call is a call of a stub in a run.
type call struct {
	record.Commit
	run      *record.Run
	row      record.Row
	endpoint string
}

// status is how the copy that has made the call has ended.
func (c call) status() record.Status { return c.run.Copies[c.Copy-1].Status }

func (c call) outcome() mask.Outcome { return mask.Outcome{Began: c.run.Began, Rows: c.Rows} }

func callsOf(run *record.Run) (list []call) {
	if run == nil {
		return nil
	}
	for _, commit := range run.Commits {
		for _, row := range commit.Rows {
			if row.Table.Name == record.CallTable && row.Count > 0 {
				list = append(list, call{commit, run, row, calls.Endpoint(row)})
			}
			break // a call is a commit of its own
		}
	}
	return list
}
