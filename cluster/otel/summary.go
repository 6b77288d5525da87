package otel

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// maxSummaryBytes is the conventions' limit for db.query.summary.
const maxSummaryBytes = 255

// maxMeasuredSummaries is more than most programs have. Generated names, such as a schema for each
// tenant, would otherwise add a histogram each.
const maxMeasuredSummaries = 500

// summarySet has the summaries that get series of their own: the first maxMeasuredSummaries, or
// slightly more after a race. The zero value is ready, and it is safe for concurrent use.
type summarySet struct {
	known sync.Map
	size  atomic.Int32
}

// admits reports whether a summary is in the set, after adding it if there is room.
func (s *summarySet) admits(summary string) bool {
	if _, ok := s.known.Load(summary); ok {
		return true
	}
	if s.size.Load() >= maxMeasuredSummaries {
		return false
	}
	if _, raced := s.known.LoadOrStore(summary, nil); !raced {
		s.size.Add(1)
	}
	return true
}

// operationsOf returns a summary without targets for one text, or for the texts of a batch. A
// text of several commands has none.
func operationsOf(texts []string) string {
	return describeBatch(texts, func(sql string) string {
		if parts := commandsOf(sql); len(parts) == 1 {
			return operationOf(parts[0])
		}
		return ""
	})
}

// summaryOf returns db.query.summary: the operations and their targets in the order of the
// text, such as "INSERT archive SELECT orders". See "Generating a summary of the query" in the
// semantic conventions for database spans.
func summaryOf(texts []string) string {
	words := strings.Fields(describeBatch(texts, func(sql string) string {
		var b strings.Builder
		for _, command := range commandsOf(sql) {
			if b.Len() <= maxSummaryBytes {
				b.WriteString(summarize(command) + " ")
			}
		}
		return strings.ToValidUTF8(b.String(), "")
	}))
	length := -1 // the first word needs no space
	for i, word := range words {
		length += 1 + len(word)
		if length > maxSummaryBytes {
			return strings.Join(words[:i], " ")
		}
	}
	return strings.Join(words, " ")
}

// describeBatch describes one text. For a batch it returns BATCH, followed by the description if
// that is the same for all texts.
func describeBatch(texts []string, describe func(string) string) string {
	first := describe(texts[0])
	switch {
	case len(texts) == 1:
		return first
	case slices.ContainsFunc(texts[1:], func(sql string) bool { return sql != texts[0] && describe(sql) != first }):
		return "BATCH"
	default:
		return strings.TrimSpace("BATCH " + first)
	}
}

// commandsOf cuts a text at the semicolons between its commands.
func commandsOf(sql string) (parts []string) {
	if !strings.Contains(sql, ";") {
		return []string{sql}
	}
	begin, depth, empty := 0, 0, true
	for i := 0; i < len(sql); {
		token, size := nextToken(sql[i:])
		i += size
		switch {
		case token == "(":
			depth++
		case token == ")":
			depth--
		case token == ";" && depth == 0:
			if !empty {
				parts = append(parts, sql[begin:i-1])
			}
			begin, empty = i, true
		default:
			empty = empty && token == ""
		}
	}
	if !empty {
		parts = append(parts, sql[begin:])
	}
	return parts
}

// commands are the words that PostgreSQL's statements begin with, the frequent ones first.
const commands = "SELECT INSERT UPDATE DELETE WITH ABORT ALTER ANALYZE BEGIN CALL CHECKPOINT CLOSE CLUSTER COMMENT " +
	"COMMIT COPY CREATE DEALLOCATE DECLARE DISCARD DO DROP END EXECUTE EXPLAIN FETCH GRANT IMPORT LISTEN LOAD LOCK " +
	"MERGE MOVE NOTIFY PREPARE REASSIGN REFRESH REINDEX RELEASE RESET REVOKE ROLLBACK SAVEPOINT SECURITY SET SHOW " +
	"START TABLE TRUNCATE UNLISTEN UPSERT VACUUM VALUES"

// operationOf returns the operation of one command, or "". A WITH clause is skipped.
func operationOf(sql string) string {
	keyword := firstKeyword(sql)
	if keyword == "WITH" {
		return cmp.Or(mainOperation(sql), keyword)
	}
	return keyword
}

// firstKeyword returns the first word of a text if it is one of commands, so that invalid texts
// can't multiply the series of a metric.
func firstKeyword(sql string) string {
	word := ""
	for size := 0; sql != "" && (word == "" || word == "("); sql = sql[size:] {
		word, size = nextToken(sql)
	}
	for command := range strings.SplitSeq(commands, " ") {
		if strings.EqualFold(command, word) {
			return command
		}
	}
	return ""
}

// mainOperation returns the operation of the statement that follows a WITH clause, or "".
func mainOperation(sql string) string {
	s := newScanner(sql)
	for s.operation == "" && s.advance() {
		s.step()
	}
	return s.operation
}

// summarize returns the operations and targets of one command. The result may exceed
// maxSummaryBytes by one word.
func summarize(sql string) string {
	var prefix string
	if firstKeyword(sql) == "EXPLAIN" {
		prefix, sql = "EXPLAIN ", explainedStatement(sql)
	}
	keyword := firstKeyword(sql)
	switch keyword {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "UPSERT", "COPY", "WITH", "TABLE", "VALUES":
		s := newScanner(sql)
		for s.summary.Len() <= maxSummaryBytes && s.advance() {
			s.step()
		}
		if s.summary.Len() > 0 {
			return prefix + s.summary.String()
		}
	}
	return prefix + keyword
}

// explainedStatement returns the text after EXPLAIN and its options.
func explainedStatement(sql string) string {
	s := newScanner(sql)
	statement := s.rest
	s.advance() // current is EXPLAIN
	if s.next.keyword == "(" && !slices.Contains([]string{"SELECT", "WITH", "VALUES", "TABLE"}, firstKeyword(statement)) {
		for s.next.keyword != ")" && s.advance() {
		}
		return s.rest
	}
	for slices.Contains([]string{"ANALYZE", "ANALYSE", "VERBOSE"}, s.next.keyword) {
		statement = s.rest
		s.advance()
	}
	return statement
}
