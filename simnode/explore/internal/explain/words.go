package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// faultWords describes a statement's fault beside it.
func faultWords(st *record.Statement) string {
	switch {
	case st.Fault == record.Conflict:
		return "fails with 40001"
	case st.Fault == record.CutBefore:
		return "the connection is cut before it runs"
	case st.Fault == record.CutAfter && lostCommit(st):
		return "it is committed, but the answer is lost"
	case st.Fault == record.CutAfter:
		return "it runs, but the connection is cut"
	case st.Fault == record.CutWithin && lostCommit(st):
		return "it is committed, but the connection is cut after the first row"
	case st.Fault == record.CutWithin:
		return "the connection is cut after the first row"
	case st.Fault == record.Lag:
		return "a lagging node answers, without the last commit"
	default:
		return ""
	}
}

func lostCommit(st *record.Statement) bool {
	return (st.Fault == record.CutAfter || st.Fault == record.CutWithin) && st.Committed && st.MayCommit()
}

// after names the faults in a title, such as " after a lost COMMIT".
func (s story) after() string {
	var faults []string
	for _, st := range s.run.Struck() {
		switch {
		case lostCommit(st):
			faults = append(faults, "a lost COMMIT")
		case st.Fault == record.Conflict:
			faults = append(faults, "a conflict (40001)")
		case st.Fault == record.Lag:
			faults = append(faults, "a read from a lagging node")
		case st.Fault == record.CutWithin:
			faults = append(faults, "a cut within a result")
		default:
			faults = append(faults, "a lost connection")
		}
	}
	if faults == nil {
		return ""
	}
	if len(faults) == 2 && faults[0] == faults[1] {
		faults[1] = "another"
	}
	return " after " + strings.Join(faults, " and ")
}

func (s story) title() string {
	name, detail := string(s.Kind), Difference(s.Difference)
	switch s.Kind {
	case report.Hang:
		detail = s.run.Hang
	case report.OpenTransaction:
		name = "a transaction stays open"
	case report.LostLock:
		name = "a write without its advisory lock"
	case report.Invariant:
		name, detail = "the invariant is broken", firstLine(s.run.Broken)
	case report.Panic, report.Contention:
		detail = strings.TrimPrefix(firstLine(s.failure()), "panic: ")
	case report.Duplicate:
		name = "duplicate by check-then-insert"
	case report.WrongAfterError:
		name = "an error with wrong rows"
	case report.HalfDone:
		detail = "the program fails, and keeps a part of its writes"
	}
	if detail == "" && s.bothWin() {
		detail = "a copy succeeds that would fail if they came one after the other"
	}
	if detail == "" && len(s.Difference.Results) > 0 {
		detail = s.resultDifference(s.Difference.Results[0])
	}
	if s.Kind != report.StaleRead {
		name += s.after()
	}
	return strings.TrimSuffix(name+": "+detail, ": ")
}

// bothWin reports whether a copy has succeeded that fails in the reference, as when a token is used twice.
func (s story) bothWin() bool {
	for i, c := range s.run.Copies {
		if s.Reference != nil && c.Status == record.Succeeded && s.Reference.Copies[i].Status != record.Succeeded {
			return true
		}
	}
	return false
}

// bothWrite reports whether more copies have written than in the reference.
func (s story) bothWrite() bool {
	writers := func(run *record.Run) int {
		copies := map[int]bool{}
		for i := range run.Statements {
			if st := &run.Statements[i]; st.Committed && st.Wrote() {
				copies[st.At.Copy] = true
			}
		}
		return len(copies)
	}
	return s.Reference != nil && writers(s.run) > max(1, writers(s.Reference))
}

func (s story) resultDifference(number int) string {
	got, want := s.run.Copies[number-1], s.Reference.Copies[number-1]
	if s.Difference.Links {
		return "the result has the id of the wrong row, or of one that was rolled back"
	}
	a, b := strings.TrimSpace(got.Result), strings.TrimSpace(want.Result)
	if len(a)+len(b) > 80 || a == b {
		return "the result differs"
	}
	return fmt.Sprintf("the result is %q instead of %q", a, b)
}

// failure is the error of a copy that has panicked, or else of the last one that has failed.
func (s story) failure() (text string) {
	for _, c := range s.run.Copies {
		if c.Status == record.Panicked {
			return c.Error
		}
		if c.Status == record.Failed {
			text = c.Error
		}
	}
	return text
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

func (s story) who(number int) string {
	if len(s.run.Copies) == 1 {
		return "the program"
	}
	return fmt.Sprintf("copy %d", number)
}

func (s story) text() string {
	text := s.cause()
	if s.run.Broken != "" && s.Kind != report.Invariant {
		text += " The invariant is broken too: " + firstLine(s.run.Broken)
	}
	return text
}

func (s story) cause() string {
	lost := slices.ContainsFunc(s.run.Struck(), lostCommit)
	switch s.Kind {
	case report.WrittenTwice:
		if lost {
			return "The commit took effect, but its answer was lost. The program took the error for a failure, and did the work again."
		}
		return "The program started again after the error, and repeated work that was committed before it."
	case report.LostWrite:
		return "The program reports success, but a write that failed was never made again."
	case report.PartialResult:
		return "The connection broke in the middle of a result, and the program took the first rows for all."
	case report.StaleRead:
		return "The program reads after its own commit, and acts on the answer of a node that doesn't have that commit yet."
	case report.WrongRows:
		return "The program reports success, but the rows aren't those of a run without the fault."
	case report.WrongResult:
		return "The program reports success and the rows are right, but its result isn't that of a run without the fault."
	case report.WrongAfterError:
		return "The program reports an error, and leaves rows that a run without the fault never passes through."
	case report.HalfDone:
		return "The program's writes are in several transactions, and an error between them leaves the first ones."
	case report.LostUpdate:
		return "Two copies have read a row before either wrote it, so one has written what follows from an old value."
	case report.Duplicate:
		return "Each copy has checked before the other had written, so both have done what only one should."
	case report.WriteSkew:
		return "Each copy has decided on rows that the other one changed meanwhile. No order of the copies, one after the other, ends like this."
	case report.NotSerial:
		if s.bothWin() || s.bothWrite() {
			return "Each copy has checked before the other had written, so both have got what only one should."
		}
		return "A copy has seen the rows at two different times. No order of the copies, one after the other, ends like this."
	case report.Contention:
		return "A copy fails only because another runs at the same time."
	case report.Hang:
		return "The program didn't end, and was stopped."
	case report.OpenTransaction:
		return fmt.Sprintf("No COMMIT or ROLLBACK follows %q. Its writes are lost, and it keeps its connection and its locks.", Short(s.Statement.SQL))
	case report.LostLock:
		return fmt.Sprintf("%q runs without an advisory lock. In the clean run %s holds one there.", Short(s.Statement.SQL), s.who(s.Statement.At.Copy))
	case report.Invariant:
		return "The invariant doesn't hold at the end of this run."
	default:
		return "A function has panicked."
	}
}

// Short gives the beginning of a statement, for a sentence about it.
func Short(sql string) string {
	text := []rune(stmtclass.Tidy(sql))
	if len(text) > 60 {
		return string(text[:57]) + "..."
	}
	return string(text)
}

func (s story) mend() string {
	lost := slices.ContainsFunc(s.run.Struck(), lostCommit)
	switch {
	case s.Kind == report.WrittenTwice && lost:
		return "After an error at COMMIT the outcome is unknown. Retry only 40001 and 40P01, or make the work idempotent: give it a key that a unique index refuses the second time."
	case s.Kind == report.WrongAfterError && lost:
		return "After an error at COMMIT the outcome is unknown. Find out what has happened before you undo or compensate anything."
	case s.Kind == report.NotSerial && (s.bothWin() || s.bothWrite()):
		return "Check and write in one statement (UPDATE ... WHERE the condition) and look at the number of rows, or lock the row with SELECT ... FOR UPDATE."
	case s.Kind == report.Hang && !s.run.SelfLocked:
		return "Bound each retry loop, begin a new transaction for each attempt, and release locks on every path. If the program only needs more time, raise the timeout."
	default:
		return mends[s.Kind]
	}
}

const ignoreHint = " If the rows may differ, as a log's may, ignore their table or column."

var mends = map[report.Kind]string{
	report.WrittenTwice:    "Put the writes into one transaction and retry that whole, or retry only the part that has failed.",
	report.LostWrite:       "Check the error of every statement and of COMMIT, and return it or retry the whole transaction." + ignoreHint,
	report.PartialResult:   "Check for an error after the last row (rows.Err in Go).",
	report.StaleRead:       "Read in the transaction that writes, or use RETURNING. Otherwise read on the node that took the write, or with a causality token.",
	report.WrongRows:       "Check every error, and begin each attempt afresh: keep no ids, sums or lists from an attempt that was rolled back." + ignoreHint,
	report.WrongResult:     "Check every error, and compute the result afresh in each attempt. If a retry finds its work done, return what the first attempt would have.",
	report.WrongAfterError: "Stop at the first error, and keep writes that belong together in one transaction." + ignoreHint,
	report.HalfDone:        "Put the writes into one transaction.",
	report.LostUpdate:      "Let the statement compute the value (SET n = n + 1), lock the row with SELECT ... FOR UPDATE, or use REPEATABLE READ and retry 40001.",
	report.Duplicate:       "Add a unique index and use INSERT ... ON CONFLICT, or take a lock before the check: SELECT ... FOR UPDATE on a row that exists, or an advisory lock.",
	report.WriteSkew:       "Use SERIALIZABLE and retry 40001, or lock every row that the decision rests on with SELECT ... FOR UPDATE.",
	report.NotSerial:       "Read what belongs together in one statement or one REPEATABLE READ transaction, and take results from RETURNING.",
	report.Contention:      "Retry 40001 and 40P01, take locks in one order, and insert with ON CONFLICT.",
	report.Hang:            "Run the statement in the transaction that holds the lock, and end each transaction before the next attempt.",
	report.OpenTransaction: "End the transaction on every path: defer the rollback right after BEGIN, and commit at the end.",
	report.LostLock:        "A session's advisory lock ends with its connection. Do the work on the connection that holds the lock, and take it again after a reconnect; or use pg_advisory_xact_lock.",
	report.Invariant:       "Put the writes that keep the invariant into one transaction, and lock the rows that they depend on. The invariant is checked after runs that fail, too.",
	report.Panic:           "Check each error before you use the value that comes with it.",
}
