package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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
// only shows the rows a little earlier or later. A number or a count that both copies change must be
// read back: a result from its old value may give the same number to both.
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
	for e := range r.got.writers {
		if e.column == inserted && r.findsOrCreates(e.table) && !readsBack(r.run, number, e.table) {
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
// each of them is another copy's, as when both delete a row. Two equal writes of an amount that both have
// read are a lost update.
func (r race) onlyRepeatsOthers(ref *record.Run, number int) bool {
	usual, repeats := writeTags(ref, number), false
	for st := range r.run.StatementsOf(number) {
		if !st.Committed || !st.TriesToWrite() || usual[st.Shape] == st.Tag {
			continue
		}
		repeats = slices.ContainsFunc(slices.Concat(r.run.Statements, ref.Statements), func(other record.Statement) bool {
			return other.At.Copy != number && other.Committed && (r.isSameWrite(ref, st, &other) || r.hasDeletedRowOf(&other, st))
		})
		if !repeats {
			return false
		}
	}
	return repeats && !r.losesAmount()
}

// isSameWrite reports whether a statement has the values of another copy's. A value that the other copy
// changes from run to run, such as a salted hash, may differ. Two copies that have equally updated a row,
// and get different results, may each have claimed it.
func (r race) isSameWrite(ref *record.Run, st, other *record.Statement) bool {
	resultOf := func(st *record.Statement) string { return record.WithoutTimes(r.run.Copies[st.At.Copy-1].Result) }
	if st.Shape != other.Shape || !strings.HasPrefix(st.Tag, "DELETE") && resultOf(st) != resultOf(other) {
		return false
	}
	got, want, wantBefore := valuesOf(st), valuesOf(other), valuesOf(other)
	if i := slices.IndexFunc(ref.Statements, func(s record.Statement) bool { return s.At == other.At }); i >= 0 {
		wantBefore = valuesOf(&ref.Statements[i])
	}
	for i := range min(len(got), len(want), len(wantBefore)) {
		if want[i] != wantBefore[i] {
			got[i] = want[i]
		}
	}
	return slices.Equal(got, want)
}

// valuesOf returns the parameters of a statement, and the parts of its text between quotes, without times.
func valuesOf(st *record.Statement) []string {
	values := strings.Split(record.WithoutTimes(st.SQL), "'")
	for _, arg := range st.Args {
		values = append(values, record.WithoutTimes(fmt.Sprint(arg)))
	}
	return values
}

// hasDeletedRowOf reports whether a statement has deleted from the table in which a write has then found
// no row. The write would have been deleted with its row.
func (r race) hasDeletedRowOf(deletion, write *record.Statement) bool {
	for e, writers := range r.got.writers {
		if e.column == deleted && writers.has(deletion.At.Copy) && !write.Wrote() && record.Mentions(write.SQL, e.table) {
			return true
		}
	}
	return false
}
