package oracle

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// A run is right if it ends like some serial order of its copies. A copy that has failed may stand
// in that order whole, not at all, or up to any of its commits: it may have committed something and
// then failed honestly. The last copy of an order needs no run of its own for that, since its
// reference has the rows after each commit.

// Outcome returns the rows at the end of a run, and the results of the copies that have succeeded.
func Outcome(run *record.Run) mask.Outcome { return expected(run, run, len(run.Commits)) }

// expected returns the rows after some commits of a reference, with its results for the copies that
// have succeeded in a run.
func expected(run, ref *record.Run, commits int) mask.Outcome {
	o := mask.Outcome{Began: ref.Began, Rows: ref.Rows(commits), Commits: ref.Commits[:commits], Results: map[int]string{}}
	for i, c := range run.Copies {
		if c.Status == record.Succeeded && !c.ResultIgnored {
			o.Results[i+1] = ref.Copies[i].Result
		}
	}
	return o
}

// ExtraSuccesses returns the copies that have succeeded in a run and not in a reference, which may be nil.
func ExtraSuccesses(run, ref *record.Run) []int {
	isExpected := func(number int) bool { return ref == nil || ref.Copies[number-1].Status == record.Succeeded }
	return slices.DeleteFunc(run.CopiesWith(record.Succeeded), isExpected)
}

// SameStatuses reports whether the same copies have succeeded and failed in two runs.
func SameStatuses(a, b *record.Run) bool {
	return slices.EqualFunc(a.Copies, b.Copies, func(a, b record.Copy) bool { return a.Status == b.Status })
}

// ends returns after how many of a reference's commits its rows may be those of a run, most first.
func ends(run, ref *record.Run) []int {
	if ref.Hang != "" {
		return nil
	}
	n := len(ref.Commits)
	all := []int{n}
	last := ref.Plan.Serial[len(ref.Plan.Serial)-1]
	for ; run.Copies[last-1].Status == record.Failed && n > 0 && ref.Commits[n-1].Copy == last; n-- {
		all = append(all, n-1)
	}
	return all
}

const (
	// maxEnds is the number of a reference's states up to which a run is compared with each.
	maxEnds = 32
	// nearEnds is how many of the nearest states stand in for more, since an exemption may accept a few rows.
	nearEnds = 4
)

// likelyEnds is ends without the states of a long reference that are far from the run's, the nearest first. One
// comparison costs as much as the whole reference, so a loop of autocommit writes would else take quadratic time.
func (o *Oracle) likelyEnds(run, ref *record.Run) []int {
	all := ends(run, ref)
	if len(all) <= maxEnds || o.compensations(run, ref)[refund] != nil { // refunds may lead back to any state
		return all
	}
	distances := o.Masks.Distances(Outcome(run), ref)
	offset := func(commits int) int { return max(commits-len(run.Commits), len(run.Commits)-commits) }
	slices.SortStableFunc(all, func(a, b int) int { return cmp.Or(distances[a]-distances[b], offset(a)-offset(b)) })
	var likely []int
	for i, commits := range all {
		if i < nearEnds || distances[commits] == 0 || offset(commits) <= 1 {
			likely = append(likely, commits)
		}
	}
	return likely
}

// absent stands in a plan's Halt, while it is made, for a copy that doesn't take part.
const absent = -1

// serialPlans gives the plans of the references that a run may end like, the likeliest first.
func serialPlans(run *record.Run) iter.Seq[record.Plan] {
	return func(yield func(record.Plan) bool) {
		order := byEnd(run)
		for _, halts := range haltsOf(run) {
			var plan record.Plan
			present := slices.DeleteFunc(slices.Clone(order), func(number int) bool { return halts[number] == absent })
			for _, number := range present {
				plan.Halt[number] = halts[number]
			}
			for plan.Serial = range permutations(present) {
				if len(present) > 0 && plan.Halt[plan.Serial[len(present)-1]] == 0 && !yield(plan) {
					return
				}
			}
		}
	}
}

// haltsOf returns each way to let the copies that have failed run whole, not at all, or in part.
func haltsOf(run *record.Run) [][record.MaxCopies + 1]int {
	all := [][record.MaxCopies + 1]int{{}}
	for _, number := range run.CopiesWith(record.Failed) {
		choices := []int{absent}
		for _, commit := range run.Commits {
			if commit.Copy == number {
				choices = append(choices, len(choices))
			}
		}
		for _, halts := range slices.Clone(all) {
			for _, halts[number] = range choices {
				all = append(all, halts)
			}
		}
	}
	return all
}

// byEnd returns the copies in the order of their last steps.
func byEnd(run *record.Run) (order []int) {
	for _, step := range slices.Backward(run.Steps) {
		if !slices.Contains(order, step.Copy) {
			order = append(order, step.Copy)
		}
	}
	slices.Reverse(order)
	return order
}

// permutations gives each order of some copies, theirs first.
func permutations(copies []int) iter.Seq[[]int] {
	return func(yield func([]int) bool) {
		if len(copies) <= 1 {
			yield(copies)
			return
		}
		for i, first := range copies {
			for rest := range permutations(slices.Concat(copies[:i], copies[i+1:])) {
				if !yield(append([]int{first}, rest...)) {
					return
				}
			}
		}
	}
}

// Reference returns the latest reference for a plan, or nil.
func (o *Oracle) Reference(plan record.Plan) *record.Run { return o.references[plan.String()] }

// Unordered reports whether a copy has been seen to work on several connections at once, or to commit
// in no fixed order.
func (o *Oracle) Unordered() bool { return o.unordered }

// SerialWithSameWrites returns the plan of a reference that a run may end like once the masks have learned
// from it: the likeliest one with the run's writes. A request that the clean run refuses may store a random
// code in another order.
func (o *Oracle) SerialWithSameWrites(run *record.Run) (_ record.Plan, ok bool) {
	for plan := range serialPlans(run) {
		ref := o.references[plan.String()]
		if ref == nil {
			break
		}
		sameWrites := true
		for i := range run.Copies {
			sameWrites = sameWrites && maps.Equal(writeTags(run, i+1), writeTags(ref, i+1))
		}
		if sameWrites {
			return plan, true
		}
	}
	return record.Plan{}, false
}
