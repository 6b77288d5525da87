package oracle

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The rules in this file apply only to recorded requests.

// rewordsRefusal accepts a run that differs only in the wording of a 4xx, as when a constraint takes the
// place of a check. A recorded request succeeds with a 4xx only if that is its recorded status.
func rewordsRefusal(s *suspect) (subject string, ok bool) {
	d := s.Difference
	if len(d.Results) == 0 || d.InRows() {
		return "", false
	}
	return s.run.Copies[d.Results[0]-1].Route, !slices.ContainsFunc(d.Results, func(number int) bool {
		c := s.run.Copies[number-1]
		return c.Route == "" || !c.ResultIsRefusal()
	})
}

// isRetriedRequest reports whether the run is that of a recorded request which has failed and was sent again.
func (s *suspect) isRetriedRequest() bool {
	return s.run.Copies[0].Route != "" && s.run.Copies[0].ResultIgnored
}

// losesSession accepts a retry that differs only in the table from which the request deletes its own
// cookie, as a change of password does.
func losesSession(s *suspect) (subject string, ok bool) {
	if !s.isRetriedRequest() || s.Reference == nil {
		return "", false
	}
	tables := Tables(Changes(s.Difference))
	isCookie := func(value string) bool { return slices.Contains(s.oracle.Recording.Cookies, value) }
	return strings.Join(tables, ""), len(tables) == 1 && slices.ContainsFunc(s.Reference.Statements, func(st record.Statement) bool {
		return strings.HasPrefix(st.Tag, "DELETE") && record.Mentions(st.SQL, tables...) && slices.ContainsFunc(record.ConditionValues(st.SQL, st.Args), isCookie)
	})
}

// isRepeatedByExplore accepts what a retry does beyond finishing the work, unless clients are known to retry.
func isRepeatedByExplore(s *suspect) (subject string, ok bool) {
	isUnfinished := s.Kind == report.HalfDone || s.Kind == report.LostWrite
	return s.differingTables(), s.isRetriedRequest() && !s.oracle.Recording.ClientsRetry && !isUnfinished && s.Kind != selfEvident(s.run).Kind
}

// learnedFailures returns the responses of a run that count as failures although they report no error in a known way.
func learnedFailures(run *record.Run) (list []Exempted) {
	for _, f := range run.LearnedFailures {
		list = append(list, Exempted{Exemption: takenForFailure, Subject: f.Outline, Route: f.Route, Verdict: Verdict{Hint: "the response is " + f.Response}})
	}
	return list
}
