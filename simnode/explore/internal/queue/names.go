package queue

import (
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// Behaviour decides what is compared. Names help to find a queue's polls and deadlines, and suggest
// what the user may want to ignore.
var (
	bookkeepingName = words(`attempt\w*|retr(y|ies)|tries|err(ors?)?|failures?|lock(s|ed)?|lease[ds]?|claim(s|ed)?|workers?|leaders?|heartbeats?|` +
		`backoff|priority|version|duration|output|result|metadata|runs|executions?`)
	positionName = words(`cursors?|checkpoints?|watermarks?|positions?|offsets?`)
	jobTable     = words(`jobs?|queues?|tasks?|messages?|outbox|inbox|work`)
)

// SuggestsBookkeeping reports whether a table.column, or a table, is named like a record of attempts.
// What a job does without a fault never counts.
func (m *Model) SuggestsBookkeeping(name string) bool {
	if _, isTable := m.catalog.Parents[name]; isTable {
		return m.suggests(column{table: name})
	}
	dot := strings.LastIndexByte(name, '.')
	return dot > 0 && m.suggests(column{name[:dot], name[dot+1:]})
}

func (m *Model) suggests(c column) bool {
	switch {
	case len(m.jobs) == 0, record.IsSynthetic(c.table), m.effects[c]:
		return false
	case m.jobs[c.table] != nil:
		return bookkeepingName.in(c.name)
	default:
		return m.isNamedLikeLog(c.table)
	}
}

// isNamedLikeLog reports whether a table is named like a log of attempts, after a job table, or is in a
// queue library's schema.
func (m *Model) isNamedLikeLog(table string) bool {
	return bookkeepingName.in(table) || m.schemaOf(table) != "" || jobTable.in(table)
}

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
