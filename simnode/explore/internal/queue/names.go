package queue

import (
	"regexp"
	"strings"
)

// Behaviour decides what is bookkeeping wherever a run without faults shows it. Such a run can't show
// what a queue writes after a failure, so names decide the rest. A name never decides alone: the
// column must also be in a job table, or the table must behave like a queue's.
var (
	bookkeepingColumn = words(`attempt\w*|retr(y|ies|ied)|tries|try|err(ors?)?|fail\w*|exceptions?|backtrace|(un)?lock(s|ed)?|lease[ds]?|` +
		`claim(s|ed)?|workers?|owner|heartbeat|backoff|delay|priority|by|pid|host(name)?|token|version|receives?|` +
		`read_ct|redeliver\w*|delivery_count|executions?|duration|elapsed|transaction_id|txid|xid`)
	outputColumn    = words(`output|result|response|return_?value|metadata`)
	stateColumn     = words(`state|status`)
	positionName    = words(`cursors?|checkpoints?|watermarks?|positions?|offsets?`)
	membershipTable = words(`leaders?(hip)?|heartbeats?|workers?|process(es)?|clients?|consumers?|peers?|instances?|locks?|leases?`)
	failureTable    = words(`errors?|failures?|attempts?|retries|executions?|archived?`)
	historyTable    = words(`events?|history|logs?|runs|deliveries`)
	givenUpTable    = words(`dead|dlq|failed|deadletters?`)
	jobTable        = words(`jobs?|queues?|tasks?|messages?|outbox|inbox|work`)
)

// vocabulary is a set of words that a name may contain.
type vocabulary struct{ *regexp.Regexp }

func words(pattern string) vocabulary {
	return vocabulary{regexp.MustCompile(`(^|_)(` + pattern + `)(_|$)`)}
}

var wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// in reports whether the name of a table or a column has one of the words.
func (v vocabulary) in(name string) bool {
	_, name = splitName(name)
	return v.MatchString(strings.ToLower(wordBoundary.ReplaceAllString(name, "${1}_$2")))
}

// sharesPrefix reports whether a table is named after a job table, as job_errors is after jobs.
func sharesPrefix(table, jobs string) bool {
	schema, name := splitName(strings.ToLower(table))
	jobSchema, jobName := splitName(strings.ToLower(jobs))
	first, _, _ := strings.Cut(jobName, "_")
	return schema == jobSchema && jobTable.in(jobs) && first != "" && strings.HasPrefix(name, strings.TrimSuffix(first, "s"))
}
