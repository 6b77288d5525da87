package oracle

import (
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// halfDone shows what the copies that failed have left. For a single request whose retry was refused, it
// shows what remains to be done.
func (o *Oracle) halfDone(run *record.Run) Verdict {
	if clean := o.Reference(record.Clean(1)); len(run.Copies) == 1 && run.Copies[0].RetryRefused && clean != nil && !o.AllOrNothing {
		return Verdict{Kind: report.HalfDone, Reference: clean, Difference: o.compare(run, clean, len(clean.Commits)).Difference}
	}
	isRefused := slices.ContainsFunc(run.Copies, func(c record.Copy) bool { return c.Refused || c.RetryRefused })
	kept := rowsOf(run.Commits, run.CopiesWith(record.Failed)...)
	return Verdict{Kind: report.HalfDone, Difference: o.changeOf(run, kept), IsOfNewRule: !isRefused && !o.AllOrNothing}
}

// staysUnfinished reports whether the retry of a single request was refused, and rows of the reference are
// missing. Beside those the retry may have repeated a write, such as that of a log.
func (o *Oracle) staysUnfinished(run, ref *record.Run) bool {
	if len(run.Copies) > 1 || !run.Copies[0].RetryRefused || ref.Failed() {
		return false
	}
	repeated, missing := compareEffects(Changes(o.compare(run, ref, len(ref.Commits)).Difference), historyOf(run), historyOf(ref))
	return repeated && missing
}

// retryKeepsPart reports whether a request has failed between its writes, and its retry has then left other rows
// than one request does. Logs don't count, nor do calls, which no transaction would take back.
func (o *Oracle) retryKeepsPart(run *record.Run, v Verdict) bool {
	c := run.Copies[0]
	if c.Route == "" || !c.ResultIgnored || len(run.Struck()) != 1 || o.Recording.ClientsRetry || v.Kind == report.LostWrite {
		return false
	}
	first := *run
	first.Commits = slices.DeleteFunc(slices.Clone(run.Commits), func(commit record.Commit) bool { return commit.Transaction > c.FirstAttempt })
	kept := o.changeOf(run, first.Rows(len(first.Commits)))
	missing := o.compare(&first, v.Reference, len(v.Reference.Commits)).Difference
	others := append(o.logsOf(v.Reference), record.CallTable)
	return differsBeyond(kept, others) && differsBeyond(missing, others) && differsBeyond(v.Difference, others)
}

// differsBeyond reports whether rows differ in other tables than some.
func differsBeyond(d mask.Difference, tables []string) bool {
	return slices.ContainsFunc(Tables(Changes(d)), func(table string) bool { return !slices.Contains(tables, table) })
}

// logName matches names such as audit_trail, request_logs and OrderHistory. In a small API, nothing else tells
// a log from a table of orders.
var logName = regexp.MustCompile(`(?i:(?:^|[^a-z])(?:logs?|audit(?:s|log)?|history)(?:$|[^a-z]))|[a-z](?:Logs?|History)$`)

// IsNamedLikeLog reports whether a table's name says that it is a log.
func IsNamedLikeLog(table string) bool { return logName.MatchString(table) }

func (o *Oracle) logsOf(run *record.Run) []string { return LogsOf(run, o.Recording.Logs) }

// LogsOf returns the logs to which a run only adds. If it writes nothing else, they are its work, and no logs.
// known is Recording.Logs.
func LogsOf(run *record.Run, known []string) []string {
	changes := run.Rows(len(run.Commits)).Changes()
	logs := slices.DeleteFunc(Tables(changes), func(table string) bool {
		isChanged := slices.ContainsFunc(changes, func(c record.Change) bool { return c.Old != nil && c.Old.Table.Name == table })
		return isChanged || !slices.Contains(known, table) && !logName.MatchString(table)
	})
	if len(logs) == len(Tables(changes)) {
		return nil
	}
	return logs
}

// isPartOfFailedRequest reports whether a run is half done by the rule for each request, and not by AllOrNothing.
func (s *suspect) isPartOfFailedRequest() bool {
	return s.Kind == report.HalfDone && !s.oracle.AllOrNothing && s.run.Failed()
}

// keepsOnlyLogs accepts a request that is refused for good or loses a race, and keeps only entries of logs, or
// refreshed times.
func keepsOnlyLogs(s *suspect) (subject string, ok bool) {
	if !s.isPartOfFailedRequest() {
		return "", false
	}
	kept := rowsOf(s.run.Commits, s.run.CopiesWith(record.Failed)...)
	logs := s.oracle.logsOf(s.oracle.Reference(record.Clean(len(s.run.Copies))))
	subject = strings.Join(Tables(kept.Changes()), ", ")
	return subject, kept.Where(func(row record.Row) bool { return !slices.Contains(logs, row.Table.Name) }).OnlyRefreshes()
}

// succeedsInPart accepts the loser of a race whose response has an error beside the result of another operation.
func succeedsInPart(s *suspect) (subject string, ok bool) {
	failsWhole := func(c record.Copy) bool {
		return c.Status == record.Failed && (c.Refused || c.RetryRefused || !strings.HasPrefix(c.Error, "HTTP 2"))
	}
	return s.differingTables(), s.isPartOfFailedRequest() && len(s.run.Struck()) == 0 && !slices.ContainsFunc(s.run.Copies, failsWhole)
}
