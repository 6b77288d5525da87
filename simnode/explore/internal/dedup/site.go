package dedup

import (
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/oracle"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// lineNumber is left out of a site, because it moves with each edit.
var lineNumber = regexp.MustCompile(`:\d+`)

// ownError matches the report of a mistake in a handler, as opposed to a driver's error that nothing catches.
var ownError = regexp.MustCompile(`\b(Type|Reference|Range)Error: `)

// siteOf returns the value of anomaly.site.
func (a anomaly) siteOf(run *record.Run, v oracle.Verdict, logs []string) string {
	struck, isDeath := run.Struck(), a.kind == report.Crash || a.kind == report.Panic
	switch {
	case v.Doubt.Reason != oracle.NoDoubt, isDeath && ownError.MatchString(run.ServiceCrash):
		return ""
	case slices.Contains(a.fixes, driverResends):
		return driverResends
	case isDeath && len(a.causes) > 0:
		return "stack " + digest(lineNumber.ReplaceAllString(a.causes[0], ""))
	case (isDeath || a.kind == report.Outage) && run.LostConnection():
		return "after a lost connection"
	case isDeath && len(struck) > 0:
		return "after an error"
	case a.kind == race, a.kind == report.HalfDone:
		return logSite(run, v, logs)
	case a.kind == report.Invariant && run.Plan.IsSerial():
		return "without a fault " + digest(a.causes...)
	case a.kind == ignoredError && len(struck) == 1 && !run.Copies[0].ResultIgnored:
		return insertSite(struck[0], v.Reference)
	default:
		return ""
	}
}

// insertTarget finds the table of an INSERT. The rest of an ORM's text depends on the row.
var insertTarget = regexp.MustCompile(`(?i)^\s*insert\s+into\s+([\w."]+)`)

// insertSite names an INSERT beside a request's other writes, such as that of a log. For any other
// statement it returns "", because unrelated handlers send the same text.
func insertSite(st *record.Statement, reference *record.Run) string {
	m := insertTarget.FindStringSubmatch(st.SQL)
	if m == nil || !slices.ContainsFunc(reference.Statements, func(other record.Statement) bool { return other.Shape != st.Shape && other.Wrote() }) {
		return ""
	}
	site := "insert into " + strings.ReplaceAll(m[1], `"`, "")
	if !st.Autocommit { // the whole transaction is lost
		site += " in a transaction"
	}
	return site
}

// logSite names the logs of an anomaly that changes nothing else, except by triggers. Otherwise it returns "".
func logSite(run *record.Run, v oracle.Verdict, logs []string) string {
	tables := slices.DeleteFunc(oracle.Tables(oracle.Changes(v.Difference)), func(table string) bool {
		isNamed := slices.ContainsFunc(run.Statements, func(st record.Statement) bool { return record.Mentions(st.SQL, table) })
		return !isNamed && table != record.CallTable
	})
	if len(tables) == 0 || !containsAll(logs, tables) {
		return ""
	}
	return "only in " + strings.Join(tables, ", ")
}

func digest(texts ...string) string {
	h := fnv.New32a()
	_, _ = fmt.Fprint(h, union(texts, nil))
	return fmt.Sprintf("%08x", h.Sum32())
}
