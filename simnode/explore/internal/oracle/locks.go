package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// With SKIP LOCKED, NOWAIT or a try-lock, a copy gives way to another's lock on purpose. No serial order
// shows that.

// mayGiveWay is false on DSQL, which has no locks, and for workers, which take a skipped job in a later round.
func (s *suspect) mayGiveWay() bool {
	return s.Reference != nil && s.run.Switches() > 0 && !s.run.DSQL && s.run.Recovery == nil
}

// findsLockTaken reports whether a copy that has succeeded has tried a lock, and has got another
// response than the first copy of the reference gets, or than it gets there itself.
func (s *suspect) findsLockTaken(st *record.Statement) bool {
	if !st.Peeks || s.run.Copies[st.At.Copy-1].Status != record.Succeeded {
		return false
	}
	return st.Code == "55P03" || slices.ContainsFunc(s.Reference.Statements, func(free record.Statement) bool {
		return free.Shape == st.Shape && free.At.Nth == st.At.Nth &&
			(free.Tag != st.Tag || !slices.EqualFunc(free.Sample.Rows, st.Sample.Rows, slices.Equal))
	})
}

// givesWay accepts a run that is right without the copies that have found a lock taken and have then
// written nothing.
func givesWay(s *suspect) (subject string, ok bool) {
	if !s.mayGiveWay() {
		return "", false
	}
	lenient := *s.run
	lenient.Copies = slices.Clone(s.run.Copies)
	for _, st := range s.run.Where(s.findsLockTaken) {
		if !s.oracle.leavesRows(s.run, len(s.run.Commits), st.At.Copy) && !updates(s.run, st.At.Copy) {
			lenient.Copies[st.At.Copy-1].Status, subject = record.Failed, st.SQL
		}
	}
	if subject == "" {
		return "", false
	}
	var again Verdict
	again, s.needed = s.oracle.plain().judgeRows(&lenient)
	return subject, again.Kind == ""
}

// skipsRowOfFailedCopy accepts a run in which a copy has skipped a row that another copy held, and that
// one has then failed. Each serial order would have taken that row first. No update may be lost.
func skipsRowOfFailedCopy(s *suspect) (subject string, ok bool) {
	if !s.mayGiveWay() || !s.run.Failed() {
		return "", false
	}
	for i := range s.run.Statements {
		st := &s.run.Statements[i]
		skips := strings.Contains(strings.Join(record.Words(st.SQL), " ")+" ", " skip locked ")
		if skips && s.findsLockTaken(st) && failedCopyHeldLocks(s.run, i) {
			r := race{s.run, Changes(s.Difference), historyOf(s.run), historyOf(s.Reference)}
			return st.SQL, !slices.ContainsFunc(r.differingColumns(), func(e effect) bool { return r.got.shared[e] && r.losesUpdate(e) })
		}
	}
	return "", false
}

// failedCopyHeldLocks reports whether, at the statement with an index, a copy that later fails was inside a
// transaction that had locked or written rows.
func failedCopyHeldLocks(run *record.Run, index int) bool {
	return slices.ContainsFunc(run.Statements[:index], func(held record.Statement) bool {
		goesOn := func(later record.Statement) bool { return later.Transaction == held.Transaction }
		return run.Copies[held.At.Copy-1].Status == record.Failed && held.Role == record.Works && slices.ContainsFunc(run.Statements[index:], goesOn)
	})
}
