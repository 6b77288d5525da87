package otel

import (
	"slices"
	"strings"
)

// maxSummaryBytes is the conventions' limit for db.query.summary.
const maxSummaryBytes = 255

// nameOf returns db.operation.name for one text, or for the texts of a batch. A text of
// several commands has none.
func nameOf(texts []string) string {
	return common(texts, func(sql string) string {
		if parts := commandsOf(sql); len(parts) == 1 {
			return operationOf(parts[0])
		}
		return ""
	})
}

// summaryOf returns db.query.summary: the operation and the table of each command.
func summaryOf(texts []string) string {
	words := strings.Fields(common(texts, func(sql string) string {
		var b strings.Builder
		for _, command := range commandsOf(sql) {
			if b.Len() <= maxSummaryBytes {
				b.WriteString(operationOf(command) + " " + tableOf(sanitize(command)) + " ")
			}
		}
		return b.String()
	}))
	for len(strings.Join(words, " ")) > maxSummaryBytes {
		words = words[:len(words)-1]
	}
	return strings.Join(words, " ")
}

// common describes one text. For a batch it returns BATCH, followed by the description if
// that is the same for all texts.
func common(texts []string, describe func(string) string) string {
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

// operationOf returns the first word of a text if that is a command, so that wrong texts
// can't multiply the series of a metric.
func operationOf(sql string) string {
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

// tableOf returns the first table outside parentheses that a sanitized text reads or
// changes, or "".
func tableOf(text string) string {
	switch operationOf(text) {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "UPSERT", "COPY":
	default:
		return ""
	}
	for depth, previous := 0, ""; text != ""; {
		word, size := nextToken(text)
		text, word = text[size:], strings.ToLower(word)
		switch word {
		case "":
			continue
		case "(":
			depth++
		case ")":
			depth--
		case "from", "into", "update", "copy":
			if depth == 0 && previous != "distinct" {
				return leadingName(strings.TrimSpace(text))
			}
		}
		previous = word
	}
	return ""
}

// leadingName returns the qualified name that a sanitized text begins with, after ONLY.
func leadingName(text string) string {
	end := 0
	for end < len(text) && (isWordByte(text[end]) || text[end] == '"' || text[end] == '.') {
		_, size := nextToken(text[end:])
		end += size
	}
	if strings.EqualFold(text[:end], "only") {
		return leadingName(strings.TrimSpace(text[end:]))
	}
	return text[:end]
}
