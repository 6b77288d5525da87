package oracle

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// A race that leaves the rows of a serial order may still give a copy a result that no serial order
// gives. That is a bug if the copy has only read, or is told of a write that it hasn't got. Two cases
// are accepted, as they are in nearly every application at READ COMMITTED.

// isHarmlessRace reports whether a run ends like a reference, except for the results of such cases.
func (o *Oracle) isHarmlessRace(run, ref *record.Run, got, want mask.Outcome) bool {
	if run.Switches() == 0 && !run.Plan.Together {
		return false
	}
	r := race{run: run, got: historyOf(run), want: historyOf(ref)}
	got.Results, want.Results = maps.Clone(got.Results), maps.Clone(want.Results)
	for i, c := range run.Copies {
		succeeds := ref.Copies[i].Status == record.Succeeded
		switch {
		case c.Status != record.Succeeded:
		case succeeds && r.showsAnotherMoment(ref, i+1), r.onlyRepeatsOthers(ref, i+1):
			delete(got.Results, i+1)
			delete(want.Results, i+1)
		case !succeeds:
			return false
		}
	}
	return o.Masks.Compare(got, want).Size() == 0
}

// showsAnotherMoment reports whether a copy has made its writes of the reference, so that its result
// only shows the rows a little earlier or later. A number that both copies change must be read back:
// a result that is computed from its old value may give the same number to both.
func (r race) showsAnotherMoment(ref *record.Run, number int) bool {
	tags := writeTags(r.run, number)
	if len(tags) == 0 || !maps.Equal(tags, writeTags(ref, number)) {
		return false
	}
	for e, isAmount := range r.got.amounts {
		if isAmount && r.got.shared[e] && !readsBack(r.run, number, e.table) {
			return false
		}
	}
	return true
}

// writeTags returns the command tag of each committed write of a copy, by its shape.
func writeTags(run *record.Run, number int) map[uint32]string {
	tags := map[uint32]string{}
	for st := range run.StatementsOf(number) {
		if st.Committed && (st.Wrote() || st.HidesWrite) {
			tags[st.Shape] = st.Tag
		}
	}
	return tags
}

// readsBack reports whether a copy's last statement on a table is a read.
func readsBack(run *record.Run, number int, table string) (isRead bool) {
	for st := range run.StatementsOf(number) {
		if record.Mentions(st.SQL, table) {
			isRead = st.Role == record.Reads
		}
	}
	return isRead
}

// onlyRepeatsOthers reports whether a copy has sent writes that it doesn't make in the reference, and
// another copy has sent each of them too, as when both delete a row. Two equal writes of an amount
// that both have read are a lost update.
func (r race) onlyRepeatsOthers(ref *record.Run, number int) bool {
	request := func(st *record.Statement) string { return record.WithoutTimes(fmt.Sprint(st.SQL, st.Args)) }
	usual, repeats := writeTags(ref, number), false
	for st := range r.run.StatementsOf(number) {
		if !st.Committed || !st.TriesToWrite() || usual[st.Shape] == st.Tag {
			continue
		}
		repeats = slices.ContainsFunc(r.run.Statements, func(other record.Statement) bool {
			return other.At.Copy != number && other.Committed && other.Shape == st.Shape && request(&other) == request(st)
		})
		if !repeats {
			return false
		}
	}
	return repeats && !r.losesAmount()
}
